"""Saves a VM: pause the guest, write its memory to a file, then stop it.

If anything fails before the file is complete, the guest resumes unchanged.
"""

from agent.actions import Log, SetHolds
from agent.events import GuestIoDrained, GuestPaused, PauseFailed
from agent.storage.reports import not_saved
from agent.vm.holds import with_hold, without_hold
from agent.vm.registry import Outcome, Phase, VmRecord, VmRegistry
from agent.vm.save_events import RemoveState, SaveEvent, SavePhase, StateWritten, WriteState
from protocol.messages import DropState, SaveVm
from protocol.names import Hold


def on_order(vms: VmRegistry, order: SaveVm | DropState, is_migrating: bool) -> Outcome:
    """Handle an order to save a VM or to delete its saved state."""
    record = vms.vms.get(order.vm)
    if isinstance(order, DropState):
        return [] if record is not None else [RemoveState(order.vm, order.spec)]
    if (
        record is None
        or record.epoch != order.epoch
        or record.phase in (Phase.CREATING, Phase.LEAVING)
    ):
        return vms.stop(order.vm, order.epoch)
    if record.spec.saved is not None:
        return vms.stop(order.vm, order.epoch)  # never resumed, so the saved file is still valid
    if record.saving is not None or is_migrating or record.phase is not Phase.HERE:
        return []  # the order is repeated, whereas a failure could have the VM turned off
    if Hold.FAULT in record.holds:
        return [not_saved(record.vm, record.epoch, record.fault_reason)]
    record.saving, record.holds = SavePhase.PAUSING, with_hold(record.holds, Hold.OPERATOR)
    return [SetHolds(record.vm, record.epoch, record.holds)]


def on_guest_paused(vms: VmRegistry, event: GuestPaused | GuestIoDrained) -> Outcome:
    """Start writing once the guest is paused and all its disk replies are in its memory."""
    record = vms.vms.get(event.vm)
    if record is None or record.saving is not SavePhase.PAUSING or record.phase is not Phase.HERE:
        return []
    if isinstance(event, GuestPaused) and event.unanswered:
        return []
    record.saving = SavePhase.WRITING
    return [WriteState(record.vm, record.epoch)]


def on_pause_failed(vms: VmRegistry, event: PauseFailed) -> Outcome:
    record = vms.vms.get(event.vm)
    if record is None or record.saving is not SavePhase.PAUSING or record.phase is not Phase.HERE:
        return []
    return _resume_unsaved(record, event.reason)


def on_event(vms: VmRegistry, event: SaveEvent) -> Outcome:
    record = vms.vms.get(event.vm)
    if record is None or record.saving is not SavePhase.WRITING or record.phase is not Phase.HERE:
        return []  # the VM was stopped for another reason in the meantime
    if isinstance(event, StateWritten):
        return vms.on_saved(record)
    return _resume_unsaved(record, event.reason)


def _resume_unsaved(record: VmRecord, reason: str) -> Outcome:
    record.saving, record.holds = None, without_hold(record.holds, Hold.OPERATOR)
    log = Log("error", f"Saving failed; the guest resumes: {reason}", record.vm)
    resume = SetHolds(record.vm, record.epoch, record.holds)
    return [log, resume, not_saved(record.vm, record.epoch, reason)]
