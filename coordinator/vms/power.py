"""Pausing a guest and shutting it down: the requests, their plans, and the orders to its node.

A paused VM stays Online. The pause lasts as long as the guest stays in a node's memory, so it
survives a live migration but not a save or a failover.

A guest that does not shut down in time is turned off, and its row says so until the next start.
"""

from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.connectivity.agents import Agent
from coordinator.eventlog import power as power_entries
from coordinator.requests import Declined, Request
from coordinator.storage.vm.memory import SHUTDOWN_TIMEOUT_S, shutdown_timeout_s
from coordinator.store.rows import VmPhase, VmRow, vm_key
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, VmControl, WriteSet
from coordinator.vms.lifecycle import VmStatePlan, write_stop
from protocol import messages
from protocol.error_codes import ErrorCode
from protocol.names import Epoch, Hold, VmName
from protocol.remedies import Action


@dataclass(frozen=True, slots=True)
class PauseVm(Request):
    vm: VmName


@dataclass(frozen=True, slots=True)
class ResumeVm(Request):
    vm: VmName


@dataclass(frozen=True, slots=True)
class ShutDownVm(Request):
    """Have the guest shut down, and turn it off if it has not after `timeout_s`."""

    vm: VmName
    timeout_s: float = SHUTDOWN_TIMEOUT_S


class PauseVmPlan(VmStatePlan[PauseVm]):
    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        return _write_paused(core_state, self.body.vm, True)


class ResumeVmPlan(VmStatePlan[ResumeVm]):
    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        return _write_paused(core_state, self.body.vm, False)


def _write_paused(state: CoreState, name: VmName, is_paused: bool) -> WriteSet | Declined:
    vm = state.cache.vms.get(name)
    if vm is None:
        return preconditions.unknown_vm(state, name)
    if not vm.is_started:
        return preconditions.not_running(vm, f"VM {name} is not running: start it first.")
    if vm.paused == is_paused:
        code = ErrorCode.VM_PAUSED if is_paused else ErrorCode.NOT_PAUSED
        shown = "already" if is_paused else "not"
        return Declined(code, f"VM {name} is {shown} paused.")
    if refusal := preconditions.check_vm_idle(state, vm) or _check_owner(state, vm):
        return refusal
    entry = power_entries.paused if is_paused else power_entries.resumed
    return WriteSet(
        puts=((vm_key(name), replace(vm, paused=is_paused).data()),),
        log_entries=(entry(name, vm.owner, vm.epoch),),
    )


def _check_owner(state: CoreState, vm: VmRow) -> Declined | None:
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    if owner is None:
        return preconditions.source_unreachable(vm)
    if not owner.is_online(vm.name, vm.epoch) or state.cache.group(vm.name).move_to is not None:
        message = f"VM {vm.name} is starting or moving: wait until it is Online."
        return Declined(ErrorCode.VM_PENDING, message)
    return None


class ShutDownVmPlan(VmStatePlan[ShutDownVm]):
    """Like a stop, but the guest is asked first. Refused if it could not hear that."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.body.vm)
        turn_off = preconditions.vm_remedy(vm, Action.TURN_OFF_VM)
        if vm.phase is VmPhase.STOPPING and vm.saves:
            message = f"VM {vm.name} is being saved: wait for that, or turn it off."
            return Declined(ErrorCode.VM_PENDING, message)
        if vm.on and vm.paused:
            message = f"VM {vm.name} is paused: resume it, or turn it off."
            resume = preconditions.vm_remedy(vm, Action.RESUME_VM)
            return Declined(ErrorCode.VM_PAUSED, message, remedies=(resume, turn_off))
        if vm.phase is VmPhase.ASSIGNED and (reason := preconditions.missing_shutdown_service(vm)):
            code = (
                ErrorCode.NO_SHUTDOWN_SERVICE
                if vm.settings.shutdown_service
                else ErrorCode.SHUTDOWN_DISABLED
            )
            message = f"VM {vm.name} cannot shut down, as {reason}: turn it off."
            return Declined(code, message, remedies=(turn_off,))
        return write_stop(core_state, vm, self.body.timeout_s)


@dataclass(frozen=True, slots=True)
class GiveUpShutdown(InternalPlan):
    """Record why a guest does not shut down. It is then turned off."""

    vm: VmName
    epoch: Epoch
    reason: str

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not vm.live or vm.epoch != self.epoch or vm.shutdown_failure:
            return None
        return WriteSet(
            puts=((vm_key(vm.name), replace(vm, shutdown_failure=self.reason).data()),),
            log_entries=(power_entries.not_shut_down(vm.name, vm.owner, vm.epoch, self.reason),),
        )

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.vm)


class PowerReconciler:
    """Repeats the orders until they have had their effect. A new leader restarts the timeouts."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._ordered_paused: set[VmName] = set()
        self._shutting_down_since: dict[VmName, tuple[Epoch, float]] = {}

    def forget(self, vm: VmName) -> None:
        self._ordered_paused.discard(vm)
        self._shutting_down_since.pop(vm, None)

    def reconcile_pause(self, row: VmRow, agent: Agent) -> bool:
        """Pause or resume a guest that is to stay on. Return whether it is as its row says."""
        self._shutting_down_since.pop(row.name, None)
        report = agent.vms.get(row.name)
        is_held = report is not None and Hold.SUSPEND in report.holds
        # The report can be older than the last order.
        if is_held == row.paused == (row.name in self._ordered_paused):
            return True
        (self._ordered_paused.add if row.paused else self._ordered_paused.discard)(row.name)
        header = self._context.header(agent)
        order = messages.PauseVm(*header, vm=row.name, epoch=row.epoch, is_paused=row.paused)
        self._context.send(agent, order)
        return False

    def shut_down(self, row: VmRow, agent: Agent) -> bool:
        """Advance the shutdown of a VM that must stop. Return False if it is to be turned off."""
        state = self._context.state
        timeout_s = shutdown_timeout_s(row, state.cache.group(row.name))
        if not timeout_s or row.shutdown_failure or not agent.is_online(row.name, row.epoch):
            return False
        if row.spec.guest is None and row.settings.shutdown_service:
            return False  # a synthetic guest has nothing to finish
        epoch, since = self._shutting_down_since.get(row.name, (None, 0.0))
        if epoch != row.epoch:
            self._shutting_down_since[row.name] = row.epoch, (since := state.now)
        reason = preconditions.missing_shutdown_service(row)
        if state.now - since >= timeout_s:
            reason = f"it was still running after {timeout_s:g} s"
        if reason:
            self._context.writer.put(GiveUpShutdown(row.name, row.epoch, reason))
        else:
            self._context.send(
                agent,
                messages.ShutDownVm(*self._context.header(agent), vm=row.name, epoch=row.epoch),
            )
        return True
