"""Shared-storage invariants: no write from a deposed owner, no lost acknowledged write, and one
owner for each volume.

The checks rely only on the writes that the disk accepted, the store's rows and the acknowledgements
that guests received.
"""

from collections.abc import Callable, Mapping
from typing import Any

from lab.simulation.invariants.votes import Violation
from lab.simulation.storage.ledger import FIRST_BLOCK, HEAD_BLOCK, entry_block, head_entries
from lab.simulation.storage.san import Accepted, SimSan
from lab.simulation.storage.volume_files import FILE_BLOCKS, FIRST_FILE_LBA, VolumeFiles
from lab.simulation.store import MemoryStore
from protocol.disks import DiskId
from protocol.units import plural

Value = Mapping[str, Any]


class StorageChecks:
    """Checks each report from the SAN, the volume owners, the guests and the store."""

    def __init__(self, san: SimSan, truth: MemoryStore, vms: Mapping[str, Value]) -> None:
        self.san = san
        self.disks: dict[str, Value] = {}
        self.entries: dict[str, int] = {}
        """The number of ledger entries acknowledged to each VM's guest."""

        self.accepted = 0
        self.acks = 0
        self._began: dict[str, int] = {}
        """The epoch at which each VM last booted."""

        self._vms = vms
        self._owners: dict[tuple[str, int], str] = {}
        self._serving: dict[DiskId, dict[str, int]] = {}
        self.has_key: Callable[[DiskId, str], bool] = lambda disk, life: False
        """Returns whether an incarnation still has a key on a disk."""

        truth.on_change("disk/", lambda row: self.disk_written(row.key, row.value))
        san.on_accepted = self.took

    # ---- rows: one owner per epoch, and epochs never decrease (I11)

    def disk_written(self, key: str, new: Value | None) -> None:
        disk = key.removeprefix("disk/")
        if new is None:
            self.disks.pop(disk, None)
            return
        old, self.disks[disk] = self.disks.get(disk), new
        if old is not None and new["epoch"] < old["epoch"]:
            raise Violation(
                "I11", f"the epoch of {disk} went from {old['epoch']} back to {new['epoch']}"
            )
        life, epoch = new["owner_incarnation"], new["epoch"]
        if life is not None and self._owners.setdefault((disk, epoch), life) != life:
            raise Violation(
                "I11",
                f"epoch {epoch} of {disk} has two owners: {self._owners[disk, epoch]} and {life}",
            )

    def serves(self, disk: DiskId, life: str, epoch: int) -> None:
        """Check that an owner that starts serving matches the store, and that no earlier owner can
        write.

        An owner that was deposed while frozen may still start serving. That is harmless if it has
        no key.
        """
        row = self.disks.get(disk)
        if not self.has_key(disk, life):
            return
        if row is None or row["owner_incarnation"] != life or row["epoch"] != epoch:
            raise Violation(
                "I11", f"{life} serves {disk} at epoch {epoch}, but the store has {row}"
            )
        for other, older in self._serving.get(disk, {}).items():
            if other != life and self.has_key(disk, other):
                raise Violation(
                    "I11",
                    f"{life} serves {disk} at epoch {epoch} while {other}, the owner at epoch "
                    f"{older}, can still write",
                )
        self._serving[disk] = {life: epoch}

    def serves_no_more(self, disk: DiskId, life: str) -> None:
        self._serving.get(disk, {}).pop(life, None)

    # ---- writes: none from a deposed owner (I3), none that undoes an acknowledged write (I4)

    def took(self, write: Accepted) -> None:
        self.accepted += 1
        match write.stamp:
            case ("head", disk, epoch, life):
                row = self.disks.get(disk)
                if row is not None and epoch < row["epoch"]:
                    raise Violation(
                        "I3",
                        f"{disk} accepted a write from {life} at epoch {epoch} after "
                        f"{row['owner_incarnation']} became its owner at epoch {row['epoch']}",
                    )
            case ("file", vm, epoch, life):
                self._file_written(str(vm), epoch, str(life), write)
            case _:
                raise Violation(
                    "I3", f"{write.disk} accepted a write of unknown origin at block {write.lba}"
                )

    def _file_written(self, vm: str, epoch: int, life: str, write: Accepted) -> None:
        row = self._vms.get(vm)
        if row is None:
            raise Violation("I3", f"the disk accepted a write for {vm}, which no longer exists")
        # An aborted attempt raises the epoch while the VM stays put, so its older writes are valid.
        since = self._began.get(vm, 0)
        if life != row["owner_incarnation"] or not since <= epoch <= row["epoch"]:
            raise Violation(
                "I3",
                f"the disk accepted a write for {vm} from {life} at epoch {epoch}, but the owner "
                f"is {row['owner_incarnation']} at epoch {row['epoch']}",
            )
        block, known = (write.lba - FIRST_FILE_LBA) % FILE_BLOCKS, self.entries.get(vm, 0)
        for at, piece in enumerate(write.data, start=block):
            if at == HEAD_BLOCK:
                if head_entries(piece) < known:
                    raise Violation(
                        "I4", f"the ledger header of {vm} went back from {known} to {piece[:8]!r}"
                    )
            elif at - FIRST_BLOCK < known and piece != entry_block(vm, at - FIRST_BLOCK):
                raise Violation(
                    "I4", f"entry {at - FIRST_BLOCK} of {vm} was overwritten: {piece[:16]!r}"
                )

    # ---- guests (I4)

    def acknowledged(self, vm: str, entries: int, epoch: int) -> None:
        """Check that acknowledged entries are contiguous.

        A copy that was replaced while frozen may still get acknowledgements for older entries.
        """
        known = self.entries.get(vm, 0)
        if epoch < self._began.get(vm, 0) and entries <= known:
            return
        if entries != known + 1:
            raise Violation(
                "I4",
                f"entry {entries} of {vm} was acknowledged after entry {known}: the entries are "
                "not contiguous",
            )
        self.entries[vm] = entries
        self.acks += 1

    def booted(self, vm: str, found: list[bytes], epoch: int) -> None:
        """Check that a booting guest found every acknowledged entry on its disk.

        A copy that was replaced while frozen may see an older state.
        """
        known = self.entries.get(vm, 0)
        if epoch < self._began.get(vm, 0) and len(found) <= known:
            return
        self._began[vm] = epoch
        if len(found) < known:
            raise Violation(
                "I4",
                f"{vm} found {plural(len(found), 'entry', 'entries')} on its disk, fewer than the "
                f"{known} acknowledged",
            )
        if len(found) > known + 1:
            raise Violation(
                "I4",
                f"{vm} found {len(found)} entries on its disk but can have written at most "
                f"{known + 1}",
            )
        for number, block in enumerate(found):
            if block != entry_block(vm, number):
                raise Violation("I4", f"{vm} found {block[:16]!r} as entry {number}")
        self.entries[vm] = len(found)

    def handed_over(self, vm: str, ram: int, disk: int) -> None:
        """Check that the entry counts in memory, on disk and acknowledged agree, at a storage
        handover (S10) or a restore.
        """
        if not ram == disk == self.entries.get(vm, 0):
            known = self.entries.get(vm, 0)
            raise Violation(
                "I4",
                f"the entry counts of {vm} differ at handover: {ram} in RAM, {disk} on disk, "
                f"{known} acknowledged",
            )

    # ---- end of the run

    def all_there(self) -> None:
        """Check that every acknowledged entry is on stable storage, by reading the media
        directly.
        """
        for vm, count in sorted(self.entries.items()):
            for number in range(count):
                if self._stable(vm, FIRST_BLOCK + number) != entry_block(vm, number):
                    raise Violation("I4", f"entry {number} of {vm} was acknowledged but is lost")

    def _stable(self, vm: str, block: int) -> bytes | None:
        for kept in self.san.media.values():
            head = VolumeFiles.read(kept.read(0))
            for path, file in () if head is None else head.files.items():
                if path.startswith(f"{vm}/"):
                    return kept.stable.get(file.extents[0].start + block)
        return None
