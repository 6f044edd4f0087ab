"""The plans that take, apply, rename, delete and export checkpoints. Each opens a job."""

from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any, TypeVar

from coordinator import preconditions
from coordinator.drives import firmware, slots
from coordinator.eventlog import checkpoints as entries
from coordinator.groups import machine_types, processors
from coordinator.requests import Declined, Request
from coordinator.storage.disks import queries
from coordinator.storage.vm import requirements, vhds
from coordinator.storage.volumes import reserve
from coordinator.store import ids
from coordinator.store.checkpoint_rows import EndedJob
from coordinator.store.rows import VmRow
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import VmControl, WriteSet
from coordinator.vms import vm_checks
from coordinator.vms.checkpoints import configuration, workers
from coordinator.vms.checkpoints.endings import with_tree
from coordinator.vms.checkpoints.resuming import check_can_resume
from coordinator.vms.program_changes import check_held_programs
from protocol.checkpoints.jobs import PREPARATION, Job, JobKind, describe_no_production
from protocol.checkpoints.tree import CHECKPOINTS_MAX, Checkpoint
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, SavedState, VmName
from protocol.naming import file_key, same_name
from protocol.remedies import Action
from protocol.suggestions import unknown_name_message
from protocol.vm_files import CHAIN_DEPTH_MAX
from protocol.workload import expected_memory_bytes


@dataclass(frozen=True, slots=True)
class ExportCheckpoint(Request):
    vm: VmName
    checkpoint: str
    folder: str


@dataclass(frozen=True, slots=True)
class DeleteCheckpoints(Request):
    """Delete a checkpoint, with `subtree` also its descendants, or all if none is named."""

    vm: VmName
    checkpoint: str | None = None
    subtree: bool = False


@dataclass(frozen=True, slots=True)
class RenameCheckpoint(Request):
    vm: VmName
    checkpoint: str
    name: str


@dataclass(frozen=True, slots=True)
class ApplyCheckpoint(Request):
    """`checkpoint` is a name or an id, as in the following requests."""

    vm: VmName
    checkpoint: str


@dataclass(frozen=True, slots=True)
class CreateCheckpoint(Request):
    """Without `memory`, the VM's checkpoint type decides whether it holds the guest's memory."""

    vm: VmName
    name: str = ""
    memory: bool | None = None


CheckpointRequest = (
    CreateCheckpoint | ApplyCheckpoint | RenameCheckpoint | DeleteCheckpoints | ExportCheckpoint
)
Body = TypeVar("Body", bound=CheckpointRequest)


def checkpoint_guid(state: CoreState, vm: VmRow, id: int) -> str:
    return ids.guid(state.cache, "checkpoint", f"{vm.folder}/{id}")


def find_checkpoint(state: CoreState, vm: VmRow, text: str) -> Checkpoint | Declined:
    """Return the checkpoint with this id or name. As on Windows, names need not be unique."""
    checkpoints = vm.checkpoints.tree.checkpoints
    matches = [
        checkpoint
        for checkpoint in checkpoints
        if checkpoint_guid(state, vm, checkpoint.id) == text.lower()
    ]
    matches = matches or [
        checkpoint for checkpoint in checkpoints if same_name(checkpoint.name, text)
    ]
    if len(matches) > 1:
        message = f"VM {vm.name} has {len(matches)} checkpoints named {text!r}: give the id of one."
        return Declined(ErrorCode.AMBIGUOUS_CHECKPOINT, message)
    if not matches:
        names, hint = [checkpoint.name for checkpoint in checkpoints], f"name one of VM {vm.name}"
        message = unknown_name_message("checkpoint", text, names, hint)
        return Declined(ErrorCode.UNKNOWN_CHECKPOINT, message)
    return matches[0]


def _check_ready(state: CoreState, vm: VmRow) -> Declined | None:
    held = vm.checkpoints
    if held.is_stale and held.failure:
        message = f"The checkpoints of VM {vm.name} cannot be read: {held.failure}"
        return Declined(ErrorCode.VM_BUSY, message)
    if held.is_stale:
        message = f"The checkpoints of VM {vm.name} are being read from its files: try again."
        waits_for = f"the reading of the checkpoints of {vm.name}"
        return Declined(ErrorCode.VM_BUSY, message, waits_for=waits_for)
    if held.job is not None and held.job.kind is JobKind.MERGE:  # it gives way to a request
        vm = replace(vm, checkpoints=replace(held, job=None))
    return (
        preconditions.check_vm_idle(state, vm)
        or preconditions.check_no_storage_move(vm)
        or preconditions.check_no_migration(state, vm)
        or requirements.check_disks_writable(state, vm)
    )


def _check_depth(vm: VmRow, job: Job) -> Declined | None:
    """Deleted checkpoints keep their layers until they are merged, and those layers count too."""
    tree = job.change(vm.checkpoints.tree, vm.epoch)
    for disk in vm.spec.disks:
        if len(tree.chain(disk.path)) + len(disk.chain) > CHAIN_DEPTH_MAX:
            message = (
                f"Disk {disk.path} of VM {vm.name} would be a chain of more than "
                f"{CHAIN_DEPTH_MAX} files: delete checkpoints, and let their disks merge."
            )
            return Declined(ErrorCode.CHAIN_TOO_DEEP, message, is_lab_limit=True)
    return None


def _with_clock_step(vm: VmRow, new_id: int, step_s: float) -> VmRow:
    """Note the wall clock's steps until a new checkpoint, and forget those of deleted ones."""
    known = {checkpoint.id for checkpoint in vm.checkpoints.tree.checkpoints}
    kept = (pair for pair in vm.checkpoint_clock_steps if pair[0] in known)
    return replace(vm, checkpoint_clock_steps=(*kept, (new_id, step_s)))


class _CheckpointPlan(Operation[Body]):
    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        blank = Job(
            workers.next_number(core_state, vm), JobKind.MERGE, vm.checkpoints.tree.revision
        )
        job = _check_ready(core_state, vm) or self.job(core_state, vm, blank)
        if isinstance(job, Declined):
            return job
        if not vm.spec.home and job.kind in (JobKind.RENAME, JobKind.DELETE):
            return self._change_row(core_state, vm, job)
        vm = replace(vm, checkpoints=replace(vm.checkpoints, is_cancelled=False))
        if job.kind is JobKind.CREATE and core_state.clock_step_s:
            vm = _with_clock_step(vm, job.number, core_state.clock_step_s)
        row = self.open(core_state, vm, job)
        return row if isinstance(row, Declined) else workers.write(core_state, row)

    def job(self, state: CoreState, vm: VmRow, blank: Job) -> Job | Declined:
        """Return `blank` with what the request wants."""
        raise NotImplementedError

    def open(self, state: CoreState, vm: VmRow, job: Job) -> VmRow | Declined:
        return workers.with_job(state, vm, job)

    def _change_row(self, state: CoreState, vm: VmRow, job: Job) -> WriteSet:
        """Commit at once, as no file has the tree. The reconciler has the memory removed."""
        last = EndedJob(job.number, job.kind, job.subject_id)
        row = replace(vm, checkpoints=replace(vm.checkpoints, last=last))
        write_set = workers.write(state, with_tree(row, job.change(vm.checkpoints.tree, vm.epoch)))
        return replace(write_set, log_entries=(entries.job_ended(vm.name, job, last),))

    def answer(self, state: CoreState) -> dict[str, Any]:
        held = state.cache.vms[self.body.vm].checkpoints
        job = held.job or held.last
        assert job is not None, self.body.vm
        return {"vm": self.body.vm, "job": job.number}

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.body.vm)


class CreateCheckpointPlan(_CheckpointPlan[CreateCheckpoint]):
    """Checkpoint-VM. A VM that is saved keeps its memory in any type of checkpoint."""

    def job(self, state: CoreState, vm: VmRow, blank: Job) -> Job | Declined:
        if refusal := self._check(vm) or check_held_programs(vm):
            return refusal
        memory = self.body.memory
        checkpoint_type = vm.settings.checkpoint_type
        is_production = vm.live and memory is None and checkpoint_type != "Standard"
        if is_production and (obstacle := _production_obstacle(vm)):
            if checkpoint_type == "ProductionOnly":
                reason = describe_no_production(obstacle)
                message = f"A checkpoint of VM {vm.name} cannot be taken: {reason}."
                return Declined(ErrorCode.NO_PRODUCTION_CHECKPOINT, message)
            is_production = False
        saved = vm.spec.saved
        new_memory = SavedState(vm.epoch, NodeName("") if vm.spec.home else vm.owner)
        if vm.live and memory is not False and not is_production:
            if refusal := _check_room_for_memory(state, vm):
                return refusal
            saved = new_memory
        now = datetime.fromtimestamp(state.wall, UTC)
        date = f"{now.month}/{now.day}/{now.year} - {now.hour % 12 or 12}:{now:%M:%S %p}"
        name = self.body.name or f"{vm.name[:64]} - ({date})"
        spec = configuration.held_spec(vm.spec, None if memory is False else saved)
        new = Checkpoint(blank.number, name, state.wall, spec, configuration.held_settings(vm))
        job = replace(blank, kind=JobKind.CREATE, checkpoint=new)
        if is_production and vm.spec.guest is not None:  # a synthetic guest caches no writes
            fallback = new_memory if checkpoint_type == "Production" else None
            job = replace(job, freezes=True, fallback=fallback)
        return _check_depth(vm, job) or job

    def _check(self, vm: VmRow) -> Declined | None:
        if vm.settings.checkpoint_type == "Disabled":
            message = f"Checkpoints are disabled for VM {vm.name}: change its checkpoint type."
            enable = preconditions.vm_remedy(vm, Action.ENABLE_CHECKPOINTS)
            return Declined(ErrorCode.CHECKPOINTS_DISABLED, message, remedies=(enable,))
        if len(vm.checkpoints.tree.checkpoints) >= CHECKPOINTS_MAX:
            message = f"VM {vm.name} has {CHECKPOINTS_MAX} checkpoints, the limit: delete one."
            return Declined(ErrorCode.TOO_MANY_CHECKPOINTS, message)
        if len({file_key(disk.path) for disk in vm.spec.disks}) < len(vm.spec.disks):
            message = f"Two disks of VM {vm.name} have one path on different volumes: detach one."
            return Declined(ErrorCode.FILE_EXISTS, message, is_lab_limit=True)
        if self.body.memory and not vm.live and vm.spec.saved is None:
            message = f"VM {vm.name} is off, so it has no memory: start it, or leave memory out."
            return preconditions.not_running(vm, message)
        return None


def _production_obstacle(vm: VmRow) -> str:
    """Say why the running guest cannot be asked to flush its disks. Its node may find more."""
    if not vm.settings.backup_service:
        return "the VM's backup integration service is off"
    if vm.paused:
        return "the VM is paused"
    if vm.spec.guest is not None and not vm.spec.guest.has_services:
        return "only the built-in Linux has the backup integration service"
    return ""


def _check_room_for_memory(state: CoreState, vm: VmRow) -> Declined | None:
    """Refuse before the guest is paused for a checkpoint that would fail."""
    row = queries.volume_row(state, vm.spec.home)
    if row is None or not reserve.is_kept(state):
        return None
    sizes = [expected_memory_bytes(vm.spec)]
    return vhds.check_space(state, row, sizes, f"the checkpoint of VM {vm.name}")


def _with_subject(
    state: CoreState, vm: VmRow, blank: Job, kind: JobKind, text: str
) -> Job | Declined:
    checkpoint = find_checkpoint(state, vm, text)
    return (
        checkpoint
        if isinstance(checkpoint, Declined)
        else replace(blank, kind=kind, checkpoint=checkpoint)
    )


def _check_configuration(state: CoreState, vm: VmRow, checkpoint: Checkpoint) -> Declined | None:
    try:
        settings = configuration.applied_settings(vm, checkpoint)
    except ValueError as error:
        message = f"Checkpoint {checkpoint.name!r} of VM {vm.name} cannot be used: {error}."
        return Declined(ErrorCode.BAD_CHECKPOINT, message)
    spec = configuration.applied_spec(vm.spec, checkpoint)
    if len(spec.disks) < len(checkpoint.spec.disks):
        message = f"VM {vm.name} lacks a disk of checkpoint {checkpoint.name!r}: attach it."
        return Declined(ErrorCode.DISK_MISSING, message, is_lab_limit=True)
    refusal = vm_checks.check_spec(state, spec, stays_off=vm.is_off) or slots.check(spec, settings)
    return refusal or firmware.check(spec, settings)


class ApplyCheckpointPlan(_CheckpointPlan[ApplyCheckpoint]):
    """Restore-VMSnapshot. A running VM resumes if the checkpoint has memory.

    It is turned off only once its node has built the new files.
    """

    def job(self, state: CoreState, vm: VmRow, blank: Job) -> Job | Declined:
        job = _with_subject(state, vm, blank, JobKind.APPLY, self.body.checkpoint)
        if isinstance(job, Declined):
            return job
        for disk in configuration.later_disks(vm.spec, job.subject):
            if vm.checkpoints.tree.has_layers(disk.path):
                message = (
                    f"Applying {job.subject.name!r} would detach disk {disk.path} from VM "
                    f"{vm.name}, but later checkpoints depend on it: delete those first."
                )
                return Declined(ErrorCode.DISK_HAS_CHECKPOINTS, message, is_lab_limit=True)
        if refusal := processors.check_revert(state, vm, job.subject):
            return refusal
        if refusal := machine_types.check_revert(state, vm, job.subject):
            return refusal
        return _check_configuration(state, vm, job.subject) or _check_depth(vm, job) or job

    def open(self, state: CoreState, vm: VmRow, job: Job) -> VmRow | Declined:
        if not vm.live:
            return workers.with_job(state, vm, job)
        owner = workers.choose_agent(state, vm, job, is_live=True)
        if isinstance(owner, Declined):
            return owner
        committer = workers.choose_agent(state, vm, job, is_live=False)
        if isinstance(committer, Declined):
            return committer
        if refusal := check_can_resume(state, vm, job.subject, committer.node):
            return refusal
        if vm.spec.home or committer is owner:
            return workers.with_job(state, vm, job, PREPARATION)
        return workers.turned_off_for(vm, job)


class RenameCheckpointPlan(_CheckpointPlan[RenameCheckpoint]):
    def job(self, state: CoreState, vm: VmRow, blank: Job) -> Job | Declined:
        job = _with_subject(state, vm, blank, JobKind.RENAME, self.body.checkpoint)
        if isinstance(job, Declined):
            return job
        return replace(job, checkpoint=replace(job.subject, name=self.body.name))


class DeleteCheckpointsPlan(_CheckpointPlan[DeleteCheckpoints]):
    """Remove-VMSnapshot. Without a checkpoint, it deletes all and merges what is left."""

    def job(self, state: CoreState, vm: VmRow, blank: Job) -> Job | Declined:
        tree = vm.checkpoints.tree
        if self.body.checkpoint is None:
            only = tree.checkpoints[0] if len(tree.checkpoints) == 1 else None
            return replace(blank, kind=JobKind.DELETE, checkpoint=only, ids=tree.subtree(0)[1:])
        job = _with_subject(state, vm, blank, JobKind.DELETE, self.body.checkpoint)
        if isinstance(job, Declined):
            return job
        id = job.subject.id
        return replace(job, ids=tree.subtree(id) if self.body.subtree else (id,))


class ExportCheckpointPlan(_CheckpointPlan[ExportCheckpoint]):
    """Export-VMSnapshot: export the VM as it was. It may run, because those files are frozen."""

    def job(self, state: CoreState, vm: VmRow, blank: Job) -> Job | Declined:
        job = _with_subject(state, vm, blank, JobKind.EXPORT, self.body.checkpoint)
        if isinstance(job, Declined):
            return job
        if refusal := _check_configuration(state, vm, job.subject):
            return refusal
        saved = job.subject.spec.saved
        if vm.live and not vm.spec.home and saved is not None and saved.node != vm.owner:
            message = (
                f"The memory of {job.subject.name!r} is on node {saved.node}: move VM {vm.name} "
                "there, or stop it."
            )
            return Declined(ErrorCode.LOCAL_STORAGE, message, is_lab_limit=True)
        spec = replace(configuration.applied_spec(vm.spec, job.subject), saved=saved)
        return replace(job, checkpoint=replace(job.subject, spec=spec), folder=self.body.folder)
