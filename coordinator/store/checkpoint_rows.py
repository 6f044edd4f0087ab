"""A VM's checkpoints and the job that changes them, stored inside the VM's row."""

from dataclasses import dataclass

from protocol.checkpoints.jobs import Job, JobKind
from protocol.checkpoints.tree import NO_TREE, Tree
from protocol.names import Epoch, Incarnation, NodeName


@dataclass(frozen=True, slots=True)
class Worker:
    """The incarnation that runs a job. With `is_live`, the VM runs there at `epoch`."""

    node: NodeName
    incarnation: Incarnation
    epoch: Epoch
    is_live: bool
    attempt: int = 1


@dataclass(frozen=True, slots=True)
class EndedJob:
    """The result of a request. `reason` is empty if it succeeded.

    `changes` is a clause that says what has changed although the job failed.
    """

    number: int
    kind: JobKind
    checkpoint: int = 0
    reason: str = ""
    changes: str = ""

    @property
    def explanation(self) -> str:
        return f"{self.changes}. Cause: {self.reason}" if self.changes else self.reason


@dataclass(frozen=True, slots=True)
class Checkpoints:
    """`tree` is a copy of the one among the VM's files. A VM without a home has no other.

    - `job`, `worker`: the open job. It has no worker while it waits for the VM to stop.
    - `last`: the last job that an operator asked for and that has ended.
    - `is_stale`: the files may have another tree, so a node must read it.
    - `retry_at`: a failed cleanup is not tried again before this steady time.
    - `failure`: why the last cleanup, or reading of the tree, failed.
    - `turns_off`: the open job is an apply for which the running VM is turned off.
    - `is_cancelled`: the open job must fail unless it has committed.
    """

    tree: Tree = NO_TREE
    job: Job | None = None
    worker: Worker | None = None
    last: EndedJob | None = None
    is_stale: bool = False
    retry_at: float = 0.0
    failure: str = ""
    turns_off: bool = False
    is_cancelled: bool = False

    @property
    def keeps_off(self) -> bool:
        """Whether the open job needs the VM to run nowhere."""
        return self.job is not None and not (self.worker and self.worker.is_live)

    @property
    def needs_cleanup(self) -> bool:
        tree = self.tree
        return self.is_stale or bool(tree.discarded or (tree.layers and tree.next_cleanup()))


NO_CHECKPOINTS = Checkpoints()
