"""The checker detects a hand-made violation of each shared-storage invariant."""

from collections.abc import Callable

import pytest

from lab.verify.simulation.invariants.storage import StorageChecks
from lab.verify.simulation.invariants.votes import Violation
from lab.verify.simulation.storage.ledger import FIRST_BLOCK, HEAD_BLOCK, entry_block, head_block
from lab.verify.simulation.storage.san import AcceptedWrite, SimSan
from lab.verify.simulation.storage.volume_files import FIRST_FILE_LBA, VolumeFiles
from lab.verify.simulation.store import MemoryStore
from lab.verify.simulation.world import World
from protocol.disks import DiskId
from san.nexus import Nexus

DISK = DiskId("6" + "0" * 31)


class Stage:
    """A disk of node1-1 under epoch 3, and vm1, which node1-1 runs under epoch 2."""

    def __init__(self) -> None:
        self.san = SimSan(World(1), (DISK,), 1 << 20)
        self.vms = {"vm1": {"owner_incarnation": "node1-1", "epoch": 2}}
        self.checks = StorageChecks(self.san, MemoryStore(), self.vms)
        self.keys = {"node1-1", "node2-1"}
        self.checks.has_key = lambda disk, life: life in self.keys
        self.row("node1-1", 3)
        self.checks.on_serving(DISK, "node1-1", 3)
        self.checks.on_booted("vm1", [], 2)

    def row(self, life: str, epoch: int) -> None:
        row = {"owner_incarnation": life, "epoch": epoch}
        self.checks.on_disk_row(f"disk/{DISK}", row)

    def head(self, life: str, epoch: int) -> None:
        self.checks.on_write(self.write(0, b"", ("head", DISK, epoch, life)))

    def file(self, block: int, data: bytes, life: str = "node1-1", epoch: int = 2) -> None:
        self.checks.on_write(self.write(FIRST_FILE_LBA + block, data, ("file", "vm1", epoch, life)))

    def write(self, lba: int, data: bytes, stamp: object) -> AcceptedWrite:
        return AcceptedWrite(DISK, Nexus("iqn.2026-01.hvlab:node1"), 1, lba, (data,), stamp)

    def append(self, number: int) -> None:
        self.file(FIRST_BLOCK + number, entry_block("vm1", number))
        self.file(HEAD_BLOCK, head_block(number + 1))
        self.checks.on_acknowledged("vm1", number + 1, 2)


def test_valid_history_passes() -> None:
    stage = Stage()
    stage.append(0)
    stage.append(1)
    stage.head("node1-1", 3)
    stage.checks.on_handover("vm1", 2, 2)
    stage.keys.clear()
    stage.row("node2-1", 4)
    stage.checks.on_serving(DISK, "node2-1", 4)
    stage.head("node2-1", 4)
    stage.vms["vm1"] = {"owner_incarnation": "node2-1", "epoch": 3}
    stage.checks.on_booted("vm1", [entry_block("vm1", 0), entry_block("vm1", 1)], 3)
    stage.checks.on_acknowledged("vm1", 2, 2)  # a copy that slept hears of it late
    stage.checks.on_booted("vm1", [entry_block("vm1", 0)], 2)  # and so does one that had just begun
    assert stage.checks.entries == {"vm1": 2}


def _deposed_owner_writes(stage: Stage) -> None:
    stage.row("node2-1", 4)
    stage.head("node1-1", 3)


def _deposed_guest_writes(stage: Stage) -> None:
    stage.vms["vm1"] = {"owner_incarnation": "node2-1", "epoch": 3}
    stage.file(FIRST_BLOCK, entry_block("vm1", 0))


def _stopped_copy_writes_after_a_new_start_on_its_node(stage: Stage) -> None:
    stage.vms["vm1"] = {"owner_incarnation": "node1-1", "epoch": 3}
    stage.checks.on_booted("vm1", [], 3)
    stage.file(FIRST_BLOCK, entry_block("vm1", 0), epoch=2)


def _write_without_a_name(stage: Stage) -> None:
    stage.checks.on_write(stage.write(5, b"", None))


def _write_of_no_vm(stage: Stage) -> None:
    del stage.vms["vm1"]
    stage.file(FIRST_BLOCK, entry_block("vm1", 0))


def _entry_overwritten(stage: Stage) -> None:
    stage.append(0)
    stage.file(FIRST_BLOCK, entry_block("vm1", 7))


def _late_write_takes_the_head_back(stage: Stage) -> None:
    stage.append(0)
    stage.append(1)
    stage.file(HEAD_BLOCK, head_block(1))


def _entry_lost_at_boot(stage: Stage) -> None:
    stage.append(0)
    stage.append(1)
    stage.checks.on_booted("vm1", [entry_block("vm1", 0)], 2)


def _entry_replaced_at_boot(stage: Stage) -> None:
    stage.append(0)
    stage.checks.on_booted("vm1", [entry_block("vm1", 1)], 2)


def _entries_from_nowhere(stage: Stage) -> None:
    stage.checks.on_booted("vm1", [entry_block("vm1", n) for n in range(2)], 2)


def _entry_counted_twice(stage: Stage) -> None:
    stage.append(0)
    stage.checks.on_acknowledged("vm1", 1, 2)


def _entry_skipped(stage: Stage) -> None:
    stage.checks.on_acknowledged("vm1", 2, 2)


def _ram_behind_disk(stage: Stage) -> None:
    stage.append(0)
    stage.checks.on_handover("vm1", 0, 1)


def _disk_behind_ram(stage: Stage) -> None:
    stage.append(0)
    stage.checks.on_handover("vm1", 1, 0)


def _epoch_goes_back(stage: Stage) -> None:
    stage.row("node1-1", 2)


def _epoch_has_two_owners(stage: Stage) -> None:
    stage.row("node2-1", 3)


def test_owner_deposed_while_paused_may_still_report_serving() -> None:
    stage = Stage()
    stage.keys.discard("node2-1")

    stage.checks.on_serving(DISK, "node2-1", 3)

    stage.row("node2-1", 4)
    stage.keys = {"node2-1"}
    stage.checks.on_serving(DISK, "node2-1", 4)
    assert stage.checks.has_key(DISK, "node2-1")


def _owner_of_no_row(stage: Stage) -> None:
    stage.checks.on_serving(DISK, "node2-1", 3)


def _two_can_write_as_owners(stage: Stage) -> None:
    stage.row("node2-1", 4)
    stage.checks.on_serving(DISK, "node2-1", 4)


def _acknowledged_and_not_safe(stage: Stage) -> None:
    files = VolumeFiles("label", 3)
    files.record_open("vm1/vm1.vhd", "vm1", 2)
    stage.san.media[0].write(0, [files.encode()], is_stable=True)
    stage.append(0)
    stage.checks.check_durability()


@pytest.mark.parametrize(
    ("wrong", "says"),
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
def test_invalid_history_is_a_violation(wrong: Callable[[Stage], None], says: str) -> None:
    stage = Stage()

    with pytest.raises(Violation, match=says):
        wrong(stage)
