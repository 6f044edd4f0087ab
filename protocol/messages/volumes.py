"""The CSV protocol: requests from a node to the owner of a shared volume, over TCP.

A connection serves one volume at one epoch, both named in `Attach`. The owner closes it when the
epoch ends, so no request can cross epochs. The client numbers its requests and may pipeline them;
each gets one reply. If a message has `payload_bytes`, that many raw bytes of file data follow the
frame and are read directly into their destination.
"""

from dataclasses import dataclass

from protocol.disks import DiskId
from protocol.names import ClusterId, Epoch, Incarnation, VmName

PAYLOAD_BYTES_MAX = 1024 * 1024
"""Maximum file data per frame. Larger I/O is split into several requests."""

EXTENTS_MAX = 2048
"""Maximum extents per reply. `GetExtents` fetches the rest."""

ENTRIES_MAX = 1024
"""Maximum folder entries per reply. `ListFolder` with the last name received fetches the rest."""


@dataclass(frozen=True, slots=True)
class FileExtent:
    """A run of contiguous 4096-byte disk blocks in a file. Reads as zeros unless `written`."""

    start: int
    blocks: int
    written: bool


@dataclass(frozen=True, slots=True)
class FolderEntry:
    """One entry of a folder listing."""

    name: str
    is_folder: bool
    size_bytes: int


@dataclass(frozen=True, slots=True)
class Attach:
    """The first frame: `incarnation` attaches to the volume on `disk`, owned at `epoch`."""

    cluster: ClusterId
    disk: DiskId
    epoch: Epoch
    incarnation: Incarnation


@dataclass(frozen=True, slots=True)
class Attached:
    """The owner accepts the connection."""

    disk: DiskId
    epoch: Epoch
    owner: Incarnation


@dataclass(frozen=True, slots=True)
class OpenFile:
    """Open `path`. Opening for writing on behalf of `vm` at `vm_epoch` fences older epochs."""

    request: int
    path: str
    is_writable: bool
    vm: VmName
    vm_epoch: Epoch


@dataclass(frozen=True, slots=True)
class GetExtents:
    """Request the extents of an open file, starting at index `first`."""

    request: int
    grant: int
    first: int


@dataclass(frozen=True, slots=True)
class FileOpened:
    """The file's layout: its extents from index `first`, out of `extents_total`."""

    request: int
    grant: int
    file: int
    size_bytes: int
    first: int
    extents_total: int
    extents: tuple[FileExtent, ...]


@dataclass(frozen=True, slots=True)
class CloseFile:
    """Return the grant. No I/O is in flight under it, and none will be issued."""

    request: int
    grant: int


@dataclass(frozen=True, slots=True)
class ConvertExtents:
    """Prepare a byte range for direct writes by zeroing its unwritten blocks.

    The reply is `FileOpened` with the new extents.
    """

    request: int
    grant: int
    offset: int
    length_bytes: int


@dataclass(frozen=True, slots=True)
class CreateFile:
    """Create a zero-filled file of `size_bytes`, or a folder (with size 0)."""

    request: int
    path: str
    is_folder: bool
    size_bytes: int


@dataclass(frozen=True, slots=True)
class DeleteFile:
    request: int
    path: str


@dataclass(frozen=True, slots=True)
class RenameFile:
    """Rename `path`. With `replaces`, an existing file at the new path is deleted."""

    request: int
    path: str
    to: str
    replaces: bool


@dataclass(frozen=True, slots=True)
class GrowFile:
    request: int
    path: str
    size_bytes: int


@dataclass(frozen=True, slots=True)
class ListFolder:
    """List a folder in name order, starting after the name `after`."""

    request: int
    path: str
    after: str


@dataclass(frozen=True, slots=True)
class FolderListed:
    """A page of a folder listing. `is_last` marks the last one."""

    request: int
    entries: tuple[FolderEntry, ...]
    is_last: bool


@dataclass(frozen=True, slots=True)
class ReadFile:
    request: int
    grant: int
    offset: int
    length_bytes: int


@dataclass(frozen=True, slots=True)
class FileRead:
    """The reply to `ReadFile`. The data follows the frame."""

    request: int
    payload_bytes: int


@dataclass(frozen=True, slots=True)
class WriteFile:
    """Write the data that follows. With `is_durable`, reply only once it is on stable storage."""

    request: int
    grant: int
    offset: int
    is_durable: bool
    payload_bytes: int


@dataclass(frozen=True, slots=True)
class FlushVolume:
    """Flush all earlier writes to stable storage before replying."""

    request: int


@dataclass(frozen=True, slots=True)
class Redirect:
    """Switch this node to redirected I/O through the owner.

    Its keys up to `generation` are removed first. 0 means that it has no keys and no direct I/O in
    flight.
    """

    request: int
    generation: int


@dataclass(frozen=True, slots=True)
class GoDirect:
    """Switch this node to direct I/O. It has no redirected I/O in flight."""

    request: int


@dataclass(frozen=True, slots=True)
class Done:
    """The request succeeded. Changes to names, sizes and grants are durable."""

    request: int


@dataclass(frozen=True, slots=True)
class Failed:
    """The request failed. `code` is the error type; `definite` means it will never take effect.

    Request 0 refers to the connection itself, which is then closed.
    """

    request: int
    code: str
    reason: str
    definite: bool


VolumeRequest = (
    OpenFile
    | GetExtents
    | CloseFile
    | ConvertExtents
    | CreateFile
    | DeleteFile
    | RenameFile
    | GrowFile
    | ListFolder
    | ReadFile
    | WriteFile
    | FlushVolume
    | Redirect
    | GoDirect
)
VolumeAnswer = FileOpened | FolderListed | FileRead | Done | Failed
VolumeMessage = Attach | Attached | VolumeRequest | VolumeAnswer
