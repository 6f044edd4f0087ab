"""Actions and events for work on files that no running VM has: copies, and disk jobs."""

from dataclasses import dataclass

from protocol.checkpoints.tree import Tree
from protocol.messages.disk_jobs import Effect, VhdFacts, VhdStep
from protocol.names import Epoch, VmName, VmSpec


@dataclass(frozen=True, slots=True)
class CopyFiles:
    """Copy the VM's files to `folder`, from it if `is_import`, or to the location in `target`.

    Completes with `FilesCopied`.
    """

    vm: VmName
    transfer: int
    epoch: Epoch
    spec: VmSpec
    folder: str
    is_import: bool
    target: VmSpec | None = None
    settings: tuple[tuple[str, bytes], ...] = ()
    tree: Tree | None = None


@dataclass(frozen=True, slots=True)
class StopCopying:
    """Cancel a copy. It still completes with `FilesCopied`."""

    vm: VmName
    transfer: int


@dataclass(frozen=True, slots=True)
class FileCopyProgress:
    """Progress of a copy."""

    vm: VmName
    transfer: int
    copied_bytes: int
    total_bytes: int


@dataclass(frozen=True, slots=True)
class FilesCopied:
    """The copy has finished. If `reason` is set, it failed and left no export behind."""

    vm: VmName
    transfer: int
    reason: str = ""
    tree: Tree | None = None
    target_was_free: bool = False
    export_id: str = ""


@dataclass(frozen=True, slots=True)
class RunSteps:
    """Run a job on virtual disks. Completes with `StepsRan`."""

    job: int
    steps: tuple[VhdStep, ...]


@dataclass(frozen=True, slots=True)
class StopSteps:
    """Cancel a job on virtual disks. It still completes with `StepsRan`."""

    job: int


@dataclass(frozen=True, slots=True)
class StepsRan:
    """The job has ended. If its effect is unknown, the node lost a volume meanwhile."""

    job: int
    reason: str = ""
    error: str = ""
    facts: VhdFacts | None = None
    effect: Effect = Effect.NONE


TransferAction = CopyFiles | StopCopying | RunSteps | StopSteps
TransferEvent = FileCopyProgress | FilesCopied | StepsRan
