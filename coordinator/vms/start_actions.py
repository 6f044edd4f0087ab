"""Carries out the start action and the start delay of a VM that is not clustered."""

from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.groups.boots import unseen_boot
from coordinator.groups.ownership import group_puts
from coordinator.store.rows import VmRow, vm_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, VmControl, WriteSet
from coordinator.vms.lifecycle import check_files_free, wanted_on
from protocol.names import VmName


def is_due(state: CoreState, vm: VmRow) -> bool:
    has_waited = vm.starts_at is not None and state.steady >= vm.starts_at
    return has_waited or unseen_boot(state, vm) is not None


@dataclass(frozen=True, slots=True)
class ApplyStartAction(InternalPlan):
    """Set the desired state of a VM whose node has started, or whose start delay has ended."""

    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not is_due(core_state, vm):
            return None
        boot = unseen_boot(core_state, vm)
        if boot is None:
            return _start(core_state, replace(vm, starts_at=None))
        row = replace(vm, seen_boot=boot)
        if vm.seen_boot is None or vm.seen_boot[0] != vm.owner:
            return _write(row)  # the setting or the node is new to the VM
        if not vm.live:
            return _follow_boot(core_state, row)
        if core_state.in_committed_view(vm.owner, vm.owner_incarnation):
            return _write(row)  # an operator has started it since
        return None  # it has yet to be taken from the node's previous incarnation

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.vm)


def _write(vm: VmRow, *log_entries: entries.LogEntry) -> WriteSet:
    return WriteSet(puts=((vm_key(vm.name), vm.data()),), log_entries=log_entries)


def _follow_boot(state: CoreState, vm: VmRow) -> WriteSet:
    action = vm.settings.start_action
    was_running = vm.on or vm.starts_at is not None
    if not was_running and action != "Start":
        return _write(vm)
    off = replace(vm, on=False, failed="", waiting="", starts_at=None)
    if action == "Nothing":
        reason = "its start action is Nothing"
        return _write(off, entries.group_left_offline(vm.name, vm.owner, reason))
    if delay_s := vm.settings.start_delay_s:
        waiting = entries.group_waiting(vm.name, f"it has a start delay of {delay_s} s")
        return _write(replace(off, starts_at=state.steady + delay_s), waiting)
    return _write(vm) if vm.should_run else _start(state, off)


def _start(state: CoreState, vm: VmRow) -> WriteSet:
    """Set a VM to on, so that it is placed as soon as its node and its volumes are ready."""
    if refusal := check_files_free(state, vm):
        reason = f"its automatic start failed. {refusal.message.removesuffix('.')}"
        return _write(vm, entries.group_not_placed(vm.name, reason))
    row, group = wanted_on(state, vm)
    return WriteSet(puts=((vm_key(vm.name), row.data()), *group_puts(state, group)))
