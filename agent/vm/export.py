"""Tracks exports, imports and disk jobs. An order that is repeated replays the stored result."""

from dataclasses import dataclass

from agent.storage.reports import NO_HEADER, Report
from agent.vm.export_events import (
    CopyFiles,
    FileCopyProgress,
    FilesCopied,
    RunSteps,
    StopCopying,
    StopSteps,
    TransferAction,
    TransferEvent,
)
from protocol.messages import (
    CancelTransfer,
    DiskJobEnded,
    RunDiskJob,
    TransferEnded,
    TransferFiles,
    TransferOrder,
    TransferProgress,
)
from protocol.messages.disk_jobs import CANCELLED, Effect
from protocol.names import Term, VmName

Key = tuple[VmName, int]
JOB = VmName("")
"""Stands for the VM in the key of a disk job."""

ENDED_MAX = 64
"""Number of finished transfers whose result is remembered."""


NOT_REPEATED = "the coordinator was restarted or restored, and its earlier jobs do not run again"


@dataclass(frozen=True, slots=True)
class _Job:
    """A job that was first ordered in `term`. It is interrupted if neither running nor ended."""

    term: Term
    is_running: bool = False
    is_repeated: bool = False
    result: Report | None = None


class Transfers:
    """The exports, imports and disk jobs of this incarnation."""

    def __init__(self) -> None:
        self._jobs: dict[Key, _Job] = {}

    def on_order(self, order: TransferOrder) -> list[TransferAction | Report]:
        key = (JOB, order.job) if isinstance(order, RunDiskJob) else (order.vm, order.transfer)
        job = self._jobs.get(key)
        if isinstance(order, CancelTransfer):
            return [StopCopying(order.vm, order.transfer)] if job and job.is_running else []
        is_cancelled = isinstance(order, RunDiskJob) and order.is_cancelled
        if job is not None and job.is_running:
            return [StopSteps(job=key[1])] if is_cancelled else []
        if job is not None and job.term != order.term and not order.is_inherited:
            job = None  # a restored database has given the number to another job
        if job is not None and job.result is not None:
            return [job.result]
        if is_cancelled or (job is None and order.is_inherited):
            return [_not_run(order, CANCELLED if is_cancelled else NOT_REPEATED)]
        self._jobs[key] = _Job(order.term, is_running=True, is_repeated=job is not None)
        return [_start(order)]

    def on_event(self, event: TransferEvent) -> list[Report]:
        if isinstance(event, FileCopyProgress):
            progress = TransferProgress(
                *NO_HEADER,
                vm=event.vm,
                transfer=event.transfer,
                copied_bytes=event.copied_bytes,
                total_bytes=event.total_bytes,
            )
            return [progress]
        if isinstance(event, FilesCopied):
            copied = TransferEnded(
                *NO_HEADER,
                vm=event.vm,
                transfer=event.transfer,
                reason=event.reason,
                tree=event.tree,
                target_was_free=event.target_was_free,
                export_id=event.export_id,
            )
            return self._end((event.vm, event.transfer), copied)
        if event.effect is Effect.UNKNOWN:  # the next repeat of the order runs the job again
            return self._end((JOB, event.job), None)
        job = self._jobs.get((JOB, event.job))
        effect: Effect = event.effect
        if job is not None and job.is_repeated and event.reason and effect is Effect.NONE:
            effect = Effect.UNKNOWN  # the interrupted run may have reached its commit
        result = DiskJobEnded(
            *NO_HEADER,
            job=event.job,
            reason=event.reason,
            error=event.error,
            facts=event.facts,
            effect=effect,
        )
        return self._end((JOB, event.job), result)

    def _end(self, key: Key, report: Report | None) -> list[Report]:
        job = self._jobs.pop(key, None)
        if job is None:
            return []  # an earlier incarnation began it
        self._jobs[key] = _Job(job.term, result=report)
        ended = [key for key, job in self._jobs.items() if not job.is_running]
        if len(ended) > ENDED_MAX:
            del self._jobs[ended[0]]
        return [] if report is None else [report]


def _start(order: RunDiskJob | TransferFiles) -> TransferAction:
    if isinstance(order, RunDiskJob):
        return RunSteps(order.job, order.steps)
    return CopyFiles(
        vm=order.vm,
        transfer=order.transfer,
        epoch=order.epoch,
        spec=order.spec,
        folder=order.folder,
        is_import=order.is_import,
        target=order.target,
        settings=order.settings,
        tree=order.tree,
    )


def _not_run(order: RunDiskJob | TransferFiles, reason: str) -> Report:
    """Return the report on a job that is not started now, but may have run before."""
    if isinstance(order, RunDiskJob):
        return DiskJobEnded(*NO_HEADER, job=order.job, reason=reason, effect=Effect.UNKNOWN)
    return TransferEnded(*NO_HEADER, vm=order.vm, transfer=order.transfer, reason=reason)
