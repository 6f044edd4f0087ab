"""Actions and events for saving a VM's memory."""

import enum
from dataclasses import dataclass

from protocol.names import Epoch, VmName, VmSpec


class SavePhase(enum.Enum):
    """The phase of a save."""

    PAUSING = "waiting for the guest to pause and its disk I/O to complete"
    WRITING = "its pages are being written"
    CHECKPOINT = "a checkpoint job has the VM, so a save waits"


@dataclass(frozen=True, slots=True)
class WriteState:
    """Write the memory of a paused guest, then the metadata that marks it complete.

    Completes with `StateWritten` or `StateNotWritten`, unless the VM is destroyed first.
    """

    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class RemoveState:
    """Delete the saved state that `spec` names. There is no completion event."""

    vm: VmName
    spec: VmSpec


@dataclass(frozen=True, slots=True)
class StateWritten:
    """The saved state is complete and on stable storage."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class StateNotWritten:
    """The save failed. A partial file has no metadata and is never taken for a saved state."""

    vm: VmName
    reason: str


SaveAction = WriteState | RemoveState
SaveEvent = StateWritten | StateNotWritten
