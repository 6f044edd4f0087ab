"""Precondition checks shared by several kinds of request.

Each `check_*` function returns a refusal, or None if the request may proceed.
"""

from coordinator.requests import Declined
from coordinator.store.rows import AttemptRow, VmRow
from coordinator.txn.state import CoreState
from protocol.advice import advise
from protocol.checkpoints.jobs import JobKind
from protocol.error_codes import ErrorCode
from protocol.errors import Refused
from protocol.migration_options import MigrationOptions
from protocol.names import AttemptId, Decision, NodeName, VmDisk, VmName
from protocol.remedies import Action, Remedy
from protocol.suggestions import unknown_name_message
from protocol.windows.personalities import Feature

NO_CLUSTER = Declined(ErrorCode.NO_CLUSTER, "There is no cluster yet: form one first.")


def unknown_vm(state: CoreState, vm: VmName) -> Declined:
    return Declined(
        ErrorCode.UNKNOWN_VM,
        unknown_name_message("VM", vm, state.cache.vms, "specify an existing VM"),
    )


def unknown_node(state: CoreState, node: NodeName) -> Declined:
    message = unknown_name_message(
        "node", node, state.cache.nodes, "specify a node of this cluster"
    )
    return Declined(ErrorCode.UNKNOWN_NODE, message, unknown_name=node)


def require_feature(state: CoreState, feature: Feature, subject: str = "") -> Declined | None:
    """Decline if the cluster's personality lacks the feature, and name the first that has it."""
    problem = state.cache.personality.missing(feature, subject)
    return Declined(ErrorCode.PERSONALITY, f"{problem}.") if problem else None


def vm_remedy(vm: VmRow, *actions: Action) -> Remedy:
    return Remedy(actions, vm.name, vm.owner)


def missing_shutdown_service(vm: VmRow) -> str:
    """Return why the guest cannot be asked to shut down, or an empty string."""
    if not vm.settings.shutdown_service:
        return "its integration service Shutdown is disabled"
    if vm.spec.guest is not None and not vm.spec.guest.has_services:
        return "only the built-in Linux has integration services"
    return ""


def ways_to_turn_off(vm: VmRow) -> tuple[Remedy, ...]:
    """Return the remedies that leave the VM off, and without a saved state."""
    shutdown = [Action.SHUT_DOWN_VM]
    if vm.spec.saved is not None:
        shutdown.insert(0, Action.START_VM)
        last_resort = Action.TURN_OFF_VM if vm.live else Action.DISCARD_STATE
    else:
        last_resort = Action.TURN_OFF_VM
        if vm.paused:
            shutdown.insert(0, Action.RESUME_VM)
    if missing_shutdown_service(vm):
        return (vm_remedy(vm, last_resort),)
    return vm_remedy(vm, *shutdown), vm_remedy(vm, last_resort)


def not_off(vm: VmRow, advice: str) -> Declined:
    """Return the refusal of a change that needs the VM off, and not saved either."""
    if not vm.on:
        return Declined(ErrorCode.VM_ON, f"VM {vm.name} is stopping: wait until it is Offline.")
    message = f"VM {vm.name} is not off: {advice}."
    return Declined(ErrorCode.VM_ON, message, remedies=ways_to_turn_off(vm))


def not_running(vm: VmRow, message: str) -> Declined:
    return Declined(ErrorCode.VM_OFF, message, remedies=(vm_remedy(vm, Action.START_VM),))


def node_paused(node: NodeName, message: str) -> Declined:
    return Declined(ErrorCode.NODE_PAUSED, message, remedies=(Remedy((Action.RESUME_NODE,), node),))


def ending_attempt(state: CoreState, number: AttemptId) -> tuple[str, tuple[Remedy, ...]]:
    """Return the advice about a migration that is in the way. One that is decided must end."""
    row = state.cache.unclosed.get(number) or state.cache.queued.get(number)
    if row is None or (isinstance(row, AttemptRow) and row.decision is not Decision.OPEN):
        return "wait for it to finish", ()
    return "cancel it or wait for it to finish", (Remedy((Action.CANCEL_MIGRATION,), row.vm),)


def attempts_involving(state: CoreState, node: NodeName) -> list[AttemptRow]:
    """Return the unclosed migrations with `node` as source or target."""
    unclosed = state.cache.unclosed.values()
    return [attempt for attempt in unclosed if node in (attempt.source, attempt.target)]


def check_vm_idle(state: CoreState, vm: VmRow) -> Declined | None:
    """Decline to move, stop or delete a VM during a migration, export or import."""
    if refusal := check_no_transfer(vm):
        return refusal
    return None if vm.attempt is None else _in_migration(state, vm, vm.attempt)


def _in_migration(state: CoreState, vm: VmRow, number: AttemptId) -> Declined:
    advice, remedies = ending_attempt(state, number)
    message = f"VM {vm.name} is in migration attempt {number}: {advice}."
    return Declined(ErrorCode.VM_BUSY, message, remedies=remedies)


def check_no_transfer(vm: VmRow) -> Declined | None:
    """Decline to change a VM while it is off and its files are being copied."""
    if vm.checkpoints.keeps_off or (not vm.live and vm.checkpoints.job is not None):
        return check_no_checkpoint_job(vm)
    if vm.move is not None and vm.move.copier and vm.is_moving_storage:
        return check_no_storage_move(vm)
    if vm.transfer is None or not vm.transfer.is_open:
        return None
    direction = "imported from" if vm.transfer.inwards else "exported to"
    message = (
        f"VM {vm.name} is being {direction} {vm.transfer.folder}: cancel the operation or wait "
        "for it to finish."
    )
    return Declined(ErrorCode.VM_BUSY, message)


def check_no_storage_move(vm: VmRow) -> Declined | None:
    """Decline to move a VM or its files during a storage move, checkpoint job or hot plug."""
    if vm.move is None or not vm.is_moving_storage:
        return check_no_checkpoint_job(vm) or check_no_hot_plug(vm)
    cause = f"The files of VM {vm.name} are being moved to {vm.move.volume}"
    if not vm.move.is_open:
        return Declined(ErrorCode.VM_STORAGE_MOVING, f"{cause}: wait for the move to finish.")
    message = f"{cause}: cancel the move or wait for it to finish."
    cancel = vm_remedy(vm, Action.CANCEL_STORAGE_MOVE)
    return Declined(ErrorCode.VM_STORAGE_MOVING, message, remedies=(cancel,))


def check_no_checkpoint_job(vm: VmRow) -> Declined | None:
    if (job := vm.checkpoints.job) is None:
        return None
    subject = "disks" if job.kind is JobKind.MERGE else "checkpoints"
    message = f"VM {vm.name} is busy with its {subject} ({job.kind.value}): wait for that to end."
    return Declined(ErrorCode.VM_BUSY, message)


def check_no_hot_plug(vm: VmRow) -> Declined | None:
    if vm.hot_plug is None:
        return None
    message = f"Node {vm.owner} is still applying a change to VM {vm.name}: wait for that to end."
    return Declined(ErrorCode.VM_BUSY, message)


def check_not_checkpointed(vm: VmRow, disk: VmDisk) -> Declined | None:
    """Decline to detach, change or copy a disk whose newest data may be in a checkpoint's layer."""
    if not (vm.checkpoints.is_stale or vm.checkpoints.tree.has_layers(disk.path)):
        return None
    command = advise("vhd convert", f"{disk.volume}/{disk.path}", "NEW_PATH")
    message = (
        f"Checkpoints of VM {vm.name} depend on disk {disk.path}: delete them, and let their "
        f"disks merge. `{command}` copies the disk without that."
    )
    return Declined(ErrorCode.DISK_HAS_CHECKPOINTS, message, is_lab_limit=True)


def check_checkpoints_reached(vm: VmRow, copier: NodeName | None) -> Declined | None:
    """Decline to copy the checkpoints of a VM without a home, unless `copier` has their memory."""
    if (tree := vm.tree_to_send) is None:
        return None
    nodes = {checkpoint.spec.saved.node for checkpoint in tree.checkpoints if checkpoint.spec.saved}
    if copier is not None and nodes <= {copier}:
        return None
    message = (
        f"VM {vm.name} has no volume, so its checkpoints can be copied only while it is off or "
        f"saved, on the one node that has their memory ({', '.join(sorted(nodes)) or 'any'}): "
        "stop it there, or delete checkpoints."
    )
    return Declined(ErrorCode.LOCAL_STORAGE, message, is_lab_limit=True)


def source_unreachable(vm: VmRow) -> Declined:
    message = (
        f"Node {vm.owner}, which runs VM {vm.name}, is not connected: wait for it to reconnect."
    )
    return Declined(ErrorCode.SOURCE_UNREACHABLE, message)


def check_node_idle(state: CoreState, node: NodeName) -> Declined | None:
    """Decline to take a node out of the cluster while it is part of a migration."""
    attempts = attempts_involving(state, node)
    if not attempts:
        return None
    attempt = attempts[0]
    message = (
        f"Node {node} is part of migration attempt {attempt.id} of VM {attempt.vm}: wait for it "
        "to finish."
    )
    return Declined(ErrorCode.NODE_BUSY, message, is_lab_limit=True)


def check_rate(rate_bytes_per_s: int) -> Declined | None:
    """Validate a migration rate limit."""
    try:
        MigrationOptions(rate_bytes_per_s=rate_bytes_per_s).validate()
    except Refused as exc:
        return Declined(ErrorCode.BAD_RATE, str(exc))
    return None


def vm_to_change(
    state: CoreState,
    name: VmName,
    subject: str,
    may_be_saved: bool = False,
    ignores_jobs: bool = False,
) -> VmRow | Declined:
    """Return the VM if it is off and idle, so that `subject`, such as "its memory", can change."""
    vm = state.cache.vms.get(name)
    if vm is None:
        return unknown_vm(state, name)
    if not vm.is_off:
        return not_off(vm, f"stop it before changing {subject}")
    if vm.spec.saved is not None and not may_be_saved:
        message = (
            f"VM {vm.name} is saved and must resume on the same virtual hardware. Before "
            f"changing {subject}, start and stop it, or discard its saved state."
        )
        return Declined(ErrorCode.VM_SAVED, message, remedies=ways_to_turn_off(vm))
    return (
        check_vm_idle(state, vm) or (None if ignores_jobs else check_no_disk_job(state, vm)) or vm
    )


def disk_job_reason(state: CoreState, disk: VmDisk, is_changed: bool) -> str:
    """Return a clause that names the job that keeps a file from being read or changed, if any."""
    for job in state.cache.disk_jobs.values():
        if job.locks(disk, is_changed):
            subject = job.steps[-1].disk
            return f"{subject.volume}/{subject.path} is being {job.verb} on node {job.node}"
    return ""


def check_no_disk_job(state: CoreState, vm: VmRow) -> Declined | None:
    """Decline to use a VM's virtual disks while a job works on one."""
    for disk in vm.spec.disks:
        if reason := disk_job_reason(state, disk, is_changed=True):
            message = f"VM {vm.name} is busy, because {reason}: wait for that to finish."
            return Declined(ErrorCode.VM_BUSY, message)
    return None


def check_no_migration(state: CoreState, vm: VmRow) -> Declined | None:
    """Decline while a migration of the VM is queued, running or being cleaned up."""
    cache = state.cache
    numbers = [number for number, row in cache.unclosed.items() if row.vm == vm.name]
    numbers += [number for number, row in cache.queued.items() if row.vm == vm.name]
    return _in_migration(state, vm, numbers[0]) if numbers else None
