"""Chooses the node that runs a VM's checkpoint job, and another if that one is lost."""

from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.connectivity.agents import Agent
from coordinator.groups import holding
from coordinator.requests import Declined
from coordinator.storage.vm import dependents, group_disks, requirements
from coordinator.store.checkpoint_rows import Worker
from coordinator.store.rows import VIEW, VmPhase, VmRow, vm_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, VmControl, WriteSet
from protocol.checkpoints.jobs import CANCELLED, FIRST_ATTEMPT, Job, JobKind
from protocol.error_codes import ErrorCode
from protocol.names import DiskFile, Epoch, NodeName, VmName
from protocol.vm_files import local_node
from protocol.windows.personalities import Feature


def next_number(state: CoreState, vm: VmRow) -> int:
    """Return a job number. It comes from the clock, as a restore would set a counter back."""
    held = vm.checkpoints
    earlier = (job.number for job in (held.job, held.last) if job is not None)
    return max(int(state.steady * 1000), held.tree.revision + 1, *(n + 1 for n in earlier))


def may_merge(state: CoreState, vm: VmRow) -> bool:
    """Windows Server 2008 R2 merges only while the VM is off. A start or stop interrupts it."""
    job = vm.checkpoints.job
    is_cancelled = job is not None and job.kind is JobKind.MERGE and vm.checkpoints.is_cancelled
    if is_cancelled or requirements.missing_disks_reason(vm.spec):
        return False
    if dependents.check_own_disks(state, vm, "changed by a merge"):
        return False
    keeps_running = vm.live and not holding.must_stop(state, vm)
    return vm.is_off or (keeps_running and state.cache.supports(Feature.LIVE_MERGE))


def is_lost(state: CoreState, vm: VmRow, worker: Worker) -> bool:
    """Return whether the worker has stopped. A node ends a job before it reports its VM's stop."""
    if worker.is_live:
        return not vm.live or (vm.owner_incarnation, vm.epoch) != (worker.incarnation, worker.epoch)
    return not state.in_committed_view(worker.node, worker.incarnation)


def _only_node(vm: VmRow, job: Job) -> NodeName | None:
    """Return the node whose own drive has files that the job needs."""
    saved = None if job.checkpoint is None else job.checkpoint.spec.saved
    if not vm.spec.home and saved is not None and saved.node:
        return saved.node
    return local_node(vm.spec)


def abandon_reason(state: CoreState, vm: VmRow) -> str:
    """Return why the VM's job ends although no node can finish it, or an empty string.

    A cancelled apply still waits for its node. If it has committed, the VM's configuration and
    memory must follow its disks.
    """
    job, worker = vm.checkpoints.job, vm.checkpoints.worker
    if job is None or vm.live or (worker is not None and not is_lost(state, vm, worker)):
        return ""
    node = _only_node(vm, job)
    if node is None or state.committed_incarnation(node) is not None:
        return ""
    if node not in state.cache.nodes:
        return f"node {node}, which has its files, was evicted"
    gives_up = vm.checkpoints.is_cancelled and job.kind is not JobKind.APPLY
    return f"{CANCELLED} while node {node} was down" if gives_up else ""


def choose_agent(state: CoreState, vm: VmRow, job: Job, is_live: bool) -> Agent | Declined:
    return _running_owner(state, vm) if is_live else _idle_agent(state, vm, job)


def _running_owner(state: CoreState, vm: VmRow) -> Agent | Declined:
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    if owner is None:
        return preconditions.source_unreachable(vm)
    if vm.on and vm.spec.saved is None and owner.is_online(vm.name, vm.epoch):
        return owner
    message = f"VM {vm.name} is starting or stopping: wait until it is running or off."
    return Declined(ErrorCode.VM_PENDING, message)


def _idle_agent(state: CoreState, vm: VmRow, job: Job) -> Agent | Declined:
    """Return a node that can write the VM's files. None can until a lost one has been fenced."""
    # The tree can be read, and a job be ended, without the disks that are gone.
    disks = tuple(disk for disk in vm.spec.disks if disk.file is not DiskFile.MISSING)
    if job.kind is JobKind.MERGE and vm.checkpoints.is_stale:
        # Nor does reading it change a parent of other disks: `may_merge` forbids that.
        disks = tuple(disk for disk in disks if not dependents.children(state, disk))
    vm = replace(vm, spec=replace(vm.spec, disks=disks))
    if reason := requirements.start_blocker(state, vm.spec):
        message = f"The files of VM {vm.name} cannot be changed now: {reason}."
        return Declined(ErrorCode.VOLUME_OFFLINE, message)
    only = [row.owner for row in group_disks.rows_of(state, vm.spec)]
    if not vm.spec.home and (node := _only_node(vm, job)) is not None:
        only = [node]
    if not only:
        agent = requirements.choose_copier(state, vm)
    elif only[0] is None or (only_agent := state.agents.by_node(only[0])) is None:
        message = f"The node with the files of VM {vm.name}, {only[0]}, is not connected."
        handover = requirements.handover_for(state, vm.spec)
        return Declined(ErrorCode.VOLUME_NOT_REACHED, message, waits_for=handover)
    else:
        agent = only_agent
    if isinstance(agent, Declined) or state.may_own(agent.node, agent.incarnation):
        return agent
    return Declined(ErrorCode.VOLUME_NOT_REACHED, f"Node {agent.node} is not Up: try again.")


def with_job(
    state: CoreState, vm: VmRow, job: Job, attempt: int = FIRST_ATTEMPT
) -> VmRow | Declined:
    """Return the row with `job` given to a node, which is the same if it replaces a merge."""
    worker = vm.checkpoints.worker
    if worker is None or is_lost(state, vm, worker):
        agent = choose_agent(state, vm, job, vm.live)
        if isinstance(agent, Declined):
            return agent
        worker = Worker(agent.node, agent.incarnation, vm.epoch, vm.live)
    if job.kind is JobKind.APPLY and attempt == FIRST_ATTEMPT:
        # The new epoch tells the applied memory from every earlier saved state.
        vm = replace(vm, epoch=Epoch(vm.epoch + 1))
    worker = replace(worker, epoch=vm.epoch, attempt=attempt)
    return replace(vm, checkpoints=replace(vm.checkpoints, job=job, worker=worker))


def turned_off_for(vm: VmRow, job: Job) -> VmRow:
    """Return the row of a running VM that must stop for an apply. A save under way goes on."""
    waiting = replace(vm.checkpoints, job=job, worker=None, turns_off=vm.on and not vm.saves)
    return replace(vm, saves=bool(vm.saves), shutdown_s=0.0, checkpoints=waiting)


def write(state: CoreState, vm: VmRow) -> WriteSet:
    read_set = (VIEW, *requirements.keys_for(state, vm.spec))
    return WriteSet(read_set=read_set, puts=((vm_key(vm.name), vm.data()),))


def is_cleanup_due(state: CoreState, vm: VmRow) -> bool:
    held = vm.checkpoints
    if not held.needs_cleanup or state.steady < held.retry_at:
        return False
    # A job would delay a start. But a VM that finds no node must still show its true checkpoints.
    if vm.phase is VmPhase.UNPLACED and not (held.is_stale and vm.waiting):
        return False
    step = held.tree.next_cleanup()
    is_waiting = step is not None and step.merges and not may_merge(state, vm)
    return (held.is_stale or not is_waiting) and not (
        holding.is_stopped_with_cluster(state, vm)
        or preconditions.check_vm_idle(state, vm)
        or preconditions.check_no_storage_move(vm)
        or preconditions.check_no_migration(state, vm)
    )


def _after_turn_off(state: CoreState, vm: VmRow, job: Job) -> VmRow | Declined | None:
    """Assign an apply that has waited for its VM to stop.

    It may commit only while the incarnation that ran the VM is there. A restore restarts all nodes,
    so an apply from a backup never does.
    """
    if vm.checkpoints.is_cancelled or not state.in_committed_view(vm.owner, vm.owner_incarnation):
        return with_job(state, vm, job, FIRST_ATTEMPT + 1)
    is_connected = state.agents.by_incarnation(vm.owner, vm.owner_incarnation) is not None
    return with_job(state, vm, job) if is_connected else None


@dataclass(frozen=True, slots=True)
class AssignJob(InternalPlan):
    """Give a node the VM's job if it has no worker, or a cleanup if one is due."""

    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        row = None if vm is None else self._assigned(core_state, vm)
        return write(core_state, row) if isinstance(row, VmRow) else None

    def _assigned(self, state: CoreState, vm: VmRow) -> VmRow | Declined | None:
        job, worker = vm.checkpoints.job, vm.checkpoints.worker
        if job is None:
            cleanup = Job(next_number(state, vm), JobKind.MERGE, vm.checkpoints.tree.revision)
            return with_job(state, vm, cleanup) if is_cleanup_due(state, vm) else None
        if worker is None:
            return None if vm.live else _after_turn_off(state, vm, job)
        attempt = max(worker.attempt, FIRST_ATTEMPT) + 1
        return with_job(state, vm, job, attempt) if is_lost(state, vm, worker) else None

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.vm)
