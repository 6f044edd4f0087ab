"""Opens, reassigns and ends jobs on virtual disks.

A job's row locks its files. The job is bound to one incarnation, and passes to another only when
that one has left the view and is fenced, so it never runs twice at once. The rows of its disks
change in the transaction that ends it. A query changes no disk, and is not stored.
"""

from dataclasses import dataclass, replace
from typing import Any, TypeVar

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.preconditions import check_vm_idle
from coordinator.requests import Declined, Request, Response
from coordinator.storage.disks import queries
from coordinator.storage.vm import delete_cleanup, disk_images, move_cleanup, requirements, usage
from coordinator.store.group_rows import group_key
from coordinator.store.indexes import path_key
from coordinator.store.rows import VIEW, HotPlug, VmRow, vm_key
from coordinator.store.vhd_rows import DetachedVhdRow, DiskJobRow, VhdChange
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.checkpoints.files import is_checkpoint_file, rescue_remedy
from protocol.error_codes import ErrorCode
from protocol.messages import DiskJobEnded
from protocol.messages.disk_jobs import Effect, VhdAction, VhdStep
from protocol.names import DiskFile, Fill, Incarnation, VmDisk, VmName, VmSpec, Workload

Body = TypeVar("Body")

NEED_FILE = (VhdAction.RESIZE, VhdAction.COMPACT, VhdAction.MERGE, VhdAction.SET_PARENT)
"""The actions that change the existing file of a step's `disk`."""

BRING_FILE = (VhdAction.CREATE, VhdAction.COPY_FILE, VhdAction.MOVE_FILE)
"""The actions that put another file at the path of a step's `disk`."""


class JobPlan(Operation[Body]):
    """An operation that is answered with `result` when the job that it began, if any, has ended."""

    def result(self, state: CoreState) -> dict[str, Any]:
        raise NotImplementedError


class QueryPlan(Operation[Body]):
    """An operation that changes no row, and is answered when a node has run `step`."""

    def step(self, state: CoreState) -> VhdStep | Declined:
        raise NotImplementedError

    def result(self, state: CoreState, report: DiskJobEnded) -> Response:
        raise NotImplementedError

    def prepare(self, core_state: CoreState) -> WriteSet:
        return WriteSet()  # confirms leadership


def choose_agent(
    state: CoreState, steps: tuple[VhdStep, ...], new_vm: VmRow | None = None
) -> Agent | Declined:
    """Choose a node that can reach all the files now, preferably the owner of their volume.

    The disk of `new_vm` is filled by the VM's own node, since no other has to have its image.
    """
    files = tuple(replace(disk, file=DiskFile.NEW) for step in steps for disk in step.files)
    spec = VmSpec(0, Workload("idle"), Fill.ZERO, 0, files)
    if reason := requirements.volume_blocker(state, spec, aside=""):
        return Declined(ErrorCode.VOLUME_OFFLINE, f"The virtual disk is out of reach: {reason}.")
    rows = [row for row in requirements.rows_for(state, spec) if row is not None]
    owners = [row.owner for row in rows if row.owner is not None]
    others = sorted(state.cache.nodes) if all(map(queries.is_csv, rows)) else []
    for node in (new_vm.owner,) if new_vm else (*owners, *others):
        agent = state.agents.by_node(node)
        if agent is None or not state.in_committed_view(node, agent.incarnation):
            continue
        if requirements.has_access(state, node, spec):
            return agent
    message = (
        f"No connected node can work on the virtual disks of {', '.join(spec.volumes)}: wait "
        "until one reaches them."
    )
    return Declined(
        ErrorCode.VOLUME_NOT_REACHED, message, waits_for=requirements.handover_for(state, spec)
    )


def begin(
    state: CoreState, verb: str, steps: list[VhdStep], changes: list[VhdChange]
) -> WriteSet | Declined:
    """Return the writes that open a job, which concerns the disk of its last step.

    `verb` is like "resized". A file that the steps need, and that a VM's first start would have
    created, is created first. The caller checks that no VM runs with the files.
    """
    made = {step.disk for step in steps if step.action not in NEED_FILE}
    uncreated = [
        vhd.disk
        for disk in dict.fromkeys(disk for step in steps for disk in step.files)
        if disk not in made
        and (vhd := usage.vhd_at(state, disk.volume, disk.path))
        and vhd.disk.file is DiskFile.NEW
    ]
    uncreated = list(dict.fromkeys(uncreated))
    all_steps = (*(disk_images.creation_step(state, disk) for disk in uncreated), *steps)
    for step in all_steps:
        written = step.written
        for disk in step.files:
            if refusal := usage.check_unlocked(state, disk, is_changed=disk in written):
                return refusal
    agent = choose_agent(state, all_steps)
    if isinstance(agent, Declined):
        return agent
    all_changes = (*(VhdChange(disk, disk) for disk in uncreated), *changes)
    number = requirements.next_transfer_number(state)
    job = DiskJobRow(number, verb, all_steps, all_changes, agent.node, agent.incarnation)
    log_entry = entries.vhd_job_started(subject_of(state, job), verb, agent.node)
    return WriteSet((VIEW,), ((job.key, job.data()),), log_entries=(log_entry,))


def with_fill(state: CoreState, vm: VmRow, creation: WriteSet) -> WriteSet:
    """Add the job that fills a new VM's disk from its image, if the VM's node can run it now."""
    step = disk_images.pending_step(vm.spec)
    if step is None:
        return creation
    agent = choose_agent(state, (step,), new_vm=vm)
    if isinstance(agent, Declined):
        return creation
    job = DiskJobRow(
        number=requirements.next_transfer_number(state),
        verb=disk_images.FILLED,
        steps=(step,),
        changes=(VhdChange(step.disk, step.disk),),
        node=agent.node,
        incarnation=agent.incarnation,
    )
    log_entry = entries.vhd_job_started(subject_of(state, job), job.verb, job.node)
    return replace(
        creation,
        puts=(*creation.puts, (job.key, job.data())),
        log_entries=(*creation.log_entries, log_entry),
    )


@dataclass(frozen=True, slots=True)
class FillDisk(Request):
    vm: VmName


class FillDiskPlan(JobPlan[FillDisk]):
    """Fill a disk that is about to be detached, because only its VM knows of the image."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None or not vm.is_off or (step := disk_images.pending_step(vm.spec)) is None:
            return WriteSet()
        changes = [VhdChange(step.disk, step.disk)]
        return check_vm_idle(core_state, vm) or begin(core_state, "created", [step], changes)

    def result(self, state: CoreState) -> dict[str, Any]:
        return {"vm": self.body.vm}


def begin_online_resize(state: CoreState, vm: VmRow, old: VmDisk, new: VmDisk) -> WriteSet:
    """Like `begin`, for a disk of a running VM. Its owner runs the job, on the open file.

    If the owner is lost, the VM waits for another node to finish the job, as for any other job.
    """
    assert vm.owner_incarnation is not None, vm.name
    job = DiskJobRow(
        number=requirements.next_transfer_number(state),
        verb="resized",
        steps=(VhdStep(VhdAction.RESIZE, new),),
        changes=(VhdChange(old, new),),
        node=vm.owner,
        incarnation=vm.owner_incarnation,
    )
    marked = replace(vm, hot_plug=HotPlug(job=job.number))
    return WriteSet(
        read_set=(VIEW,),
        puts=((job.key, job.data()), (vm_key(vm.name), marked.data())),
        log_entries=(entries.vhd_job_started(subject_of(state, job), job.verb, job.node),),
    )


def _released_vms(state: CoreState, job: DiskJobRow) -> dict[VmName, VmRow]:
    """Return the row of the running VM that has waited for the job, if any, without its mark."""
    users = state.cache.vm_index.live_by_volume[job.steps[-1].disk.volume]
    mark = HotPlug(job=job.number)
    return {vm.name: replace(vm, hot_plug=None) for vm in users if vm.hot_plug == mark}


def subject_of(state: CoreState, job: DiskJobRow) -> str:
    disk = job.steps[-1].disk
    return usage.full_path(state, queries.volume_row(state, disk.volume), disk.path) or disk.path


@dataclass(frozen=True, slots=True)
class ReassignJob(InternalPlan):
    """Give the job of a node that has left the view to another, once the old one is fenced."""

    number: int

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        job = core_state.cache.disk_jobs.get(self.number)
        if job is None or job.is_cancelled:
            return None
        if core_state.in_committed_view(job.node, job.incarnation):
            return None
        agent = choose_agent(core_state, job.steps)
        if isinstance(agent, Declined):
            return None
        job = replace(job, node=agent.node, incarnation=agent.incarnation, is_repeated=True)
        log_entry = entries.vhd_job_started(subject_of(core_state, job), job.verb, job.node)
        return WriteSet((VIEW,), ((job.key, job.data()),), log_entries=(log_entry,))


@dataclass(frozen=True, slots=True)
class EndJob(InternalPlan):
    """Unlock a job's files, and apply its changes unless `reason` says why it failed."""

    number: int
    incarnation: Incarnation
    reason: str
    effect: Effect = Effect.NONE

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        job = core_state.cache.disk_jobs.get(self.number)
        if job is None or job.incarnation != self.incarnation:
            return None
        if self.reason:
            return _failure_writes(core_state, job, self.reason, self.effect)
        rows = _changed_rows(core_state, job)
        return WriteSet(
            puts=tuple((key, data) for key, data in rows.items() if data is not None),
            deletes=(job.key, *(key for key, data in rows.items() if data is None)),
            log_entries=(_completion_entry(core_state, job),),
        )


def _completion_entry(state: CoreState, job: DiskJobRow) -> LogEntry:
    subject = subject_of(state, job)
    step = job.steps[-1]
    if step.source and step.action in (VhdAction.COPY_FILE, VhdAction.MOVE_FILE):
        return entries.vhd_copied(subject, job.verb, step.source, step.disk)
    return entries.vhd_changed(subject, job.verb)


def _failure_writes(state: CoreState, job: DiskJobRow, reason: str, effect: Effect) -> WriteSet:
    """Close a failed job. If it changed a file, the rows are then corrected from the listings."""
    subject = subject_of(state, job)
    if any(step.source and is_checkpoint_file(step.source.path) for step in job.steps):
        reason = f"{reason.rstrip('.')}. {rescue_remedy()}"
    if effect is Effect.NONE:
        log_entry = entries.vhd_job_failed(subject, job.verb, reason)
    else:
        log_entry = entries.vhd_job_unfinished(subject, job.verb, reason, effect is Effect.PARTIAL)
    # A node that ends a job removes its temporary files, but an interrupted one could not.
    removals = dict(
        move_cleanup.file_put(row.id, path)
        for step in (job.steps if effect is Effect.UNKNOWN else ())
        if (path := step.temporary_path(job.number))
        and (row := queries.volume_row(state, step.disk.volume))
    )
    if new_vm := disk_images.new_vm_of(state, job):
        undone = _undo_creation(state, new_vm, reason)
        return replace(
            undone, puts=(*removals.items(), *undone.puts), deletes=(job.key, *undone.deletes)
        )
    vms = _released_vms(state, job)
    if effect is not Effect.NONE:
        vms |= _with_new_serials(state, job)
    puts = [(vm_key(vm.name), vm.data()) for vm in vms.values()]
    return WriteSet(puts=(*removals.items(), *puts), deletes=(job.key,), log_entries=(log_entry,))


def _undo_creation(state: CoreState, vm: VmRow, reason: str) -> WriteSet:
    """Delete a VM whose disk could not be filled. No node has been told to start it."""
    group_keys = [group_key(vm.name)] if vm.name in state.cache.groups else []
    make_entry = entries.group_deleted if vm.clustered else entries.vm_deleted
    return WriteSet(
        puts=tuple(delete_cleanup.removal_puts(state, vm)),
        deletes=(vm_key(vm.name), *group_keys),
        log_entries=(entries.disk_not_filled(vm.name, reason), make_entry(vm.name, vm.owner)),
    )


def _with_new_serials(state: CoreState, job: DiskJobRow) -> dict[VmName, VmRow]:
    """Return the row of the VM, if any, at whose disk's path the job puts another file.

    The new serial tells the node to accept that file's identity, as after an attachment.
    """
    step = job.steps[-1]
    holder = usage.vhd_at(state, step.disk.volume, step.disk.path)
    if step.action not in BRING_FILE or holder is None or holder.vm is None:
        return {}
    vm = state.cache.vms[holder.vm]
    serial = state.cache.counter.events + 1
    disks = tuple(
        replace(disk, serial=serial) if _is_same(disk, step.disk) else disk
        for disk in vm.spec.disks
    )
    return {vm.name: replace(vm, spec=replace(vm.spec, disks=disks))}


def _changed_rows(state: CoreState, job: DiskJobRow) -> dict[str, dict[str, Any] | None]:
    """Return the new content of each row that the job's changes affect; None to delete it."""
    rows: dict[str, dict[str, Any] | None] = {}
    vms = _released_vms(state, job) | _with_new_serials(state, job)
    for change in job.changes:
        old, new = change.old, change.new
        is_gone = new is not None and new.file is DiskFile.MISSING
        new = new if new is None or is_gone else replace(new, file=DiskFile.CREATED)
        holder = old and usage.vhd_at(state, old.volume, old.path)
        if old and holder and holder.vm and new:
            vm = vms.get(holder.vm) or state.cache.vms[holder.vm]
            disks = tuple(_in_place_of(d, new) if _is_same(d, old) else d for d in vm.spec.disks)
            vms[vm.name] = replace(vm, spec=replace(vm.spec, disks=disks))
        if old and (row := queries.volume_row(state, old.volume)):
            rows[DetachedVhdRow.of(row.id, old).key] = None
            if new is None or not _is_same(old, new):
                rows.update([move_cleanup.file_put(row.id, old.path)])
        if new and (row := queries.volume_row(state, new.volume)):
            detached = DetachedVhdRow.of(row.id, new)
            rows[detached.key] = None if is_gone or (holder and holder.vm) else detached.data()
    rows |= {vm_key(vm.name): vm.data() for vm in vms.values()}
    return {key: data for key, data in rows.items() if data or state.cache.revision(key)}


def _is_same(disk: VmDisk, other: VmDisk) -> bool:
    return path_key(disk.volume, disk.path) == path_key(other.volume, other.path)


def _in_place_of(disk: VmDisk, new: VmDisk) -> VmDisk:
    """Return a VM's disk with the file `new`. Its other settings, such as its slot, stay."""
    moved = replace(disk, volume=new.volume, path=new.path, size_bytes=new.size_bytes)
    return replace(moved, file=new.file, kind=new.kind, parents=new.parents)
