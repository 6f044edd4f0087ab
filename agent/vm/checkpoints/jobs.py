"""Runs one checkpoint job at a time for each VM, and pauses a guest whose checkpoint is taken.

Orders are idempotent: a repeat replays the result. One that cannot run yet is ignored, because the
coordinator repeats it or gives the job to another node.
"""

from dataclasses import replace

from agent.actions import Log, SetHolds
from agent.events import GuestIoDrained, GuestPaused, PauseFailed
from agent.storage.reports import NO_HEADER, Report
from agent.vm.checkpoints.events import (
    CancelChange,
    ChangeCheckpoints,
    CheckpointGivenUp,
    CheckpointsChanged,
    FreezeEnded,
    FreezeFileSystems,
    RemoveCheckpointMemory,
    StopMerging,
    ThawFileSystems,
)
from agent.vm.holds import with_hold, without_hold
from agent.vm.registry import Outcome, Phase, VmRecord, VmRegistry
from agent.vm.save_events import SavePhase
from protocol.checkpoints.jobs import FIRST_ATTEMPT, JobKind, describe_no_production
from protocol.messages.checkpoints import CheckpointJobEnded, DropCheckpoints, RunCheckpointJob
from protocol.names import Hold, VmName

ENDED_MAX = 64
"""Number of VMs whose last result is remembered."""


def _key(order: RunCheckpointJob) -> tuple[int, int]:
    return order.job.number, order.attempt


def _pauses(order: RunCheckpointJob) -> bool:
    return order.is_live and order.job.kind is JobKind.CREATE and order.attempt == FIRST_ATTEMPT


class CheckpointJobs:
    """The checkpoint jobs of this incarnation."""

    def __init__(self, vms: VmRegistry) -> None:
        self._vms = vms
        self._freezing: dict[VmName, RunCheckpointJob] = {}
        self._pausing: dict[VmName, RunCheckpointJob] = {}
        self._running: dict[VmName, RunCheckpointJob] = {}
        self._next: dict[VmName, RunCheckpointJob] = {}
        """Orders that replace a merge, and wait until it has stopped."""

        self._ended: dict[VmName, tuple[tuple[int, int], Report]] = {}

    def on_drop(self, order: DropCheckpoints) -> Outcome:
        return [RemoveCheckpointMemory(order.folder, order.ids)]

    def on_order(self, order: RunCheckpointJob, is_migrating: bool) -> Outcome:
        ended, running = self._ended.get(order.vm), self._running.get(order.vm)
        if ended is not None and ended[0] == _key(order):
            return [ended[1]]
        for waiting in (self._freezing, self._pausing):
            if order.vm in waiting and _key(waiting[order.vm]) == _key(order):
                waiting[order.vm] = replace(waiting[order.vm], is_cancelled=order.is_cancelled)
        if running is None:
            return [] if is_migrating else self._begin(order)
        if _key(running) != _key(order):
            self._next[order.vm] = order
            return [StopMerging(order.vm)]
        actions: Outcome = [CancelChange(order.vm)] if order.is_cancelled else []
        return actions if order.merges else [*actions, StopMerging(order.vm)]

    def _record(self, order: RunCheckpointJob) -> VmRecord | None:
        """Return the VM's record if it runs here as the order expects."""
        record = self._vms.vms.get(order.vm)
        is_here = record is not None and record.phase is Phase.HERE and record.epoch == order.epoch
        return record if is_here and order.is_live else None

    def _begin(self, order: RunCheckpointJob) -> Outcome:
        if not order.is_live:
            return [] if order.vm in self._vms.vms else self._run(order)
        record = self._record(order)
        if record is None or record.saving or record.move or record.spec.saved:
            return []
        if order.vm in self._freezing:  # an earlier guest of this name, whose answer is still due
            return []
        record.saving = SavePhase.CHECKPOINT
        if not _pauses(order):
            return self._run(order)
        if not order.job.freezes or Hold.FAULT in record.holds:
            return self._pause(order, record)
        self._freezing[order.vm] = order
        return [FreezeFileSystems(order.vm)]

    def on_freeze_ended(self, event: FreezeEnded) -> Outcome:
        """Go on with a production checkpoint. If the guest cannot give one, do as Hyper-V does."""
        order = self._freezing.pop(event.vm)
        record = self._record(order)
        if record is None:
            return []
        if not event.problem:
            return self._pause(order, record)
        if order.job.fallback is None:
            return self._fail(order, describe_no_production(event.problem))
        log = Log("warning", f"Taking a standard checkpoint, because {event.problem}.", order.vm)
        standard = replace(order, job=order.job.as_standard())
        return [log, ThawFileSystems(order.vm), *self._pause(standard, record)]

    def _pause(self, order: RunCheckpointJob, record: VmRecord) -> Outcome:
        if Hold.FAULT in record.holds:
            return self._fail(order, record.fault_reason)
        self._pausing[order.vm] = order
        record.holds = with_hold(record.holds, Hold.OPERATOR)
        return [SetHolds(record.vm, record.epoch, record.holds)]

    def _fail(self, order: RunCheckpointJob, reason: str) -> Outcome:
        """End a job that has not touched any file."""
        refusal = CheckpointsChanged(order.vm, order.tree, reason, is_unchanged=True)
        return [*self._release(order), *self._end(order, refusal)]

    def _run(self, order: RunCheckpointJob) -> Outcome:
        self._running[order.vm] = order
        return [ChangeCheckpoints(order)]

    def on_pause(self, event: GuestPaused | GuestIoDrained | PauseFailed) -> Outcome:
        """Take the checkpoint once the guest is paused and none of its I/O is in flight."""
        if isinstance(event, GuestPaused) and event.unanswered:
            return []
        order = self._pausing.pop(event.vm, None)
        if order is None or self._record(order) is None:
            return []
        if isinstance(event, PauseFailed):
            return self._fail(order, event.reason)
        return self._run(order)

    def on_given_up(self, event: CheckpointGivenUp) -> Outcome:
        """Resume the guest now, because the job's cleanup may wait for a volume."""
        return self._resume_guest(self._running[event.vm])

    def on_changed(self, event: CheckpointsChanged) -> Outcome:
        order = self._running.pop(event.vm)
        out = [*self._release(order), *self._end(order, event)]
        waiting = self._next.pop(event.vm, None)
        return out if waiting is None else [*out, *self._begin(waiting)]

    def _release(self, order: RunCheckpointJob) -> Outcome:
        if (record := self._record(order)) is not None:
            record.saving = None
        return self._resume_guest(order)

    def _resume_guest(self, order: RunCheckpointJob) -> Outcome:
        record = self._record(order)
        if record is None:
            return []
        thaw: Outcome = [ThawFileSystems(order.vm)] if order.job.freezes else []
        if not _pauses(order) or Hold.OPERATOR not in record.holds:
            return thaw
        record.holds = without_hold(record.holds, Hold.OPERATOR)
        return [*thaw, SetHolds(record.vm, record.epoch, record.holds)]

    def _end(self, order: RunCheckpointJob, event: CheckpointsChanged) -> Outcome:
        report = CheckpointJobEnded(
            *NO_HEADER,
            vm=order.vm,
            job=order.job.number,
            attempt=order.attempt,
            tree=event.tree,
            reason=event.reason,
            is_saved=event.is_saved,
            is_unchanged=event.is_unchanged,
        )
        self._ended[order.vm] = _key(order), report
        if len(self._ended) > ENDED_MAX:
            del self._ended[next(iter(self._ended))]
        return [report]
