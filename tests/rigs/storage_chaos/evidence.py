"""Offline checks of the SAN's log against the disks' contents and the writes acknowledged to
guests.

No evidence comes from a node's agent, which may have been faulted. The SAN's log gives the order of
writes and the registered keys, the disks hold the ledger entries, and the workers' shared memory
gave the number of acknowledged entries. This module performs no I/O.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from lab.verify.scenarios.expectations import Verdict
from protocol.disks import KEY_BYTES
from san.io.write_log import KeysEntry, Kind, WriteEntry, WriteLogEntry


@dataclass(frozen=True, slots=True)
class LedgerEntry:
    """A ledger entry found on a LUN. `xxh64` is the hash of its blocks."""

    owner: int
    sequence: int
    epoch: int
    link: int
    sum: int
    lun: int
    lba: int
    xxh64: int


@dataclass(frozen=True, slots=True)
class Ownership:
    """A disk came online at `epoch` on the node incarnation whose keys begin with `key_prefix`."""

    lun: int
    epoch: int
    key_prefix: bytes


@dataclass(frozen=True, slots=True)
class Findings:
    """The violations found, and the reasons why the check is inconclusive."""

    violations: tuple[str, ...]
    inconclusive: tuple[str, ...]

    @property
    def verdict(self) -> Verdict:
        if self.violations:
            return Verdict.FAIL
        return Verdict.INCONCLUSIVE if self.inconclusive else Verdict.PASS


def check_storage(
    log: Sequence[WriteLogEntry],
    entries: Sequence[LedgerEntry],
    acknowledged: Mapping[int, int],
    owners: Sequence[Ownership],
    window: int,
    head_blocks: int,
    is_truncated: bool = False,
) -> Findings:
    """Run all checks.

    `acknowledged` gives for each ledger the highest number of acknowledged entries that was
    observed, and `window` how many more may be on disk. `head_blocks` is the size of the LUN's
    header, where the owner writes its signature. A log that `is_truncated` can show a violation,
    but not that there was none.
    """
    violations = [*check_registrations(log), *check_owner_order(log, owners, head_blocks)]
    inconclusive = ["the SAN's log is truncated"] if is_truncated else []
    by_ledger: dict[int, list[LedgerEntry]] = {}
    for entry in entries:
        by_ledger.setdefault(entry.owner, []).append(entry)
    for ledger in sorted({*by_ledger, *acknowledged}):
        ledger_entries = sorted(by_ledger.get(ledger, []), key=lambda entry: entry.sequence)
        violations += check_chain(ledger, ledger_entries, acknowledged.get(ledger, 0), window)
        stale, missing = check_epoch_order(ledger, ledger_entries, log)
        violations += stale
        inconclusive += missing
        if ledger not in acknowledged:
            inconclusive.append(
                f"the number of acknowledged entries of ledger {ledger:x} was not observed"
            )
    if not any(isinstance(logged, KeysEntry) for logged in log):
        inconclusive.append("the SAN's log has no registrations")
    if not any(acknowledged.values()):
        inconclusive.append("no guest had an entry acknowledged")
    return Findings(tuple(violations), tuple(inconclusive))


def check_registrations(log: Iterable[WriteLogEntry]) -> list[str]:
    """Find writes with a key that was not registered at the time. LUNs without keys are skipped."""
    keys: dict[int, set[tuple[str, int]]] = {}
    violations = []
    for logged in log:
        if isinstance(logged, KeysEntry):
            keys[logged.lun] = set(logged.keys)
        elif keys.get(logged.lun) and (logged.writer, logged.key) not in keys[logged.lun]:
            violations.append(
                f"LUN {logged.lun} accepted a write from {logged.writer} at block {logged.lba} "
                f"with the unregistered key {logged.key:016x} (at "
                f"{logged.at_ns / 1000000000.0:.6f} s)"
            )
    return violations


def check_owner_order(
    log: Iterable[WriteLogEntry], owners: Iterable[Ownership], head_blocks: int
) -> list[str]:
    """Check that only owners write a LUN's header, in epoch order, and never after being
    replaced.
    """
    violations = []
    turns: dict[int, list[bytes]] = {}
    for ownership in sorted(owners, key=lambda owner: owner.epoch):
        turns.setdefault(ownership.lun, []).append(ownership.key_prefix)
    at: dict[int, int] = {}
    for logged in log:
        if not isinstance(logged, WriteEntry) or logged.lba >= head_blocks or not logged.key:
            continue
        key_prefix = logged.key.to_bytes(KEY_BYTES, "big")[:-1]
        wanted, now = turns.get(logged.lun, []), at.get(logged.lun, 0)
        later = [number for number in range(now, len(wanted)) if wanted[number] == key_prefix]
        if later:
            at[logged.lun] = later[0]
        elif wanted:
            detail = "had been replaced as its owner" if key_prefix in wanted else "never owned it"
            violations.append(
                f"LUN {logged.lun} accepted a signature from incarnation {key_prefix.hex()}, "
                f"which {detail} (at {logged.at_ns / 1000000000.0:.6f} s)"
            )
    return violations


def check_chain(
    ledger: int, entries: Sequence[LedgerEntry], acknowledged: int, window: int
) -> list[str]:
    """Check that each acknowledged entry exists once, links to its predecessor and has no lower
    epoch.

    Up to `window` unacknowledged entries may follow.
    """
    by_number: dict[int, LedgerEntry] = {}
    violations = []
    for entry in entries:
        existing = by_number.setdefault(entry.sequence, entry)
        if existing is not entry:
            violations.append(f"ledger {ledger:x} has entry {entry.sequence} twice")
    for number in range(1, acknowledged + 1):
        current, before = by_number.get(number), by_number.get(number - 1)
        if current is None:
            violations.append(f"entry {number} of ledger {ledger:x} was acknowledged but is lost")
        elif before is not None and current.link != before.sum:
            violations.append(
                f"entry {number} of ledger {ledger:x} does not link to entry {number - 1}"
            )
        elif before is not None and current.epoch < before.epoch:
            violations.append(
                f"entry {number} of ledger {ledger:x} has epoch {current.epoch}, but the previous "
                f"one has epoch {before.epoch}"
            )
    last = max(by_number, default=0)
    if last > acknowledged + window:
        violations.append(
            f"ledger {ledger:x} has entry {last} on disk, but the last acknowledged one is "
            f"{acknowledged}"
        )
    return violations


def check_epoch_order(
    ledger: int, entries: Iterable[LedgerEntry], log: Iterable[WriteLogEntry]
) -> tuple[list[str], list[str]]:
    """Check in the SAN's log that no entry of an older epoch was accepted after one of a newer
    epoch.

    Return the violations, and messages for the entries that are missing from the log.
    """
    written: dict[tuple[int, int, int], list[int]] = {}
    for position, logged in enumerate(log):
        if isinstance(logged, WriteEntry) and logged.kind is Kind.WRITE:
            written.setdefault((logged.lun, logged.lba, logged.xxh64), []).append(position)
    first: dict[int, int] = {}
    last: dict[int, tuple[int, int]] = {}
    missing = []
    for entry in entries:
        turns = written.get((entry.lun, entry.lba, entry.xxh64))
        if turns is None:
            missing.append(
                f"entry {entry.sequence} of ledger {ledger:x} is missing from the SAN's log"
            )
            continue
        first[entry.epoch] = min(first.get(entry.epoch, turns[0]), turns[0])
        newest = last.get(entry.epoch, (-1, 0))
        last[entry.epoch] = max(newest, (turns[-1], entry.sequence))
    violations = []
    for epoch, (position, sequence) in sorted(last.items()):
        newer = [other for other, began in first.items() if other > epoch and began < position]
        if newer:
            violations.append(
                f"the SAN accepted entry {sequence} of ledger {ledger:x} at epoch {epoch} after "
                f"epoch {min(newer)} had begun"
            )
    return violations, missing
