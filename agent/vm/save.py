"""Saves a VM: pause the guest, write its memory to a file, then stop it.

If anything fails before the file is complete, the guest resumes unchanged.
"""

from agent.actions import Log, SetHolds
from agent.events import GuestPaused, GuestSettled
from agent.storage.reports import not_saved
from agent.vm.holds import held, released
from agent.vm.registry import Outcome, Phase, Vm, Vms
from agent.vm.save_events import RemoveState, SaveEvent, Saving, StateWritten, WriteState
from protocol.messages import DropState, SaveVm
from protocol.names import Hold


def told(vms: Vms, order: SaveVm | DropState, moves: bool) -> Outcome:
    """Handle an order to save a VM or to delete its saved state."""
    here = vms.vms.get(order.vm)
    if isinstance(order, DropState):
        return [] if here is not None else [RemoveState(order.vm, order.spec)]
    if here is None or here.epoch != order.epoch or here.phase in (Phase.CREATING, Phase.LEAVING):
        return vms.stop(order.vm, order.epoch)
    if here.spec.saved is not None:
        return vms.stop(order.vm, order.epoch)  # never resumed, so the saved file is still valid
    if here.saving is not None:
        return []
    if why := _why_not(here, moves):
        return [not_saved(here.vm, here.epoch, why)]
    here.saving, here.holds = Saving.PAUSING, held(here.holds, Hold.OPERATOR)
    return [SetHolds(here.vm, here.epoch, here.holds)]


def _why_not(here: Vm, moves: bool) -> str:
    if moves or here.phase is not Phase.HERE:
        return "it is being migrated"
    return "its disk is not responding" if Hold.FAULT in here.holds else ""


def stands(vms: Vms, event: GuestPaused | GuestSettled) -> Outcome:
    """Start writing once the guest is paused and all its disk replies are in its memory."""
    here = vms.vms.get(event.vm)
    if here is None or here.saving is not Saving.PAUSING or here.phase is not Phase.HERE:
        return []
    if isinstance(event, GuestPaused) and event.unanswered:
        return []
    here.saving = Saving.WRITING
    return [WriteState(here.vm, here.epoch)]


def happened(vms: Vms, event: SaveEvent) -> Outcome:
    here = vms.vms.get(event.vm)
    if here is None or here.saving is not Saving.WRITING or here.phase is not Phase.HERE:
        return []  # the VM was stopped for another reason in the meantime
    if isinstance(event, StateWritten):
        return vms.saved(here)
    here.saving, here.holds = None, released(here.holds, Hold.OPERATOR)
    note = Log("error", f"Saving failed; the guest resumes: {event.reason}", here.vm)
    goes_on = SetHolds(here.vm, here.epoch, here.holds)
    return [note, goes_on, not_saved(here.vm, here.epoch, event.reason)]
