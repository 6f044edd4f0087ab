"""Rows of virtual disks that are attached to no VM, and of jobs on virtual disks."""

from dataclasses import dataclass, replace

from protocol.disks import DiskId
from protocol.messages.disk_jobs import VhdStep
from protocol.names import DiskFile, Incarnation, NodeName, ParentDisk, VhdKind, VmDisk, VolumeName
from protocol.naming import same_file
from protocol.records import CheckedRecord


@dataclass(frozen=True, slots=True)
class DetachedVhdRow(CheckedRecord):
    """A virtual disk at `path` on a clustered disk. It survives the removal of its folder.

    A row of size 0 is the configuration of a VM that the database does not have on that volume. It
    keeps other VMs out of the folder.
    """

    disk: DiskId
    path: str
    size_bytes: int
    is_created: bool = False
    """Whether the disk's file has been allocated.

    If not, that happens when a VM first starts with the disk.
    """

    kind: VhdKind = VhdKind.FIXED
    parents: tuple[ParentDisk, ...] = ()
    mount: tuple[NodeName, Incarnation] | None = None
    """The node that has mounted the disk.

    The mount holds only while the incarnation is in the view.
    """

    is_unreadable: bool = False
    """The disk's header has never been read, so the disk may have a parent that `parents` lacks."""

    @staticmethod
    def of(disk: DiskId, file: VmDisk) -> "DetachedVhdRow":
        is_created = file.file is DiskFile.CREATED
        return DetachedVhdRow(disk, file.path, file.size_bytes, is_created, file.kind, file.parents)

    def on(self, volume: VolumeName) -> VmDisk:
        """Return the disk, given the name of the volume that it is on."""
        file = DiskFile.CREATED if self.is_created else DiskFile.NEW
        disk = VmDisk(volume, self.path, self.size_bytes, file=file)
        return replace(disk, kind=self.kind, parents=self.parents)

    @property
    def is_configuration(self) -> bool:
        return not self.size_bytes

    @property
    def key(self) -> str:
        return f"vhd/{self.disk}/{self.path}"


@dataclass(frozen=True, slots=True)
class Mount:
    """A node's mount of the disk of a VM. `disk` is the disk's `path_key`.

    It holds only while the incarnation is in the view, and the VM has the disk.
    """

    disk: str
    node: NodeName
    incarnation: Incarnation


@dataclass(frozen=True, slots=True)
class VhdChange:
    """Whoever has the disk `old` gets `new` instead. Without `old`, `new` becomes detached.

    The file of `old` is deleted, unless `new` is the same file. If `new` is missing, the job has
    removed the file, and only a VM goes on naming it.
    """

    old: VmDisk | None
    new: VmDisk | None


@dataclass(frozen=True, slots=True)
class DiskJobRow(CheckedRecord):
    """An open job, which `incarnation` runs. `changes` are applied when it succeeds.

    It is left out of database copies: after a restore it could undo later work.
    """

    number: int
    verb: str
    steps: tuple[VhdStep, ...]
    changes: tuple[VhdChange, ...]
    node: NodeName
    incarnation: Incarnation
    is_cancelled: bool = False
    is_repeated: bool = False
    """Whether a node that was lost has run the job before, perhaps up to its commit."""

    @property
    def key(self) -> str:
        return f"job/{self.number}"

    def locks(self, disk: VmDisk, is_changed: bool) -> bool:
        """Return whether the job keeps others from reading a file, or from changing it."""
        return any(
            same_file(f"{held.volume}/{held.path}", f"{disk.volume}/{disk.path}")
            for step in self.steps
            for held in (step.files if is_changed else step.written)
        )
