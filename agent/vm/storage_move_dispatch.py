"""Routes storage migration orders and events to the state machine of each VM."""

from agent.actions import SwitchStorage
from agent.events import MirrorEvent
from agent.vm.registry import Outcome, Phase, Vm, Vms
from agent.vm.storage_move import Asked, MoveEvent, absent, refused, step
from protocol.messages import MoveOrder, MoveStorage


def told(vms: Vms, order: MoveOrder) -> Outcome:
    here = vms.vms.get(order.vm)
    if here is None or here.epoch != order.epoch or here.phase is not Phase.HERE:
        return [*absent(order)]
    if isinstance(order, MoveStorage) and here.move is None:
        both = sorted(set(order.spec.volumes) & set(here.spec.volumes))
        if both:  # never copy a VM's files onto themselves
            return [*refused(order, f"{order.vm} already has files on {both[0]}.")]
    return _fed(here, order)


def happened(vms: Vms, event: MirrorEvent) -> Outcome:
    here = vms.vms.get(event.vm)
    return [] if here is None else _fed(here, event)


def again(vms: Vms) -> Outcome:
    """Repeat the report of every move, for a leader that may have missed one."""
    return [said for _, here in sorted(vms.vms.items()) for said in _fed(here, Asked())]


def _fed(here: Vm, event: MoveEvent) -> Outcome:
    here.move, done = step(here.move, event)
    for action in done:
        if isinstance(action, SwitchStorage):
            here.spec = action.spec
    return [*done]
