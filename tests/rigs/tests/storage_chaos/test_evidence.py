"""Cross-checking the SAN's write log against disks and guests, on valid and invalid evidence."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from lab.verify.scenarios.expectations import Verdict
from san.io.write_log import KeysEntry, WriteEntry, WriteLogEntry
from tests.rigs.storage_chaos.evidence import Findings, LedgerEntry, Ownership, check_storage

A, B = "iqn.2026-01.hvlab:a,i,0x1", "iqn.2026-01.hvlab:b,i,0x1"
INCARNATION_A, INCARNATION_B = b"aaaaaaa", b"bbbbbbb"
KEY_A, KEY_B = (
    int.from_bytes(incarnation + b"\x01", "big") for incarnation in (INCARNATION_A, INCARNATION_B)
)
LEDGER, HEAD_BLOCKS, FIRST_LBA = 0xABC, 16, 1000


class FailoverHistory:
    """A owns the disk and runs the guest; then A is fenced, and B does."""

    def __init__(self) -> None:
        self.log: list[WriteLogEntry] = []
        self.entries: list[LedgerEntry] = []
        self.counted = {LEDGER: 6}
        self.owners = [Ownership(0, 1, INCARNATION_A), Ownership(0, 2, INCARNATION_B)]
        self.keys((A, KEY_A), (B, KEY_B))
        self.write(A, KEY_A, 0)
        for number in (1, 2, 3):
            self.append(number, 1, A, KEY_A)
        self.keys((B, KEY_B))
        self.write(B, KEY_B, 0)
        for number in (4, 5, 6):
            self.append(number, 2, B, KEY_B)

    def keys(self, *pairs: tuple[str, int]) -> None:
        self.log.append(KeysEntry(len(self.log), 0, len(self.log), pairs))

    def write(self, writer: str, key: int, lba: int, xxh64: int = 0) -> None:
        self.log.append(WriteEntry(len(self.log), writer, key, 0, lba, 1, xxh64))

    def append(self, number: int, epoch: int, writer: str, key: int) -> None:
        entry = LedgerEntry(
            LEDGER, number, epoch, number - 1, number, 0, FIRST_LBA + number, 7000 + number
        )
        self.entries.append(entry)
        self.write(writer, key, entry.lba, entry.xxh64)

    def judged(self) -> Findings:
        return check_storage(self.log, self.entries, self.counted, self.owners, 2, HEAD_BLOCKS)


def test_fenced_takeover_with_a_write_in_flight_passes() -> None:
    history = FailoverHistory()
    history.append(7, 2, B, KEY_B)
    history.append(8, 2, B, KEY_B)

    assert history.judged() == Findings((), ())
    assert history.judged().verdict is Verdict.PASS


def _write_without_a_registration(history: FailoverHistory) -> None:
    history.write(A, KEY_A, 500)


def _write_with_anothers_key(history: FailoverHistory) -> None:
    history.write(A, KEY_B, 500)


def _deposed_owner_signs(history: FailoverHistory) -> None:
    history.keys((A, KEY_A), (B, KEY_B))
    history.write(A, KEY_A, 1)


def _stranger_signs(history: FailoverHistory) -> None:
    key = int.from_bytes(b"ccccccc\x01", "big")
    history.keys((B, KEY_B), ("c", key))
    history.write("c", key, 1)


def _acknowledged_entry_lost(history: FailoverHistory) -> None:
    del history.entries[4]


def _last_acknowledged_entry_lost(history: FailoverHistory) -> None:
    history.entries.pop()


def _entry_repeated(history: FailoverHistory) -> None:
    history.entries.append(replace(history.entries[2], lba=FIRST_LBA + 77))


def _link_broken(history: FailoverHistory) -> None:
    history.entries[3] = replace(history.entries[3], link=99)


def _epoch_goes_back(history: FailoverHistory) -> None:
    history.entries[5] = replace(history.entries[5], epoch=1)


def _more_on_disk_than_may_be(history: FailoverHistory) -> None:
    for number in (7, 8, 9):
        history.append(number, 2, B, KEY_B)


def _old_epoch_taken_after_the_new_one(history: FailoverHistory) -> None:
    history.keys((A, KEY_A), (B, KEY_B))
    history.write(A, KEY_A, FIRST_LBA + 3, 7003)


@pytest.mark.parametrize(
    ("corrupt", "fragment"),
    [
        (_write_without_a_registration, "unregistered key"),
        (_write_with_anothers_key, "unregistered key"),
        (_deposed_owner_signs, "had been replaced"),
        (_stranger_signs, "which never owned it"),
        (_acknowledged_entry_lost, "entry 5 of ledger abc was acknowledged but is lost"),
        (_last_acknowledged_entry_lost, "entry 6 of ledger abc was acknowledged but is lost"),
        (_entry_repeated, "has entry 3 twice"),
        (_link_broken, "entry 4 of ledger abc does not link to entry 3"),
        (_epoch_goes_back, "has epoch 1, but the previous one has epoch 2"),
        (_more_on_disk_than_may_be, "has entry 9 on disk, but the last acknowledged one is 6"),
        (_old_epoch_taken_after_the_new_one, "entry 3 of ledger abc at epoch 1 after epoch 2"),
    ],
)
def test_wrong_evidence_fails(corrupt: Callable[[FailoverHistory], None], fragment: str) -> None:
    history = FailoverHistory()
    corrupt(history)

    report = history.judged()

    assert report.verdict is Verdict.FAIL
    assert any(fragment in message for message in report.violations), report


def _no_log_of_an_entry(history: FailoverHistory) -> None:
    history.log = [seen for seen in history.log if getattr(seen, "xxh64", 0) != 7002]


def _nobody_looked_at_the_guest(history: FailoverHistory) -> None:
    history.counted = {0x1: 1, LEDGER: 6}
    history.entries.append(LedgerEntry(0x1, 1, 1, 0, 1, 0, FIRST_LBA + 50, 1))


def _no_registrations_logged(history: FailoverHistory) -> None:
    history.log = [seen for seen in history.log if isinstance(seen, WriteEntry)]


@pytest.mark.parametrize(
    ("corrupt", "fragment"),
    [
        (_no_log_of_an_entry, "entry 2 of ledger abc is missing"),
        (_nobody_looked_at_the_guest, "entry 1 of ledger 1 is missing"),
        (_no_registrations_logged, "no registrations"),
    ],
)
def test_missing_evidence_is_inconclusive(
    corrupt: Callable[[FailoverHistory], None], fragment: str
) -> None:
    history = FailoverHistory()
    corrupt(history)

    report = history.judged()

    assert report.verdict is Verdict.INCONCLUSIVE
    assert any(fragment in message for message in report.inconclusive), report


def test_run_without_writes_is_inconclusive() -> None:
    assert check_storage([], [], {}, [], 2, HEAD_BLOCKS).verdict is Verdict.INCONCLUSIVE


def test_truncated_log_without_violation_is_inconclusive():
    history = FailoverHistory()
    assert history.judged().verdict is Verdict.PASS

    arguments = history.log, history.entries, history.counted, history.owners, 2, HEAD_BLOCKS
    findings = check_storage(*arguments, is_truncated=True)

    assert findings.verdict is Verdict.INCONCLUSIVE
    assert "truncated" in findings.inconclusive[0]
