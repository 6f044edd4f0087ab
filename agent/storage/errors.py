"""Disk and volume errors.

A definite error means that the operation had no effect. After an indefinite one it may have been
carried out. The names of `MediumError`, `VolumeError` and their subclasses are sent as error codes
in the CSV protocol, so they must not change.

```text
DiskError                 indefinite unless a subclass overrides it
├── PathLost              indefinite  the path to the disk failed; a write may have arrived
├── Conflict              definite    this node's registration is gone; it may no longer write
├── MediumError           indefinite  the command failed on the disk, perhaps partway
│   └── NoSpace                       the storage backing a thin-provisioned disk is full
└── OutOfRange            definite    past the end of the disk, or not whole blocks
VolumeError               definite    the volume refused the operation and is unchanged
├── VolumeFull                        no free blocks, or no room for more metadata
├── BatchFull                         commit the pending changes, then retry
├── BadName, NoSuchFile, FileExists, WrongKind, FolderNotEmpty, BadRange
├── FileInUse                         another holder has the file open
│   └── HasChildren                   differencing disks depend on the file
├── WrongDisk                         the file is not the disk that the VM had
├── NoSuchGrant                       the grant was returned or fenced
├── StaleEpoch                        the VM has reopened the file at a newer epoch
├── BadParent                         a differencing disk cannot use its parent
├── VolumeReadOnly                    the metadata is damaged; the message says where
└── NotMountable                      the disk is left unchanged
    ├── ForeignContent                the disk is blank or holds other data
    ├── DiskTooSmall                  the message gives the minimum size
    ├── Deposed                       a newer owner has written to the disk
    └── Damaged                       required metadata has no intact copy
```
"""

from typing import ClassVar

from protocol.errors import ClusterError


class DiskError(ClusterError):
    """A disk command failed."""


class PathLost(DiskError):
    """The path failed and the command's outcome is unknown. Retry it on another path."""


class Conflict(DiskError):
    """This incarnation has lost the disk. It never registers again without a new grant."""

    definite: ClassVar[bool] = True


class MediumError(DiskError):
    """The disk cannot read or write the requested blocks."""


class NoSpace(MediumError):
    """The storage backing a thin-provisioned disk is full. The write may be partly applied."""


class OutOfRange(DiskError):
    """The range is past the end of the disk or is not whole blocks. No I/O took place."""

    definite = True


class VolumeError(ClusterError):
    """The volume refused the operation. If `definite`, nothing changed in memory or on disk."""

    definite = True


class RequestInDoubt(VolumeError):
    """The volume went out of service before its owner answered. The request may have been run."""

    definite = False


class VolumeFull(VolumeError):
    """The volume has run out of data blocks or of metadata space; the message says which."""


class BatchFull(VolumeError):
    """The pending journal record is full. Commit, then retry."""


class BadName(VolumeError):
    """The path or one of its components is not valid on a volume."""


class NoSuchFile(VolumeError):
    """The path does not exist."""


class FileExists(VolumeError):
    """The path already exists."""


class WrongKind(VolumeError):
    """A file was expected and a folder found, or the reverse."""


class FolderNotEmpty(VolumeError):
    """Only empty folders can be deleted."""


class BadRange(VolumeError):
    """The range lies outside the file or is not block-aligned."""


class FileInUse(VolumeError):
    """Another holder has the file open; the message names it."""


class HasChildren(FileInUse):
    """A differencing disk depends on the file, or may; the message names it."""


class WrongDisk(VolumeError):
    """The file has another identity than the disk that the VM had at its path."""


class NoSuchGrant(VolumeError):
    """The grant was returned or its holder was fenced. Reopen the file."""


class StaleEpoch(VolumeError):
    """The VM runs elsewhere at a newer epoch, so the caller must stop."""


class BadParent(VolumeError):
    """A virtual disk's parent is missing, changed, outside the storage, in a loop or too deep."""


class VolumeReadOnly(VolumeError):
    """The volume is damaged and allows only reads."""


class NotMountable(VolumeError):
    """The volume cannot be mounted from this disk."""


class ForeignContent(NotMountable):
    """The disk holds no hvlab volume. Existing data is overwritten only by a forced format."""


class DiskTooSmall(NotMountable):
    """The disk is too small for the file system."""


class Deposed(NotMountable):
    """A newer owner has written to the disk."""


class Damaged(NotMountable):
    """Metadata is damaged and the redundant copies cannot repair it."""


def error_from_code(code: str, message: str) -> VolumeError | MediumError:
    """Rebuild an error sent by a volume's owner. An unknown class name gives a `VolumeError`."""
    kind = globals().get(code)
    if isinstance(kind, type) and issubclass(kind, VolumeError | MediumError):
        return kind(message)
    return VolumeError(message)
