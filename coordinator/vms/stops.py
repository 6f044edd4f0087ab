"""Plans that record a VM's stop, retry a failed group, or report a stop that hangs."""

from dataclasses import dataclass, field, replace

from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry, MemoryFate
from coordinator.groups import holding
from coordinator.groups.ownership import (
    Puts,
    assign_owner,
    group_puts,
    mark_placed,
    release_vm,
)
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.groups.restarting import Remedy, decide_remedy, reset_restarts
from coordinator.storage.vm import requirements
from coordinator.storage.vm.memory import memory_fate
from coordinator.store.group_rows import CONFIGURATION, MACHINE, GroupRow
from coordinator.store.rows import VIEW, VmPhase, VmRow, vm_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from coordinator.vms.lifecycle import clear_persistent_state
from protocol.names import (
    Epoch,
    Incarnation,
    NodeName,
    ResourceState,
    SavedState,
    VmName,
)


@dataclass(frozen=True, slots=True)
class RecordStopped(InternalPlan):
    """Record the owner's confirmation that the VM will never run there again at this epoch.

    A non-empty `reason` makes it a failure of resource `part`, unless it `powered_off`. `saved`
    means that the memory is in a file. Without `has_run`, the VM was still starting.
    `was_asked`: the guest was told to shut down, so its powering off is no wish to stay off.
    """

    vm: VmName
    incarnation: Incarnation
    epoch: Epoch
    reason: str
    part: str = MACHINE
    saved: bool = False
    has_run: bool = True
    was_asked: bool = False
    powered_off: bool = False
    cause: str = ""
    steps: int | None = field(default=None, compare=False)
    """As last reported. While this plan waits for its turn, a newer report may omit the VM."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not vm.live or vm.owner_incarnation != self.incarnation:
            return None
        if self.epoch < vm.epoch:
            # This confirms a stop from before the current start, so the VM may be running there
            # now.
            return None
        cause = "its guest powered itself off" if self.powered_off else "the VM stopped"
        row, puts, log_entries = release_vm(core_state, vm, f"{cause} on the source")
        group = core_state.cache.group(vm.name)
        is_saved = self.saved and vm.saves is not False
        is_intact = is_saved or (self.powered_off and not vm.saves)
        memory_outcome = (
            None if is_intact else memory_fate(vm, group, self.has_run, bool(self.reason))
        )
        if vm.on and self.powered_off and not self.was_asked:
            row = replace(row, on=False, powered_off_epoch=row.epoch)
            offline = replace(clear_persistent_state(group), move_to=None, retry_at=None)
            more_puts = group_puts(core_state, offline)
            more_entries = [entries.guest_powered_off(vm.name, vm.owner, vm.epoch)]
        elif vm.on and self.reason and not self.powered_off and group.move_to is None:
            row, more_puts, more_entries = self._handle_failure(
                core_state, row, group, memory_outcome
            )
        else:
            # If it should still be on, it is being moved, its node is stopping, or it was started
            # again before the stop was confirmed.
            more_puts = []
            more_entries = [entries.group_offline(vm.name, vm.owner, vm.epoch, memory_outcome)]
        if is_saved:
            node = NodeName("") if vm.spec.home else vm.owner
            row = replace(row, spec=replace(row.spec, saved=SavedState(self.epoch, node)))
            row = replace(row, assigned_bytes=vm.assigned_bytes, carried_steps=self.steps)
            more_entries.append(entries.save_completed(vm.name, vm.owner, vm.epoch))
        elif memory_outcome is MemoryFate.LOST and (vm.saves or not self.reason):
            more_entries.append(entries.save_interrupted(vm.name, vm.owner, vm.epoch, self.reason))
        puts += more_puts
        log_entries += more_entries
        puts.append((vm_key(vm.name), row.data()))
        read_set = (VIEW, *requirements.keys_for(core_state, vm.spec))
        return WriteSet(read_set=read_set, puts=tuple(puts), log_entries=tuple(log_entries))

    def _handle_failure(
        self, state: CoreState, vm: VmRow, group: GroupRow, memory_outcome: MemoryFate | None
    ) -> tuple[VmRow, Puts, list[LogEntry]]:
        name = group.resource_name(self.part)
        failure = entries.resource_failed(
            vm.name, vm.owner, vm.epoch, self.reason, name, memory_outcome, cause=self.cause
        )
        if self.part == MACHINE and not self.has_run:
            failure = replace(failure, related=(entries.start_failed(vm.name, vm.owner, name),))
        log_entries = [failure]
        other = Candidates(state, vm, Arrival.START, group=group).next_node()
        # No node is eligible while a volume recovers, which must not leave the group failed.
        rows = requirements.rows_for(state, vm.spec)
        has_other = other is not None or any(
            row is not None and requirements.is_recovering(state, row) for row in rows
        )
        verdict = decide_remedy(group, self.part, has_other, len(state.cache.nodes), state.steady)
        match verdict.remedy:
            case Remedy.STAY_FAILED:
                log_entries.append(entries.group_failed(vm.name, vm.owner, verdict.why))
                return (
                    _failed(vm, self.part, self.reason),
                    group_puts(state, verdict.group),
                    log_entries,
                )
            case Remedy.FAIL_OVER if other is None:
                return vm, group_puts(state, verdict.group), log_entries  # placed once it recovers
            case Remedy.FAIL_OVER:
                assert other is not None
                log_entries.append(entries.group_failing_over(vm.name, vm.owner, other))
                # A separate transaction assigns it, after this one has recorded that it is not
                # live.
                return vm, group_puts(state, replace(verdict.group, move_to=other)), log_entries
            case Remedy.RESTART if not _may_restart(state, vm):
                return vm, group_puts(state, verdict.group), log_entries
            case Remedy.RESTART:
                row = assign_owner(state, vm, vm.owner)
                log_entries.append(entries.group_coming_online(vm.name, vm.owner, row.epoch))
                return row, group_puts(state, mark_placed(state, verdict.group)), log_entries


def _failed(vm: VmRow, part: str, reason: str) -> VmRow:
    configuration = ResourceState.FAILED if part == CONFIGURATION else ResourceState.ONLINE
    return replace(vm, failed=reason, configuration=configuration)


def fail_idle_configuration(state: CoreState, vm: VmRow, reason: str) -> WriteSet:
    """Apply the restart policy to the failed configuration of a VM that is off and stays off."""
    group = state.cache.group(vm.name)
    name = group.resource_name(CONFIGURATION)
    log_entries = [entries.resource_failed(vm.name, vm.owner, vm.epoch, reason, name)]
    other = None
    if requirements.check_may_leave(state, vm) is None:
        other = Candidates(state, vm, Arrival.AT_REST, memory_bytes=vm.counted_bytes).next_node()
    nodes = len(state.cache.nodes)
    verdict = decide_remedy(group, CONFIGURATION, other is not None, nodes, state.steady)
    if verdict.remedy is Remedy.STAY_FAILED:
        log_entries.append(entries.group_failed(vm.name, vm.owner, verdict.why))
        vm = _failed(vm, CONFIGURATION, reason)
    elif verdict.remedy is Remedy.FAIL_OVER and other is not None:
        log_entries.append(entries.group_failing_over(vm.name, vm.owner, other))
        vm = replace(vm, owner=other)
    puts = ((vm_key(vm.name), vm.data()), *group_puts(state, verdict.group))
    return WriteSet(read_set=(VIEW,), puts=puts, log_entries=tuple(log_entries))


def _may_restart(state: CoreState, vm: VmRow) -> bool:
    if holding.may_not_start(state, vm):
        return False
    return Candidates(state, vm, Arrival.RESTART).accepts(vm.owner)


@dataclass(frozen=True, slots=True)
class Retry(InternalPlan):
    """Retry a failed group on any eligible node, after RetryPeriodOnFailure."""

    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm, group = core_state.cache.vms.get(self.vm), core_state.cache.group(self.vm)
        if vm is None or not vm.may_be_retried or vm.phase is not VmPhase.FAILED:
            return None
        if group.retry_at is None or core_state.steady < group.retry_at:
            return None
        row = replace(vm, failed="")
        return WriteSet(
            puts=((vm_key(vm.name), row.data()), *group_puts(core_state, reset_restarts(group))),
            log_entries=(entries.group_retried(vm.name, vm.owner),),
        )


@dataclass(frozen=True, slots=True)
class Deadlocked(InternalPlan):
    """Report that the owner has not confirmed a stop within DeadlockTimeout.

    The VM cannot start elsewhere until the owner confirms or a view without it is committed.
    """

    vm: VmName
    incarnation: Incarnation
    after_s: float

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not vm.live or vm.owner_incarnation != self.incarnation:
            return None
        reason = (
            f"node {vm.owner} has not acknowledged the stop for {self.after_s:g} s; the VM cannot "
            f"start elsewhere until node {vm.owner} does so or is removed from the membership"
        )
        if vm.waiting == reason:
            return None
        row = replace(vm, waiting=reason)
        log_entries = entries.resource_deadlocked(vm.name, vm.owner, vm.epoch, reason)
        return WriteSet(puts=((vm_key(vm.name), row.data()),), log_entries=log_entries)
