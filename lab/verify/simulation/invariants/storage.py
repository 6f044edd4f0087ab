"""Shared-storage invariants: no write from a deposed owner, no lost acknowledged write, and one
owner for each volume.

The checks rely only on the writes that the disk accepted, the store's rows and the acknowledgements
that guests received.
"""

from collections.abc import Callable, Mapping
from typing import Any

from lab.verify.simulation.storage.ledger import FIRST_BLOCK, HEAD_BLOCK, entry_block, head_entries
from lab.verify.simulation.storage.san import AcceptedWrite, SimSan
from lab.verify.simulation.storage.volume_files import FILE_BLOCKS, FIRST_FILE_LBA, VolumeFiles
from lab.verify.simulation.store import MemoryStore
from lab.verify.simulation.violation import Violation
from protocol.disks import DiskId
from protocol.units import plural

Value = Mapping[str, Any]


class StorageChecks:
    """Checks each report from the SAN, the volume owners, the guests and the store."""

    def __init__(self, san: SimSan, store: MemoryStore, vms: Mapping[str, Value]) -> None:
        self.san = san
        self.disks: dict[str, Value] = {}
        self.entries: dict[str, int] = {}
        """The number of ledger entries acknowledged to each VM's guest."""

        self.accepted = 0
        self.acks = 0
        self._boot_epochs: dict[str, int] = {}
        """The epoch at which each VM last booted."""

        self._vms = vms
        self._owners: dict[tuple[str, int], str] = {}
        self._serving: dict[DiskId, dict[str, int]] = {}
        self.has_key: Callable[[DiskId, str], bool] = lambda disk, incarnation: False
        """Returns whether an incarnation still has a key on a disk."""

        store.on_change("disk/", lambda row: self.on_disk_row(row.key, row.value))
        san.on_accepted = self.on_write

    # ---- rows: one owner per epoch, and epochs never decrease (I11)

    def on_disk_row(self, key: str, new: Value | None) -> None:
        disk = key.removeprefix("disk/")
        if new is None:
            self.disks.pop(disk, None)
            return
        old, self.disks[disk] = self.disks.get(disk), new
        if old is not None and new["epoch"] < old["epoch"]:
            raise Violation(
                "I11", f"the epoch of {disk} went from {old['epoch']} back to {new['epoch']}"
            )
        incarnation, epoch = new["owner_incarnation"], new["epoch"]
        if (
            incarnation is not None
            and self._owners.setdefault((disk, epoch), incarnation) != incarnation
        ):
            raise Violation(
                "I11",
                f"epoch {epoch} of {disk} has two owners: {self._owners[disk, epoch]} and "
                f"{incarnation}",
            )

    def on_serving(self, disk: DiskId, incarnation: str, epoch: int) -> None:
        """Check that an owner that starts serving matches the store, and that no earlier owner can
        write.

        An owner that was deposed while frozen may still start serving. That is harmless if it has
        no key.
        """
        row = self.disks.get(disk)
        if not self.has_key(disk, incarnation):
            return
        if row is None or row["owner_incarnation"] != incarnation or row["epoch"] != epoch:
            raise Violation(
                "I11", f"{incarnation} serves {disk} at epoch {epoch}, but the store has {row}"
            )
        for other, older in self._serving.get(disk, {}).items():
            if other != incarnation and self.has_key(disk, other):
                raise Violation(
                    "I11",
                    f"{incarnation} serves {disk} at epoch {epoch} while {other}, the owner at "
                    f"epoch {older}, can still write",
                )
        self._serving[disk] = {incarnation: epoch}

    def on_stopped_serving(self, disk: DiskId, incarnation: str) -> None:
        self._serving.get(disk, {}).pop(incarnation, None)

    # ---- writes: none from a deposed owner (I3), none that undoes an acknowledged write (I4)

    def on_write(self, write: AcceptedWrite) -> None:
        self.accepted += 1
        match write.stamp:
            case ("head", disk, epoch, incarnation):
                row = self.disks.get(disk)
                if row is not None and epoch < row["epoch"]:
                    raise Violation(
                        "I3",
                        f"{disk} accepted a write from {incarnation} at epoch {epoch} after "
                        f"{row['owner_incarnation']} became its owner at epoch {row['epoch']}",
                    )
            case ("file", vm, epoch, incarnation):
                self._check_file_write(str(vm), epoch, str(incarnation), write)
            case _:
                raise Violation(
                    "I3", f"{write.disk} accepted a write of unknown origin at block {write.lba}"
                )

    def _check_file_write(
        self, vm: str, epoch: int, incarnation: str, write: AcceptedWrite
    ) -> None:
        row = self._vms.get(vm)
        if row is None:
            raise Violation("I3", f"the disk accepted a write for {vm}, which no longer exists")
        # An aborted attempt raises the epoch while the VM stays put, so its older writes are valid.
        since = self._boot_epochs.get(vm, 0)
        if incarnation != row["owner_incarnation"] or not since <= epoch <= row["epoch"]:
            raise Violation(
                "I3",
                f"the disk accepted a write for {vm} from {incarnation} at epoch {epoch}, but the "
                f"owner is {row['owner_incarnation']} at epoch {row['epoch']}",
            )
        block, acknowledged = (write.lba - FIRST_FILE_LBA) % FILE_BLOCKS, self.entries.get(vm, 0)
        for at, piece in enumerate(write.data, start=block):
            if at == HEAD_BLOCK:
                if head_entries(piece) < acknowledged:
                    raise Violation(
                        "I4",
                        f"the ledger header of {vm} went back from {acknowledged} to {piece[:8]!r}",
                    )
            elif at - FIRST_BLOCK < acknowledged and piece != entry_block(vm, at - FIRST_BLOCK):
                raise Violation(
                    "I4", f"entry {at - FIRST_BLOCK} of {vm} was overwritten: {piece[:16]!r}"
                )

    # ---- guests (I4)

    def on_acknowledged(self, vm: str, entries: int, epoch: int) -> None:
        """Check that acknowledged entries are contiguous.

        A copy that was replaced while frozen may still get acknowledgements for older entries.
        """
        acknowledged = self.entries.get(vm, 0)
        if epoch < self._boot_epochs.get(vm, 0) and entries <= acknowledged:
            return
        if entries != acknowledged + 1:
            raise Violation(
                "I4",
                f"entry {entries} of {vm} was acknowledged after entry {acknowledged}: the "
                "entries are not contiguous",
            )
        self.entries[vm] = entries
        self.acks += 1

    def on_booted(self, vm: str, entries: list[bytes], epoch: int) -> None:
        """Check that a booting guest found every acknowledged entry on its disk.

        A copy that was replaced while frozen may see an older state.
        """
        acknowledged = self.entries.get(vm, 0)
        if epoch < self._boot_epochs.get(vm, 0) and len(entries) <= acknowledged:
            return
        self._boot_epochs[vm] = epoch
        if len(entries) < acknowledged:
            raise Violation(
                "I4",
                f"{vm} found {plural(len(entries), 'entry', 'entries')} on its disk, "
                f"fewer than the {acknowledged} acknowledged",
            )
        if len(entries) > acknowledged + 1:
            raise Violation(
                "I4",
                f"{vm} found {len(entries)} entries on its disk but can have written at most "
                f"{acknowledged + 1}",
            )
        for number, block in enumerate(entries):
            if block != entry_block(vm, number):
                raise Violation("I4", f"{vm} found {block[:16]!r} as entry {number}")
        self.entries[vm] = len(entries)

    def on_handover(self, vm: str, ram: int, disk: int) -> None:
        """Check that the entry counts in memory, on disk and acknowledged agree, at a storage
        handover (S10) or a restore.
        """
        if not ram == disk == self.entries.get(vm, 0):
            acknowledged = self.entries.get(vm, 0)
            raise Violation(
                "I4",
                f"the entry counts of {vm} differ at handover: {ram} in RAM, {disk} on disk, "
                f"{acknowledged} acknowledged",
            )

    # ---- end of the run

    def check_durability(self) -> None:
        """Check that every acknowledged entry is on stable storage, by reading the media
        directly.
        """
        for vm, count in sorted(self.entries.items()):
            for number in range(count):
                if self.read_stable(vm, FIRST_BLOCK + number) != entry_block(vm, number):
                    raise Violation("I4", f"entry {number} of {vm} was acknowledged but is lost")

    def read_stable(self, vm: str, block: int) -> bytes | None:
        for medium in self.san.media.values():
            head = VolumeFiles.read(medium.read(0))
            for path, file in () if head is None else head.files.items():
                if path.startswith(f"{vm}/"):
                    return medium.stable.get(file.extents[0].start + block)
        return None
