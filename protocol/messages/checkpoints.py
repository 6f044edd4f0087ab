"""Control link messages for checkpoints."""

from dataclasses import dataclass

from protocol.checkpoints.jobs import Job
from protocol.checkpoints.tree import Tree
from protocol.messages.header import Header
from protocol.names import Epoch, VmName, VmSpec


@dataclass(frozen=True, slots=True)
class RunCheckpointJob(Header):
    """Carry out a job. It is repeated until the node replies `CheckpointJobEnded`.

    - `attempt`: see `PREPARATION` and `FIRST_ATTEMPT`.
    - `is_live`: whether the VM runs on this node at `epoch`. Otherwise it runs nowhere.
    - `merges`: whether layers may be merged. A repeat without it interrupts a merge.
    - `tree`: only for a VM without a home, which has no file that all nodes can read.
    - `is_cancelled`: the job must fail unless it has committed.
    """

    vm: VmName
    epoch: Epoch
    spec: VmSpec
    job: Job
    attempt: int
    is_live: bool
    merges: bool
    tree: Tree | None = None
    is_cancelled: bool = False


@dataclass(frozen=True, slots=True)
class CheckpointJobEnded(Header):
    """`tree` is as the VM's files have it now, or None if the node cannot tell.

    `reason` says what failed, which may be a step after the commit. `is_saved`: an applied
    checkpoint's memory is the VM's saved state. `is_unchanged`: the job has not committed, and has
    left all files as they were. Agents up to 0.2.0 do not promise that.
    """

    vm: VmName
    job: int
    attempt: int
    tree: Tree | None
    reason: str = ""
    is_saved: bool = False
    is_unchanged: bool = False


@dataclass(frozen=True, slots=True)
class DropCheckpoints(Header):
    """Remove the memory of deleted checkpoints from the node's own folder. There is no reply."""

    folder: VmName
    ids: tuple[int, ...]
