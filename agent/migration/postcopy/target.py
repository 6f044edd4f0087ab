"""The target's post-copy transitions (S14): the guest runs while missing pages are fetched.

The migration is already committed, so ownership is settled. If the source is lost, the missing
pages are lost with it, and the VM is reported as failed.
"""

from dataclasses import replace
from typing import TypeGuard

from agent.actions import Action, CloseAttempt, DigestMemory, SendToCoordinator, SetHolds
from agent.migration.context import DeadlinePassed, NodeContext
from agent.migration.postcopy.events import (
    LateLanded,
    LoseVm,
    PeerLeft,
    PullBroke,
    PullDone,
    PullJoined,
)
from agent.migration.target_states import (
    Digesting,
    Done,
    Event,
    Missing,
    Next,
    Opening,
    Prepared,
    Pull,
    Pulling,
    Received,
    Receiving,
    Resuming,
    State,
)
from agent.vm.holds import released
from protocol.messages import Ended, Part, Reserve
from protocol.names import Hold
from protocol.units import plural


def why_not_missing(reason: str) -> str:
    return f"The target cannot fetch missing pages: {reason}"


def awaits_late(state: Digesting | Received | Opening | Prepared) -> bool:
    """Return whether the state is still waiting for the late pages."""
    return state.missing is not None and not state.missing.has_late


def takes_names(state: State) -> TypeGuard[Receiving | Received]:
    """Return whether a discard bitmap is valid now: after the rounds and before the late pages."""
    return isinstance(state, Receiving) or (isinstance(state, Received) and awaits_late(state))


def compared(missing: Missing, order: Reserve) -> Next:
    """Verify the pages that are present (S9).

    The digest starts once the late pages have arrived.
    """
    digests = DigestMemory(order.attempt, order.verify)
    return Digesting(missing), (digests,) if missing.has_late else ()


def _known(state: Resuming, pages: int, order: Reserve, context: NodeContext, now: float) -> Next:
    """Resume the guest when the late pages (S9) arrive after the commit."""
    assert state.pull is not None
    ended = replace(state.ended, parts=(Part("last pages", max(0.0, now - state.since_s)),))
    pulled = replace(state.pull, left_pages=pages, awaits_late=False)
    release = SetHolds(order.vm, state.epoch, released(context.holds, Hold.ATTEMPT))
    return Resuming(ended, state.epoch, now, pulled), (release,)


def pull(
    state: Resuming | Pulling, event: Event, order: Reserve, context: NodeContext, now: float
) -> Next:
    """Handle an event between the commit and the arrival of the last page."""
    ended, pulled = replace(state.ended, term=context.term), state.pull
    if pulled is None or pulled.is_done:
        return state, ()
    match event:
        case LateLanded(_, pages) if isinstance(state, Resuming) and pulled.awaits_late:
            return _known(state, pages, order, context, now)
        case PullDone() if isinstance(state, Resuming):
            return replace(state, pull=replace(pulled, is_done=True)), ()
        case PullDone():
            return _over(ended, order)
        case PullJoined():
            return replace(state, pull=replace(pulled, broken_s=None)), ()
        case PullBroke(_, reason, is_over, left):
            since_s = now if pulled.broken_s is None else pulled.broken_s
            pulled = replace(pulled, left_pages=left, broken_s=since_s)
            if is_over or pulled.has_left:
                return _lose(state, pulled, reason, ended, order)
            return replace(state, pull=pulled), ()
        case PeerLeft(reason):
            # The source may only be cut off from the coordinator, and the pages that it sends are
            # valid.
            pulled = replace(pulled, has_left=True)
            if pulled.broken_s is not None:
                return _lose(state, pulled, reason, ended, order)
            return replace(state, pull=pulled), ()
        case DeadlinePassed() if pulled.broken_s is not None:
            reason = f"it was unreachable for {context.limits.pull_grace_s:g} s."
            return _lose(state, pulled, reason, ended, order)
    return state, ()


def _over(ended: Ended, order: Reserve, *actions: Action) -> Next:
    return Done(ended), (CloseAttempt(order.attempt), *actions, SendToCoordinator(ended))


def _lose(
    state: Resuming | Pulling, pulled: Pull, reason: str, ended: Ended, order: Reserve
) -> Next:
    """Fail the VM: its missing pages are lost, and the guest must not continue without them."""
    why = (
        f"Lost the source with {plural(pulled.left_pages, 'page')} still missing ({reason}) The "
        f"memory of {order.vm} is lost."
    )
    return _over(ended, order, LoseVm(order.vm, state.epoch, why))
