"""Carries out the orders to pause, resume or shut down a guest. The coordinator repeats them."""

from agent.actions import PressPowerButton, SetHolds
from agent.vm.holds import with_hold, without_hold
from agent.vm.registry import Outcome, Phase, VmRecord, VmRegistry
from protocol.messages import PauseVm, ShutDownVm
from protocol.names import Hold, VmName


def on_order(vms: VmRegistry, order: PauseVm | ShutDownVm, is_migrating: bool) -> Outcome:
    record = vms.vms.get(order.vm)
    if record is None or record.epoch != order.epoch or record.phase is not Phase.HERE:
        # Repeat the report of a guest that has powered off, in case it was lost.
        is_gone = isinstance(order, ShutDownVm) and record is None
        return vms.stop(order.vm, order.epoch) if is_gone else []
    if is_migrating:
        return []
    if isinstance(order, PauseVm):
        return _set_paused(record, order.is_paused)
    return [*_set_paused(record, False), PressPowerButton(record.vm)]


def take_pause_change(vms: VmRegistry, vm: VmName) -> bool:
    """Return True once after each order, when the guest has stopped or runs as it was told."""
    record = vms.vms.get(vm)
    if record is None or not record.awaits_pause_change or Hold.OPERATOR in record.holds:
        return False
    record.awaits_pause_change = record.running == (Hold.SUSPEND in record.holds)
    return not record.awaits_pause_change


def _set_paused(record: VmRecord, is_paused: bool) -> Outcome:
    if (Hold.SUSPEND in record.holds) == is_paused:
        return []
    record.awaits_pause_change = True
    record.holds = (with_hold if is_paused else without_hold)(record.holds, Hold.SUSPEND)
    return [SetHolds(record.vm, record.epoch, record.holds)]
