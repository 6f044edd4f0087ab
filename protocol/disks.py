"""Shared-storage types: disks, volumes, persistent reservation keys and access modes."""

import enum
import re
from dataclasses import dataclass
from pathlib import Path
from typing import NewType

import xxhash

from protocol.names import ClusterId, Epoch, Incarnation, NodeName, VolumeName

DiskId = NewType("DiskId", str)
"""The LUN's unique, permanent identifier: the NAA designator from VPD page 83, in hex."""

DiskName = NewType("DiskName", str)
"""The disk's cluster resource name, such as `Cluster Disk 1`."""

RegistrationKey = NewType("RegistrationKey", bytes)
"""A persistent reservation key of 8 bytes, big-endian.

Seven identify the cluster and the incarnation; the last is the generation.
"""

VOLUME_BYTES_MIN = 16 * 1024 * 1024
"""Smallest LUN that can hold a volume: the journal, the tables and one file must fit."""

NO_EPOCH = Epoch(0)
NO_KEY = RegistrationKey(b"")
KEY_BYTES = 8
GENERATION_FIRST = 1
GENERATION_LAST = 255
"""An incarnation that has used up this generation stays redirected until it restarts.

In a fence request it means all generations.
"""

SHARED_VOLUMES_ROOT = "ClusterStorage"
"""Default name of the folder under which every node exposes the shared volumes."""

VOLUME_CHARS_MAX = 64


def registration_key(
    cluster: ClusterId, incarnation: Incarnation, generation: int
) -> RegistrationKey:
    """Return the key that `incarnation` registers. Fencing preempts keys by their 7-byte prefix."""
    assert GENERATION_FIRST <= generation <= GENERATION_LAST, generation
    prefix = key_prefix(cluster, incarnation)
    return RegistrationKey(prefix + bytes([generation]))


def key_prefix(cluster: ClusterId, incarnation: Incarnation) -> bytes:
    """Return the 7-byte prefix shared by all keys of one incarnation."""
    identity = f"{cluster}\0{incarnation}".encode()
    return xxhash.xxh64_digest(identity)[: KEY_BYTES - 1]


WITNESS_BYTES_MIN = 9 * 1024 * 1024
"""Minimum size of a witness LUN: room for two records and two database copies."""

WITNESS_LUN_PREFIX = "lun:"
"""Path prefix of a witness on a SAN disk. The disk id follows."""


def witness_key(cluster: ClusterId, incarnation: Incarnation) -> RegistrationKey:
    """Return the key with which `incarnation` holds the disk witness.

    It is distinct from the keys for other disks, so fencing one does not affect the other.
    """
    identity = f"{cluster}\0{incarnation}\0witness".encode()
    return RegistrationKey(xxhash.xxh64_digest(identity)[: KEY_BYTES - 1] + b"\xff")


VALIDATION_KEY = b"VAL"
"""Prefix of the keys that nodes register only during disk validation."""


def validation_key(node: NodeName) -> RegistrationKey:
    """Return a key that is stable across restarts, so a later validation can clean it up."""
    rest = KEY_BYTES - len(VALIDATION_KEY)
    return RegistrationKey(VALIDATION_KEY + xxhash.xxh64_digest(node.encode())[:rest])


def witness_path(disk: DiskId) -> str:
    return WITNESS_LUN_PREFIX + disk


def witness_disk(path: str) -> DiskId | None:
    """Return the disk id in a witness path, or None if the witness is a folder."""
    return (
        DiskId(path.removeprefix(WITNESS_LUN_PREFIX))
        if path.startswith(WITNESS_LUN_PREFIX)
        else None
    )


def own_witness_folder(path: Path, lab_folder: Path) -> Path:
    """Return where a lab has the witness folder `path`.

    The cluster stores the path at which a witness was configured. In a lab that was copied or
    moved, that is in the folder of the original, `HOME/labs/NAME/witness/`.
    """
    is_in_a_lab = path.match("labs/*/witness/*")
    return lab_folder / "witness" / path.name if is_in_a_lab else path


class DiskRole(enum.Enum):
    """The purpose of a clustered disk."""

    AVAILABLE = "Available Storage"
    WITNESS = "Witness"
    CSV = "Cluster Shared Volume"
    VM = "Virtual Machine"
    LOCAL = "Local Storage"
    """No clustered disk, but a folder of one node. Such a row is neither stored nor sent."""


class DiskContent(enum.Enum):
    """What a node found at the start of a disk."""

    UNKNOWN = "unknown"
    BLANK = "blank"
    OURS = "ours"
    FOREIGN = "foreign"
    DAMAGED = "damaged"
    WITNESS = "witness"

    @property
    def description(self) -> str:
        return _CONTENT_DESCRIPTIONS[self]


_CONTENT_DESCRIPTIONS = {
    DiskContent.UNKNOWN: "something that has not been read",
    DiskContent.BLANK: "nothing: its first and last blocks are zero",
    DiskContent.OURS: "a volume of hvlab",
    DiskContent.FOREIGN: "something that hvlab did not write",
    DiskContent.DAMAGED: "a volume of hvlab that cannot be mounted",
    DiskContent.WITNESS: "the records of a disk witness",
}


class VolumeMode(enum.Enum):
    """The cluster-wide I/O mode of a volume. A node with no path is redirected regardless."""

    DIRECT = "direct"
    REDIRECTED = "redirected"
    MAINTENANCE = "maintenance"
    OFFLINE = "offline"


class VolumeAccess(enum.Enum):
    """How one node currently accesses a volume."""

    DIRECT = "direct"
    REDIRECTED = "redirected"
    QUEUED = "queued"
    MAINTENANCE = "maintenance"
    OFFLINE = "offline"


class RootFolderProblem(enum.Enum):
    """A problem in creating the volume root folder."""

    NONE = "none"
    RENAMED = "renamed"
    """There was a folder of this name, which was renamed."""

    FAILED = "failed"
    """It could not be made."""


@dataclass(frozen=True, slots=True)
class DiskUse:
    """A clustered disk that a node must register with.

    `epoch` is that of the newest owner. A node that released the disk uncleanly at an older epoch
    has lost its keys and registers again.
    """

    disk: DiskId
    name: DiskName
    role: DiskRole
    epoch: Epoch = NO_EPOCH


@dataclass(frozen=True, slots=True)
class FenceTarget:
    """The keys to preempt: all of `incarnation` up to and including `generation`."""

    incarnation: Incarnation
    generation: int = GENERATION_LAST


@dataclass(frozen=True, slots=True)
class DiskStatus:
    """One node's view of a disk, clustered or not.

    `registrations` is a monotonic count of this incarnation's registrations over all paths, repeats
    included. `granted` is the count that the newest grant covers.
    """

    disk: DiskId
    size_bytes: int
    block_bytes: int
    product: str
    paths: int
    paths_up: int
    content: DiskContent
    label: str = ""
    """The label of the hvlab volume, if the disk has one."""

    epoch: Epoch = NO_EPOCH
    """The owner epoch in the superblock of the hvlab volume, if the disk has one."""

    key: RegistrationKey = NO_KEY
    """The key registered on every working path, or `NO_KEY`."""

    registrations: int = 0
    granted: int = 0
    is_lost: bool = False
    """The key was preempted. The node registers its next key on `UseDisks`."""

    reason: str = ""
    """A full sentence describing a problem, if there is one."""


@dataclass(frozen=True, slots=True)
class VolumeStatus:
    """How a node accesses a volume, and at which owner epoch. Only the owner reports sizes."""

    disk: DiskId
    volume: VolumeName
    epoch: Epoch
    access: VolumeAccess
    reason: str = ""
    size_bytes: int = 0
    free_bytes: int = 0
    is_read_only: bool = False


def volume_label(cluster: str, number: int, epoch: Epoch) -> str:
    """Return a label for a new volume that is unique across clusters, disks and their epochs."""
    return f"{cluster}.{number}.{epoch}"


def is_later_label(label: str, other: str) -> bool:
    """Return whether one cluster gave both labels to a disk, and `label` later."""
    first, second = (re.fullmatch(r"(.*)\.(\d+)\.(\d+)", text) for text in (label, other))
    if first is None or second is None or first[1] != second[1]:
        return False
    return (int(first[3]), int(first[2])) > (int(second[3]), int(second[2]))
