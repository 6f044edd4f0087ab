"""The checker detects a hand-made violation of each shared-storage invariant."""

from collections.abc import Callable

import pytest

from lab.verify.simulation.invariants.storage import StorageChecks
from lab.verify.simulation.storage.ledger import FIRST_BLOCK, HEAD_BLOCK, entry_block, head_block
from lab.verify.simulation.storage.san import AcceptedWrite, SimSan
from lab.verify.simulation.storage.volume_files import FIRST_FILE_LBA, VolumeFiles
from lab.verify.simulation.store import MemoryStore
from lab.verify.simulation.violation import Violation
from lab.verify.simulation.world import World
from protocol.disks import DiskId
from san.nexus import Nexus

DISK = DiskId("6" + "0" * 31)


class StorageHarness:
    """A disk of node1-1 under epoch 3, and vm1, which node1-1 runs under epoch 2."""

    def __init__(self) -> None:
        self.san = SimSan(World(1), (DISK,), 1 << 20)
        self.vms = {"vm1": {"owner_incarnation": "node1-1", "epoch": 2}}
        self.checks = StorageChecks(self.san, MemoryStore(), self.vms)
        self.keys = {"node1-1", "node2-1"}
        self.checks.has_key = lambda disk, incarnation: incarnation in self.keys
        self.row("node1-1", 3)
        self.checks.on_serving(DISK, "node1-1", 3)
        self.checks.on_booted("vm1", [], 2)

    def row(self, incarnation: str, epoch: int) -> None:
        row = {"owner_incarnation": incarnation, "epoch": epoch}
        self.checks.on_disk_row(f"disk/{DISK}", row)

    def head(self, incarnation: str, epoch: int) -> None:
        self.checks.on_write(self.write(0, b"", ("head", DISK, epoch, incarnation)))

    def file(self, block: int, data: bytes, incarnation: str = "node1-1", epoch: int = 2) -> None:
        self.checks.on_write(
            self.write(FIRST_FILE_LBA + block, data, ("file", "vm1", epoch, incarnation))
        )

    def write(self, lba: int, data: bytes, stamp: object) -> AcceptedWrite:
        return AcceptedWrite(DISK, Nexus("iqn.2026-01.hvlab:node1"), 1, lba, (data,), stamp)

    def append(self, number: int) -> None:
        self.file(FIRST_BLOCK + number, entry_block("vm1", number))
        self.file(HEAD_BLOCK, head_block(number + 1))
        self.checks.on_acknowledged("vm1", number + 1, 2)


def test_valid_history_passes() -> None:
    harness = StorageHarness()
    harness.append(0)
    harness.append(1)
    harness.head("node1-1", 3)
    harness.checks.on_handover("vm1", 2, 2)
    harness.keys.clear()
    harness.row("node2-1", 4)
    harness.checks.on_serving(DISK, "node2-1", 4)
    harness.head("node2-1", 4)
    harness.vms["vm1"] = {"owner_incarnation": "node2-1", "epoch": 3}
    harness.checks.on_booted("vm1", [entry_block("vm1", 0), entry_block("vm1", 1)], 3)
    harness.checks.on_acknowledged("vm1", 2, 2)  # a copy that slept hears of it late
    harness.checks.on_booted(
        "vm1", [entry_block("vm1", 0)], 2
    )  # and so does one that had just begun
    assert harness.checks.entries == {"vm1": 2}


def _deposed_owner_writes(harness: StorageHarness) -> None:
    harness.row("node2-1", 4)
    harness.head("node1-1", 3)


def _deposed_guest_writes(harness: StorageHarness) -> None:
    harness.vms["vm1"] = {"owner_incarnation": "node2-1", "epoch": 3}
    harness.file(FIRST_BLOCK, entry_block("vm1", 0))


def _stopped_copy_writes_after_a_new_start_on_its_node(harness: StorageHarness) -> None:
    harness.vms["vm1"] = {"owner_incarnation": "node1-1", "epoch": 3}
    harness.checks.on_booted("vm1", [], 3)
    harness.file(FIRST_BLOCK, entry_block("vm1", 0), epoch=2)


def _write_without_a_name(harness: StorageHarness) -> None:
    harness.checks.on_write(harness.write(5, b"", None))


def _write_of_no_vm(harness: StorageHarness) -> None:
    del harness.vms["vm1"]
    harness.file(FIRST_BLOCK, entry_block("vm1", 0))


def _entry_overwritten(harness: StorageHarness) -> None:
    harness.append(0)
    harness.file(FIRST_BLOCK, entry_block("vm1", 7))


def _late_write_takes_the_head_back(harness: StorageHarness) -> None:
    harness.append(0)
    harness.append(1)
    harness.file(HEAD_BLOCK, head_block(1))


def _entry_lost_at_boot(harness: StorageHarness) -> None:
    harness.append(0)
    harness.append(1)
    harness.checks.on_booted("vm1", [entry_block("vm1", 0)], 2)


def _entry_replaced_at_boot(harness: StorageHarness) -> None:
    harness.append(0)
    harness.checks.on_booted("vm1", [entry_block("vm1", 1)], 2)


def _entries_from_nowhere(harness: StorageHarness) -> None:
    harness.checks.on_booted("vm1", [entry_block("vm1", n) for n in range(2)], 2)


def _entry_counted_twice(harness: StorageHarness) -> None:
    harness.append(0)
    harness.checks.on_acknowledged("vm1", 1, 2)


def _entry_skipped(harness: StorageHarness) -> None:
    harness.checks.on_acknowledged("vm1", 2, 2)


def _ram_behind_disk(harness: StorageHarness) -> None:
    harness.append(0)
    harness.checks.on_handover("vm1", 0, 1)


def _disk_behind_ram(harness: StorageHarness) -> None:
    harness.append(0)
    harness.checks.on_handover("vm1", 1, 0)


def _epoch_goes_back(harness: StorageHarness) -> None:
    harness.row("node1-1", 2)


def _epoch_has_two_owners(harness: StorageHarness) -> None:
    harness.row("node2-1", 3)


def test_owner_deposed_while_paused_may_still_report_serving() -> None:
    harness = StorageHarness()
    harness.keys.discard("node2-1")

    harness.checks.on_serving(DISK, "node2-1", 3)

    harness.row("node2-1", 4)
    harness.keys = {"node2-1"}
    harness.checks.on_serving(DISK, "node2-1", 4)
    assert harness.checks.has_key(DISK, "node2-1")


def _owner_of_no_row(harness: StorageHarness) -> None:
    harness.checks.on_serving(DISK, "node2-1", 3)


def _two_can_write_as_owners(harness: StorageHarness) -> None:
    harness.row("node2-1", 4)
    harness.checks.on_serving(DISK, "node2-1", 4)


def _acknowledged_and_not_safe(harness: StorageHarness) -> None:
    files = VolumeFiles("label", 3)
    files.record_open("vm1/vm1.vhd", "vm1", 2)
    harness.san.media[0].write(0, [files.encode()], is_stable=True)
    harness.append(0)
    harness.checks.check_durability()


@pytest.mark.parametrize(
    ("wrong", "fragment"),
    [
        (_deposed_owner_writes, "from node1-1 at epoch 3 after .* epoch 4"),
        (_deposed_guest_writes, "from node1-1 at epoch 2, but the owner is node2-1"),
        (_stopped_copy_writes_after_a_new_start_on_its_node, "epoch 2, but the owner is node1-1"),
        (_write_without_a_name, "unknown origin"),
        (_write_of_no_vm, "no longer exists"),
        (_entry_overwritten, "entry 0 of vm1 was overwritten"),
        (_late_write_takes_the_head_back, "header of vm1 went back"),
        (_entry_lost_at_boot, "found 1 entry .* 2 acknowledged"),
        (_entry_replaced_at_boot, "as entry 0"),
        (_entries_from_nowhere, "at most 1"),
        (_entry_counted_twice, "not contiguous"),
        (_entry_skipped, "not contiguous"),
        (_ram_behind_disk, "0 in RAM, 1 on disk"),
        (_disk_behind_ram, "1 in RAM, 0 on disk"),
        (_epoch_goes_back, "from 3 back to 2"),
        (_epoch_has_two_owners, "two owners: node1-1 and node2-1"),
        (_owner_of_no_row, "serves .* but the store has"),
        (_two_can_write_as_owners, "node1-1, the owner at epoch 3, can still write"),
        (_acknowledged_and_not_safe, "was acknowledged but is lost"),
    ],
)
def test_invalid_history_is_a_violation(
    wrong: Callable[[StorageHarness], None], fragment: str
) -> None:
    harness = StorageHarness()

    with pytest.raises(Violation, match=fragment):
        wrong(harness)
