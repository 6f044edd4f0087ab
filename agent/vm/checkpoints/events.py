"""Actions and events of checkpoint jobs."""

from dataclasses import dataclass

from protocol.checkpoints.tree import Tree
from protocol.messages.checkpoints import RunCheckpointJob
from protocol.names import VmName


@dataclass(frozen=True, slots=True)
class ChangeCheckpoints:
    """Carry out the order. Always completes with `CheckpointsChanged`."""

    order: RunCheckpointJob


@dataclass(frozen=True, slots=True)
class FreezeFileSystems:
    """Ask the running guest. Always completes with `FreezeEnded`, after which it must be thawed."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class ThawFileSystems:
    """Withdraw the request to freeze. The guest thaws as soon as it runs."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class FreezeEnded:
    """`problem` says why the guest's file systems are not frozen; empty if they are."""

    vm: VmName
    problem: str = ""


@dataclass(frozen=True, slots=True)
class CheckpointGivenUp:
    """The job will not commit, so its guest can go on. `CheckpointsChanged` follows the cleanup."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class StopMerging:
    """Interrupt the merge of the VM's job. A later job continues it."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class CancelChange:
    """Make the VM's job fail, unless it has committed."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class RemoveCheckpointMemory:
    """Remove the memory of checkpoints from this node's folder. There is no completion event."""

    folder: VmName
    ids: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class CheckpointsChanged:
    """The job has ended. The fields are those of `CheckpointJobEnded`."""

    vm: VmName
    tree: Tree | None
    reason: str = ""
    is_saved: bool = False
    is_unchanged: bool = False


CheckpointAction = (
    ChangeCheckpoints
    | FreezeFileSystems
    | ThawFileSystems
    | StopMerging
    | CancelChange
    | RemoveCheckpointMemory
)
