"""Control link messages that list a volume's files, to reconcile the database with them."""

import enum
from dataclasses import dataclass

from protocol.disks import DiskId
from protocol.messages.header import Header
from protocol.names import Epoch, Incarnation, VhdKind, VmName, VmSpec
from protocol.vm_files import hardware_digest

LISTED_MAX = 256
"""Maximum number of folders, and of virtual disks, in one part of a listing."""


@dataclass(frozen=True, slots=True)
class ListVolume(Header):
    """To the owner: reply `VolumeListed`. Sent only if its `DiskReport` has `lists_volumes`."""

    disk: DiskId
    epoch: Epoch
    listing: int


@dataclass(frozen=True, slots=True)
class ListedFolder:
    """A folder with a VM's configuration.

    - `seed`, `import_id`: identify the VM. `seed` is None if the configuration is unreadable.
    - `epoch`: the highest at which the VM has opened a file on the volume.
    - `has_saved_state`: whether it holds a complete saved state.
    - `saved_epoch`: the epoch of that save; None if there is none or its metadata is unreadable.
    - `checkpoints`: the revision of its tree of checkpoints, or 0.
    - `saved_bytes`, `saved_hardware`: the memory size and `hardware_digest` of that save, or 0.
    """

    name: VmName
    seed: int | None
    epoch: Epoch
    has_saved_state: bool = False
    saved_epoch: Epoch | None = None
    import_id: int = 0
    checkpoints: int = 0
    saved_bytes: int = 0
    saved_hardware: int = 0

    def can_resume(self, spec: VmSpec) -> bool:
        """Return whether the saved state fits these settings, as far as the listing tells."""
        has_same_size = self.saved_bytes in (0, spec.memory_bytes)
        return has_same_size and self.saved_hardware in (0, hardware_digest(spec))

    def belongs_to(self, spec: VmSpec) -> bool:
        return (self.seed, self.import_id) == (spec.seed, spec.import_id)

    def belongs_to_other(self, spec: VmSpec) -> bool:
        return self.seed is not None and not self.belongs_to(spec)


class HeaderState(enum.Enum):
    READ = "read"
    NONE = "none"
    """The file has no valid footer, so nothing says that it is a virtual disk."""

    UNREADABLE = "unreadable"
    """A read failed, or the footer is that of a differencing disk whose header is damaged."""


@dataclass(frozen=True, slots=True)
class ListedVhd:
    """A virtual disk, with the highest epoch at which each VM, named by its folder, opened it.

    `size_bytes` is what a guest sees. A file without a valid footer is listed as a fixed disk.
    """

    path: str
    size_bytes: int
    epochs: tuple[tuple[VmName, Epoch], ...] = ()
    kind: VhdKind = VhdKind.FIXED
    file_bytes: int = 0
    """0 for a fixed disk, whose file has `size_bytes` and a footer."""

    parent: str = ""
    """`VOLUME/PATH`, or `/PATH` on the same volume. Empty if it is outside the lab's storage."""

    header: HeaderState = HeaderState.READ


@dataclass(frozen=True, slots=True)
class VolumeListed(Header):
    """Part `part`, from 0, of the `parts` of a listing. One that fails is not answered.

    `holders` are the incarnations that have files open.
    """

    disk: DiskId
    listing: int
    part: int
    parts: int
    folders: tuple[ListedFolder, ...]
    vhds: tuple[ListedVhd, ...]
    holders: tuple[Incarnation, ...]
