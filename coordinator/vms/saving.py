"""Saved state: a guest's memory is written to a file and resumed from it at most once.

The row refers to the file from when it is complete until a guest is about to resume from it. Before
that point a start can be interrupted and repeated from the same memory. After it the file must not
be used again, because the guest's disks move on.
"""

from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.eventlog import power as power_entries
from coordinator.groups import holding
from coordinator.groups.ownership import group_puts
from coordinator.groups.restarting import reset_restarts
from coordinator.groups.starts import is_starting
from coordinator.requests import Declined, Request
from coordinator.storage.vm import requirements
from coordinator.storage.vm.memory import saves_on_stop, shutdown_timeout_s
from coordinator.store.group_rows import CONFIGURATION
from coordinator.store.rows import VIEW, VmRow, vm_key
from coordinator.store.rule_rows import Reservation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, VmControl, WriteSet
from coordinator.vms.lifecycle import VmStatePlan, clear_persistent_state, write_stop
from protocol.error_codes import ErrorCode
from protocol.names import Epoch, Incarnation, ResourceState, VmName
from protocol.remedies import Action


def not_clustered(vm: VmRow) -> Declined:
    message = f"VM {vm.name} is not clustered, so it has no group: make it highly available."
    make_ha = preconditions.vm_remedy(vm, Action.MAKE_HA)
    return Declined(ErrorCode.UNKNOWN_GROUP, message, remedies=(make_ha,))


@dataclass(frozen=True, slots=True)
class SaveVm(Request):
    """Save a VM's memory to a file, from which its next start resumes."""

    vm: VmName


class SaveVmPlan(VmStatePlan[SaveVm]):
    """Request a save. The command is repeated until the owner reports the result."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        return _check_running(core_state, vm) or _write_save(core_state, vm)


def _write_save(
    state: CoreState, vm: VmRow, configuration: ResourceState | None = None
) -> WriteSet:
    row = replace(
        vm, on=False, waiting="", saves=True, configuration=configuration or vm.configuration
    )
    group = replace(clear_persistent_state(state.cache.group(vm.name)), move_to=None, retry_at=None)
    return WriteSet(
        puts=((vm_key(vm.name), row.data()), *group_puts(state, group)),
        log_entries=(entries.save_started(vm.name, vm.owner, vm.epoch),),
    )


def _check_running(state: CoreState, vm: VmRow) -> Declined | None:
    if not vm.is_started:
        message = f"VM {vm.name} is not running, so there is no memory to save: start it first."
        return preconditions.not_running(vm, message)
    if refusal := preconditions.check_vm_idle(state, vm) or preconditions.check_no_storage_move(vm):
        return refusal
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    if owner is None or vm.unmonitored_at is not None:
        return preconditions.source_unreachable(vm)
    if not owner.is_online(vm.name, vm.epoch):
        message = f"VM {vm.name} is not online yet: wait until it is Online, then save it."
        return Declined(ErrorCode.VM_PENDING, message)
    return None


@dataclass(frozen=True, slots=True)
class StopGroup(Request):
    """Save or turn off a VM, according to its OfflineAction."""

    vm: VmName


class StopGroupPlan(VmStatePlan[StopGroup]):
    """Stop-ClusterGroup: take the VM offline by its OfflineAction, and then its configuration."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        if not vm.clustered:
            return not_clustered(vm)
        if vm.on or vm.configuration is ResourceState.OFFLINE:
            return write_offline(core_state, vm, configuration=ResourceState.OFFLINE)
        return write_configuration(core_state, replace(vm, configuration=ResourceState.OFFLINE))


def write_offline(
    state: CoreState, vm: VmRow, configuration: ResourceState | None = None
) -> WriteSet | Declined:
    """Return the write that saves, shuts down or turns off the VM, as its OfflineAction says.

    `configuration` is the new state of the VM's configuration resource, if that changes too.
    """
    group = state.cache.group(vm.name)
    if _is_to_be_saved(state, vm):
        if refusal := preconditions.check_vm_idle(state, vm):
            return refusal
        return _write_save(state, vm, configuration) if vm.on else WriteSet()
    return write_stop(state, vm, shutdown_timeout_s(vm, group), configuration)


def _is_to_be_saved(state: CoreState, vm: VmRow) -> bool:
    """Return whether going offline saves the VM. If it or its node is busy, the save waits."""
    if not vm.live or vm.unmonitored_at is not None:
        return False
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    may_have_guest = (
        owner is None
        or owner.is_online(vm.name, vm.epoch)
        or (owner.has_vm(vm.name, vm.epoch) and not is_starting(owner, vm))
    )
    return bool(vm.saves) or (may_have_guest and saves_on_stop(vm, state.cache.group(vm.name)))


def write_configuration(state: CoreState, vm: VmRow) -> WriteSet:
    """Return the write of `vm`, whose configuration an operator took offline or brought online."""
    group = reset_restarts(state.cache.group(vm.name)) if vm.failed else state.cache.group(vm.name)
    change = "taken offline" if vm.configuration is ResourceState.OFFLINE else "brought online"
    subject = f"Resource {group.resource_name(CONFIGURATION)}"
    return WriteSet(
        puts=((vm_key(vm.name), replace(vm, failed="").data()), *group_puts(state, group)),
        log_entries=(entries.core_changed(subject, f"{change} by an operator"),),
    )


def offline_row(state: CoreState, vm: VmRow) -> VmRow:
    """Return the row of a VM that goes offline by its OfflineAction."""
    group = state.cache.group(vm.name)
    saves = _is_to_be_saved(state, vm)
    vm = replace(vm, shutdown_s=shutdown_timeout_s(vm, group) if vm.live else 0.0)
    return replace(vm, on=False, failed="", waiting="", saves=saves if vm.live else None)


@dataclass(frozen=True, slots=True)
class RecordSaveFailure(InternalPlan):
    """Record a failed save. The VM keeps running, unless it has to go offline anyway."""

    vm: VmName
    incarnation: Incarnation
    epoch: Epoch
    reason: str

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not _is_live_at(vm, self.incarnation, self.epoch) or vm.saves is False:
            return None
        group, stays = core_state.cache.group(vm.name), not _must_go_offline(core_state, vm)
        row = replace(vm, on=True, saves=None) if stays else replace(vm, saves=False)
        if stays and vm.reservation is Reservation.PREEMPTED:
            row = replace(row, reservation=Reservation.SPARED)
        log_entry = entries.save_failed(vm.name, vm.owner, vm.epoch, self.reason, stays)
        puts = (
            (vm_key(vm.name), row.data()),
            *group_puts(core_state, replace(group, move_to=None)),
        )
        return WriteSet(puts=puts, log_entries=(log_entry,))

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.vm)


def _must_go_offline(state: CoreState, vm: VmRow) -> bool:
    """Return whether an operator stops the VM's node, cluster or disk, or drains it by force."""
    node = state.cache.nodes.get(vm.owner)
    if state.stops_its_vms(vm.owner):
        return True
    if node is not None and node.draining and node.drain and node.drain.force and not vm.on:
        return True  # one that is on was only to be moved, and can still be live migrated
    disks = requirements.rows_for(state, vm.spec)
    loses_disk = any(disk and (disk.offline or disk.maintenance) for disk in disks)
    return loses_disk or holding.is_stopped_with_cluster(state, vm)


@dataclass(frozen=True, slots=True)
class ConsumeSavedState(InternalPlan):
    """Mark the saved state as consumed once the owner has loaded it, so that the guest may run."""

    vm: VmName
    incarnation: Incarnation
    epoch: Epoch

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or vm.spec.saved is None or not _is_live_at(vm, self.incarnation, self.epoch):
            return None
        if not vm.on or not core_state.in_committed_view(vm.owner, self.incarnation):
            return None  # it is stopped before it resumes, so the file stays valid
        row = replace(vm, spec=replace(vm.spec, saved=None), resumes_paused=False)
        log_entries = [entries.saved_state_restored(vm.name, vm.owner, vm.epoch)]
        if vm.resumes_paused:
            row = replace(row, paused=True)
            log_entries.append(power_entries.paused(vm.name, vm.owner, vm.epoch))
        puts = ((vm_key(vm.name), row.data()),)
        return WriteSet(read_set=(VIEW,), puts=puts, log_entries=tuple(log_entries))

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.on_saved_state_consumed(self.vm)


def _is_live_at(vm: VmRow, incarnation: Incarnation, epoch: Epoch) -> bool:
    return vm.live and (vm.owner_incarnation, vm.epoch) == (incarnation, epoch)


@dataclass(frozen=True, slots=True)
class DiscardState(Request):
    """Discard a VM's saved state."""

    vm: VmName


class DiscardStatePlan(VmStatePlan[DiscardState]):
    """Discard the saved state, so that the next start is a cold start."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        if vm.spec.saved is None:
            message = f"VM {vm.name} has no saved state: there is nothing to discard."
            return Declined(ErrorCode.NOT_SAVED, message)
        if vm.live:
            message = f"VM {vm.name} is resuming from its saved state: stop it first."
            return Declined(ErrorCode.VM_ON, message)
        if refusal := preconditions.check_no_transfer(vm):
            return refusal
        row = replace(vm, spec=replace(vm.spec, saved=None), on=False, failed="", waiting="")
        log_entry = entries.saved_state_discarded(vm.name, vm.owner)
        group = core_state.cache.group(vm.name)
        if vm.should_run:  # it waits for a node, and that wait ends as in a stop
            group = replace(clear_persistent_state(group), move_to=None, retry_at=None)
        puts = ((vm_key(vm.name), row.data()), *group_puts(core_state, group))
        return WriteSet(puts=puts, log_entries=(log_entry,))

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.on_saved_state_discarded(self.body.vm)
