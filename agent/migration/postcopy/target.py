"""S14, the target: the guest runs here, and what it lacks is asked for from the source.

The commit is behind both: who has the VM is not in question any more. What is, is its memory. A
source that is gone takes the missing pages along, and with them the VM, which is said.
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


def why_not_missing(reason: str) -> str:
    return f"Missing pages cannot be served here: {reason}"


def awaits_late(state: Digesting | Received | Opening | Prepared) -> bool:
    """Whether it waits for what the guest wrote after its missing pages were named."""
    return state.missing is not None and not state.missing.has_late


def takes_names(state: State) -> TypeGuard[Receiving | Received]:
    """Whether pages may be named as missing: after the rounds, and again until the late ones."""
    return isinstance(state, Receiving) or (isinstance(state, Received) and awaits_late(state))


def compared(missing: Missing, order: Reserve) -> Next:
    """S9: the source has the digest of all that is not missing here."""
    digests = DigestMemory(order.attempt, order.verify)
    return Digesting(missing), (digests,) if missing.has_late else ()


def _known(state: Resuming, pages: int, order: Reserve, context: NodeContext, now: float) -> Next:
    """S9 took longer than the commit."""
    assert state.pull is not None
    ended = replace(state.ended, parts=(Part("last pages", max(0.0, now - state.since_s)),))
    pulled = replace(state.pull, left_pages=pages, awaits_late=False)
    release = SetHolds(order.vm, state.epoch, released(context.holds, Hold.ATTEMPT))
    return Resuming(ended, state.epoch, now, pulled), (release,)


def pull(
    state: Resuming | Pulling, event: Event, order: Reserve, context: NodeContext, now: float
) -> Next:
    """What happens between the commit and the last page."""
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
            # It may be alive and cut off from the coordinator alone: what it still sends is good.
            pulled = replace(pulled, has_left=True)
            if pulled.broken_s is not None:
                return _lose(state, pulled, reason, ended, order)
            return replace(state, pull=pulled), ()
        case DeadlinePassed() if pulled.broken_s is not None:
            reason = f"it could not be reached for {context.limits.pull_grace_s:g} s."
            return _lose(state, pulled, reason, ended, order)
    return state, ()


def _over(ended: Ended, order: Reserve, *actions: Action) -> Next:
    return Done(ended), (CloseAttempt(order.attempt), *actions, SendToCoordinator(ended))


def _lose(
    state: Resuming | Pulling, pulled: Pull, reason: str, ended: Ended, order: Reserve
) -> Next:
    """Nobody has the pages any more. The guest must not go on without them."""
    why = (
        f"The source was lost with {pulled.left_pages} pages that had not come ({reason})"
        f" The memory of {order.vm} is gone."
    )
    return _over(ended, order, LoseVm(order.vm, state.epoch, why))
