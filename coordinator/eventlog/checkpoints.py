"""The events of checkpoints."""

from coordinator.eventlog.entries import LogEntry
from coordinator.store.checkpoint_rows import EndedJob
from protocol.checkpoints.jobs import Job, JobKind
from protocol.event_ids import EventId
from protocol.names import VmName
from protocol.units import plural

_DONE = {
    JobKind.CREATE: "taken",
    JobKind.APPLY: "applied",
    JobKind.RENAME: "given that name",
    JobKind.DELETE: "deleted",
    JobKind.EXPORT: "exported",
}


def job_ended(vm: VmName, job: Job, ended: EndedJob) -> LogEntry:
    subject = plural(len(job.ids), "checkpoint")
    verb = "was" if len(job.ids) == 1 else "were"
    if len(job.ids) <= 1 and job.checkpoint is not None:
        verb = "was"
        subject = f"Checkpoint {job.checkpoint.name!r}"
    if ended.reason:
        outcome = "was only partly" if ended.changes else "could not be"
        text = f"{subject} of VM {vm} {outcome} {_DONE[job.kind]}: {ended.explanation.rstrip('.')}."
        return LogEntry(EventId.CHECKPOINT_JOB_FAILED, "error", text, vm=vm)
    text = f"{subject} of VM {vm} {verb} {_DONE[job.kind]}."
    return LogEntry(EventId.CHECKPOINT_JOB_COMPLETED, "info", text, vm=vm)


def disks_reverted(vm: VmName, job: Job, taken_at: float) -> LogEntry:
    text = f"The disks of VM {vm} were reverted to checkpoint {job.subject.name!r}."
    return LogEntry(EventId.DISKS_REVERTED, "info", text, vm=vm, since=taken_at)


def merged(vm: VmName) -> LogEntry:
    return LogEntry(EventId.MERGE_COMPLETED, "info", f"The disks of VM {vm} were merged.", vm=vm)


def merge_failed(vm: VmName, reason: str) -> LogEntry:
    text = f"The disks of VM {vm} could not be merged, which is tried again: {reason.rstrip('.')}."
    return LogEntry(EventId.MERGE_FAILED, "error", text, vm=vm)
