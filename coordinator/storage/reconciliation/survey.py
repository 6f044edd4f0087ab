"""The listings of several volumes, with the rows as they were before the first was requested."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from coordinator.storage.disks import queries
from coordinator.store.disk_rows import DiskRow
from coordinator.store.rows import VmRow
from coordinator.store.vhd_rows import DetachedVhdRow
from coordinator.txn.state import CoreState
from protocol.disks import DiskId
from protocol.messages import ListedFolder, ListedVhd, VolumeListed
from protocol.names import Epoch, Incarnation, VmName
from protocol.naming import file_key


@dataclass(slots=True)
class Contents:
    """What one volume holds. The keys are those of `file_key`."""

    folders: dict[str, ListedFolder] = field(default_factory=dict)
    vhds: dict[str, ListedVhd] = field(default_factory=dict)
    epochs: dict[str, Epoch] = field(default_factory=dict)
    """The highest epoch at which each VM, named by its folder, has opened a file."""

    holders: tuple[Incarnation, ...] = ()

    def add(self, part: VolumeListed) -> None:
        self.holders = part.holders
        for folder in part.folders:
            self.add_folder(folder)
        for vhd in part.vhds:
            self.add_vhd(vhd)

    def add_folder(self, folder: ListedFolder) -> None:
        self.folders[file_key(folder.name)] = folder
        self._note_epoch(folder.name, folder.epoch)

    def add_vhd(self, vhd: ListedVhd) -> None:
        self.vhds[file_key(vhd.path)] = vhd
        for vm, epoch in vhd.epochs:
            self._note_epoch(vm, epoch)

    def _note_epoch(self, folder: str, epoch: Epoch) -> None:
        self.epochs[file_key(folder)] = max(epoch, self.epoch(folder))

    def folder(self, name: str) -> ListedFolder | None:
        return self.folders.get(file_key(name))

    def vhd(self, path: str) -> ListedVhd | None:
        return self.vhds.get(file_key(path))

    def epoch(self, folder: str) -> Epoch:
        return self.epochs.get(file_key(folder), Epoch(0))


Volumes = dict[str, tuple[DiskRow, Contents]]
"""The listed volumes, by name."""


@dataclass(frozen=True, slots=True, eq=False)
class Survey:
    """The volumes in `due` are reconciled. The others are listed to find VMs that have moved.

    Work goes on while the volumes are listed. A listing says nothing about a row that has changed
    since `vms` and `detached` were copied.
    """

    due: frozenset[DiskId]
    contents: dict[DiskId, Contents]
    vms: Mapping[VmName, VmRow]
    detached: Mapping[str, DetachedVhdRow]

    def listed(self, state: CoreState) -> list[tuple[DiskRow, Contents]]:
        """Return the listings of the volumes and local locations that still exist."""
        rows = filter(None, (queries.row_of(state, disk) for disk in self.contents))
        ordered = sorted(filter(queries.has_files, rows), key=lambda row: (row.number, row.id))
        return [(row, self.contents[row.id]) for row in ordered]

    def covers(self, vm: VmRow) -> bool:
        """Return whether the VM's files have stayed as they were before the listings."""
        before = self.vms.get(vm.name)
        return before is not None and _files_of(before) == _files_of(vm)


def _files_of(vm: VmRow) -> object:
    disks = [(disk, disk.file) for disk in vm.spec.disks]
    return vm.folder, vm.spec.home, vm.spec.saved, disks, vm.move, vm.transfer
