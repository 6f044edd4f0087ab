"""Saving a VM and going on with what was saved: what its core wants done and hears of it."""

import enum
from dataclasses import dataclass

from protocol.names import Epoch, VmName, VmSpec


class Saving(enum.Enum):
    """How far a VM is on its way into a file."""

    PAUSING = "its guest is to stand, and its disk to answer all"
    WRITING = "its pages are being written"


@dataclass(frozen=True, slots=True)
class WriteState:
    """Write the pages of a guest that stands, and last what tells that they are whole. Ends in
    StateWritten or StateNotWritten, unless the VM goes first.
    """

    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class RemoveState:
    """Remove the file of the saved state that `spec` names; nobody waits for that."""

    vm: VmName
    spec: VmSpec


@dataclass(frozen=True, slots=True)
class StateWritten:
    """All pages are in a file, on stable storage."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class StateNotWritten:
    """They are not, and what there is of the file tells nobody that it is one."""

    vm: VmName
    reason: str


SaveAction = WriteState | RemoveState
SaveEvent = StateWritten | StateNotWritten
