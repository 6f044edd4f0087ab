"""Control link messages for shared storage: disks, their owners and their volumes.

See "shared volumes" in docs/internals/protocol.md for when each order may be sent.
"""

from dataclasses import dataclass

from protocol.disks import (
    DiskId,
    DiskRole,
    DiskStatus,
    DiskUse,
    FenceTarget,
    RegistrationKey,
    RootFolderProblem,
    VolumeMode,
    VolumeStatus,
)
from protocol.messages.header import Header
from protocol.messages.volume_listings import ListedVhd
from protocol.names import (
    Epoch,
    Member,
    NetworkName,
    NodeName,
    VmName,
    VolumeName,
)

OTHER_FILES_MAX = 20


@dataclass(frozen=True, slots=True)
class UseDisks(Header):
    """The full list of clustered disks. Register with each, and stop using any that is missing."""

    disks: tuple[DiskUse, ...]


@dataclass(frozen=True, slots=True)
class GrantDisk(Header):
    """Allow guest I/O and mounting through the node's first `registrations` registrations."""

    disk: DiskId
    registrations: int


@dataclass(frozen=True, slots=True)
class FenceDisk(Header):
    """Remove all keys of `targets` with PREEMPT AND ABORT, and reply `DiskFenced`."""

    disk: DiskId
    targets: tuple[FenceTarget, ...]


@dataclass(frozen=True, slots=True)
class OwnDisk(Header):
    """Take ownership at `epoch`: secure the reservation, mount, and reply `DiskOwned`.

    `volume` is empty if the disk has no volume to mount.
    """

    disk: DiskId
    epoch: Epoch
    role: DiskRole
    volume: VolumeName
    mode: VolumeMode


@dataclass(frozen=True, slots=True)
class ReleaseDisk(Header):
    """Give up ownership: stop serving, flush, unmount, and reply `DiskReleased`.

    With `clear` the disk leaves the cluster, so all keys and the reservation are removed too.
    """

    disk: DiskId
    epoch: Epoch
    clear: bool = False


@dataclass(frozen=True, slots=True)
class FormatDisk(Header):
    """To the owner, before it mounts: create an empty volume. A non-blank disk needs `force`."""

    disk: DiskId
    epoch: Epoch
    label: str
    force: bool


@dataclass(frozen=True, slots=True)
class CheckVolume(Header):
    """To the owner: check the volume's consistency and reply `VolumeChecked`."""

    disk: DiskId
    epoch: Epoch
    check: int


@dataclass(frozen=True, slots=True)
class RemoveFiles(Header):
    """To the owner: remove a deleted VM's files from the folder `vm`, except for those in `keep`.

    `vm_epoch` is the VM's last epoch. Files opened by a newer VM of the same name are not affected.
    With `is_file`, `vm` is the path of a single file to remove.
    """

    disk: DiskId
    epoch: Epoch
    vm: VmName
    vm_epoch: Epoch
    keep: tuple[str, ...] = ()
    is_file: bool = False
    only: tuple[str, ...] = ()
    """If not empty, nothing is removed but these files, and hvlab's own in these folders."""

    nodes_without_children: tuple[NodeName, ...] = ()
    """As in `VmSpec`, for the files that are to be removed."""

    abandoned_children: tuple[str, ...] = ()
    """Disks on evicted nodes that an operator has given up. Their records keep no file."""


@dataclass(frozen=True, slots=True)
class VolumeLocation(Header):
    """A volume's owner and I/O mode. While it has no owner, its I/O is queued.

    `networks` gives the order in which to try the owner's addresses. With `is_resilient`, the node
    pauses the volume's guests during an outage, and their files outlast a preempted key.
    """

    disk: DiskId
    volume: VolumeName
    root: str
    epoch: Epoch
    owner: Member | None
    mode: VolumeMode
    networks: tuple[NetworkName, ...]
    is_resilient: bool = False
    save_reserves: tuple[tuple[VmName, int], ...] = ()
    """For the owner: the bytes to keep for the saved state in each of these VM folders."""


@dataclass(frozen=True, slots=True)
class VolumeRemoved(Header):
    """The disk is no longer a shared volume. Remove its folder."""

    disk: DiskId
    volume: VolumeName


@dataclass(frozen=True, slots=True)
class DiskReport(Header):
    """All disks and volumes that the node sees. Replaces the previous report."""

    disks: tuple[DiskStatus, ...]
    volumes: tuple[VolumeStatus, ...]
    root: str = ""
    """The current volume root folder on this node; empty if there is none."""

    root_problem: RootFolderProblem = RootFolderProblem.NONE
    root_problem_text: str = ""
    lists_volumes: bool = False
    """Whether the node answers `ListVolume`. A simulated node does not."""


@dataclass(frozen=True, slots=True)
class DiskFenced(Header):
    """No key of `targets` remains, and none of their commands is in flight.

    If `reason` is set, this could not be confirmed.
    """

    disk: DiskId
    targets: tuple[FenceTarget, ...]
    reason: str = ""


@dataclass(frozen=True, slots=True)
class DiskOwned(Header):
    """The sender owns the disk: it is reserved, and its volume, if any, is mounted.

    If `reason` is set, that failed, and this incarnation will do nothing more at this epoch.
    """

    disk: DiskId
    epoch: Epoch
    reason: str = ""


@dataclass(frozen=True, slots=True)
class DiskReleased(Header):
    """This incarnation has permanently given up ownership at this and all older epochs.

    `is_clean` means that all its commands completed and it is still registered. Otherwise `reason`
    says why not, and its keys up to `generation` must be preempted before another node takes over.
    """

    disk: DiskId
    epoch: Epoch
    is_clean: bool
    generation: int = 0
    reason: str = ""


@dataclass(frozen=True, slots=True)
class DiskLost(Header):
    """The iSCSI target rejected the sender's key: it was preempted, or the reservation conflicts.

    Guests that need the disk fail.
    """

    disk: DiskId
    key: RegistrationKey
    reason: str


@dataclass(frozen=True, slots=True)
class DiskFormatted(Header):
    """The reply to `FormatDisk`. The volume was created unless `reason` is set."""

    disk: DiskId
    epoch: Epoch
    label: str
    reason: str = ""


@dataclass(frozen=True, slots=True)
class VolumeChecked(Header):
    """The reply to `CheckVolume`.

    `findings` has one sentence per problem. `reason` is set if the check could not run.
    """

    disk: DiskId
    epoch: Epoch
    check: int
    files: int
    findings: tuple[str, ...]
    reason: str = ""


@dataclass(frozen=True, slots=True)
class RecordedChild:
    """A differencing disk for which a clean-up has kept the file `parent`."""

    volume: VolumeName
    path: str
    parent: ListedVhd


@dataclass(frozen=True, slots=True)
class FilesRemoved(Header):
    """The reply to `RemoveFiles`. If `reason` is set, some of the VM's files remain."""

    disk: DiskId
    epoch: Epoch
    vm: VmName
    vm_epoch: Epoch
    reason: str = ""
    others: tuple[str, ...] = ()
    """Up to `OTHER_FILES_MAX` files that stay, besides those in `keep`."""

    children: tuple[RecordedChild, ...] = ()
    """Up to `OTHER_FILES_MAX` disks whose parents would otherwise have been removed."""


@dataclass(frozen=True, slots=True)
class RequestRefused(Header):
    """A guest that is paused for migration issued a disk request at `epoch`.

    It was not executed, because no I/O from the source may reach the disk after the commit.
    """

    vm: VmName
    epoch: Epoch
    operation: str
