"""The target's post-copy transitions (S14): the guest runs while missing pages are fetched.

The migration is already committed, so ownership is settled. If the source is lost, the missing
pages are lost with it, and the VM is reported as failed.
"""

from dataclasses import replace
from typing import TypeGuard

from agent.actions import Action, CloseAttempt, DigestMemory, SendToCoordinator, SetHolds
from agent.migration.context import DeadlinePassed, NodeContext
from agent.migration.postcopy.events import (
    LatePagesArrived,
    LoseVm,
    PeerLeft,
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyDone,
)
from agent.migration.target_states import (
    Digesting,
    Done,
    Event,
    FetchingPages,
    FetchProgress,
    Missing,
    OpeningDisks,
    Prepared,
    Received,
    Receiving,
    Resuming,
    State,
    StepResult,
)
from agent.vm.holds import without_hold
from protocol.messages import BlackoutPart, Ended, Reserve
from protocol.names import Hold
from protocol.units import plural


def discard_failure_message(reason: str) -> str:
    return f"The target cannot fetch missing pages: {reason}"


def awaits_late(state: Digesting | Received | OpeningDisks | Prepared) -> bool:
    """Return whether the state is still waiting for the late pages."""
    return state.missing is not None and not state.missing.has_late


def accepts_discards(state: State) -> TypeGuard[Receiving | Received]:
    """Return whether a discard bitmap is valid now: after the rounds and before the late pages."""
    return isinstance(state, Receiving) or (isinstance(state, Received) and awaits_late(state))


def start_verification(missing: Missing, order: Reserve) -> StepResult:
    """Verify the pages that are present (S9).

    The digest starts once the late pages have arrived.
    """
    digest_action = DigestMemory(order.attempt, order.verify)
    return Digesting(missing), (digest_action,) if missing.has_late else ()


def _on_late_pages(
    state: Resuming, pages: int, order: Reserve, context: NodeContext, now: float
) -> StepResult:
    """Resume the guest when the late pages (S9) arrive after the commit."""
    assert state.fetch is not None
    ended = replace(state.ended, parts=(BlackoutPart("last pages", max(0.0, now - state.since_s)),))
    fetch = replace(state.fetch, left_pages=pages, awaits_late=False)
    release = SetHolds(order.vm, state.epoch, without_hold(context.holds, Hold.ATTEMPT))
    return Resuming(ended, state.epoch, now, fetch), (release,)


def step_fetching(
    state: Resuming | FetchingPages, event: Event, order: Reserve, context: NodeContext, now: float
) -> StepResult:
    """Handle an event between the commit and the arrival of the last page."""
    ended, fetch = replace(state.ended, term=context.term), state.fetch
    if fetch is None or fetch.is_done:
        return state, ()
    match event:
        case LatePagesArrived(_, pages) if isinstance(state, Resuming) and fetch.awaits_late:
            return _on_late_pages(state, pages, order, context, now)
        case PostcopyDone() if isinstance(state, Resuming):
            ended = _with_result(state.ended, event)
            return replace(state, ended=ended, fetch=replace(fetch, is_done=True)), ()
        case PostcopyDone():
            return _finish(_with_result(ended, event), order)
        case PostcopyConnected():
            return replace(state, fetch=replace(fetch, broken_s=None)), ()
        case PostcopyDisconnected(_, reason, is_final, left):
            since_s = now if fetch.broken_s is None else fetch.broken_s
            fetch = replace(fetch, left_pages=left, broken_s=since_s)
            if is_final or fetch.has_left:
                return _fail_vm(state, fetch, reason, ended, order)
            return replace(state, fetch=fetch), ()
        case PeerLeft(reason):
            # The source may only be cut off from the coordinator, and the pages that it sends are
            # valid.
            fetch = replace(fetch, has_left=True)
            if fetch.broken_s is not None:
                return _fail_vm(state, fetch, reason, ended, order)
            return replace(state, fetch=fetch), ()
        case DeadlinePassed() if fetch.broken_s is not None:
            reason = f"it was unreachable for {context.limits.pull_grace_s:g} s."
            return _fail_vm(state, fetch, reason, ended, order)
    return state, ()


def _with_result(ended: Ended, done: PostcopyDone) -> Ended:
    verified = False if done.stale_pages else ended.verified
    return replace(ended, digest=done.digest, verified=verified)


def _finish(ended: Ended, order: Reserve, *actions: Action) -> StepResult:
    return Done(ended), (CloseAttempt(order.attempt), *actions, SendToCoordinator(ended))


def _fail_vm(
    state: Resuming | FetchingPages, fetch: FetchProgress, reason: str, ended: Ended, order: Reserve
) -> StepResult:
    """Fail the VM: its missing pages are lost, and the guest must not continue without them."""
    message = (
        f"Lost the source with {plural(fetch.left_pages, 'page')} still missing ({reason}) The "
        f"memory of {order.vm} is lost."
    )
    return _finish(
        replace(ended, stop_reason=message), order, LoseVm(order.vm, state.epoch, message)
    )
