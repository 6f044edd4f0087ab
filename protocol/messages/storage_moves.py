"""Control link messages for storage migration of running VMs.

The store decides whether the old or the new files are authoritative. The guarantees of each message
are in docs/internals/csv.md.
"""

from dataclasses import dataclass

from protocol.messages.header import Header
from protocol.names import Epoch, VmName, VmSpec


@dataclass(frozen=True, slots=True)
class MoveStorage(Header):
    """Copy the VM's files to the location in `spec`, and mirror all writes from now on."""

    vm: VmName
    epoch: Epoch
    move: int
    spec: VmSpec


@dataclass(frozen=True, slots=True)
class StorageDecided(Header):
    """The decision: use the new files if `switched` is set, otherwise keep the old ones."""

    vm: VmName
    epoch: Epoch
    move: int
    switched: bool
    spec: VmSpec


@dataclass(frozen=True, slots=True)
class StorageProgress(Header):
    """How much of the VM's disks has been copied."""

    vm: VmName
    epoch: Epoch
    move: int
    copied_bytes: int
    total_bytes: int
    target_was_free: bool = False
    """The node found no file at the target paths, so what lies there now is the move's own."""


@dataclass(frozen=True, slots=True)
class StorageMirrored(Header):
    """The prepare vote: the copy is complete.

    Until the decision, a write is acknowledged only once both locations have it.
    """

    vm: VmName
    epoch: Epoch
    move: int


@dataclass(frozen=True, slots=True)
class StorageMoveFailed(Header):
    """The new location is unusable. The coordinator should decide for the old one."""

    vm: VmName
    epoch: Epoch
    move: int
    reason: str
    target_was_free: bool = False


@dataclass(frozen=True, slots=True)
class StorageMoveEnded(Header):
    """The reply to `StorageDecided`: the decision has been applied."""

    vm: VmName
    epoch: Epoch
    move: int
