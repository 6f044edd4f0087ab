"""The target's post-copy transitions (S14): the guest runs while missing pages are fetched.

The migration is already committed, so ownership is settled. If the source is lost, the missing
pages are lost with it, and the VM is reported as failed.
"""

from dataclasses import replace
from typing import TypeGuard

from agent.actions import Action, CloseAttempt, DigestMemory, SendToCoordinator, SetHolds
from agent.migration.context import DeadlinePassed, NodeContext
from agent.migration.postcopy.events import (
    FetchProgressed,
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
    page_timeout_s,
)
from agent.vm.holds import without_hold
from protocol.messages import BlackoutPart, Ended, Reserve, RoundRecord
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
    fetch = replace(state.fetch, left_pages=pages, progress_s=now, awaits_late=False)
    release = SetHolds(order.vm, state.epoch, without_hold(context.holds, Hold.ATTEMPT))
    return Resuming(ended, state.epoch, now, fetch), (release,)


def step_fetching(
    state: Resuming | FetchingPages, event: Event, order: Reserve, context: NodeContext, now: float
) -> StepResult:
    """Handle an event between the commit and the arrival of the last page."""
    ended, fetch = replace(state.ended, term=context.term), state.fetch
    if fetch is None or fetch.is_done:
        return state, ()
    if isinstance(state, Resuming) and fetch.awaits_late:
        # If the guest is lost now, it has been paused until then.
        ended = replace(ended, parts=(BlackoutPart("last pages", max(0.0, now - state.since_s)),))
    match event:
        case LatePagesArrived(_, pages) if isinstance(state, Resuming) and fetch.awaits_late:
            return _on_late_pages(state, pages, order, context, now)
        case PostcopyDone() if isinstance(state, Resuming):
            ended = _with_result(state.ended, event)
            return replace(state, ended=ended, fetch=replace(fetch, is_done=True)), ()
        case PostcopyDone():
            return _finish(_with_result(ended, event), order)
        case FetchProgressed(_, left_pages, record, has_long_wait, is_receiving):
            fetch = _with_left_pages(fetch, left_pages, now)
            if is_receiving:
                fetch = replace(fetch, progress_s=now)
            fetch = replace(fetch, record=record, has_long_wait=has_long_wait)
            return replace(state, fetch=fetch), ()
        case PostcopyConnected():
            return replace(state, fetch=replace(fetch, is_broken=False)), ()
        case PostcopyDisconnected(_, reason, is_final, left_pages):
            fetch = replace(_with_left_pages(fetch, left_pages, now), is_broken=True)
            if is_final or fetch.has_left:
                return _fail_vm(state, fetch, reason, ended, order)
            return replace(state, fetch=fetch), ()
        case PeerLeft(reason):
            # The source may only be cut off from the coordinator, and the pages that it sends are
            # valid.
            fetch = replace(fetch, has_left=True)
            if fetch.is_broken:
                return _fail_vm(state, fetch, reason, ended, order)
            return replace(state, fetch=fetch), ()
        case DeadlinePassed():
            reason = f"no page arrived for {page_timeout_s(fetch, context.limits):g} s"
            if fetch.has_left:
                reason = f"node {order.source.node} was removed from the cluster, and {reason}"
            return _fail_vm(state, fetch, f"{reason}.", ended, order)
    return state, ()


def is_guest_stalled(state: State) -> bool:
    """Return whether the guest has long been waiting for a page."""
    return isinstance(state, FetchingPages) and state.fetch.has_long_wait


def _with_left_pages(fetch: FetchProgress, left_pages: int, now: float) -> FetchProgress:
    progress_s = now if left_pages < fetch.left_pages else fetch.progress_s
    return replace(fetch, left_pages=left_pages, progress_s=progress_s)


def _with_result(ended: Ended, done: PostcopyDone) -> Ended:
    verified = False if done.stale_pages else ended.verified
    return replace(_with_record(ended, done.record), digest=done.digest, verified=verified)


def _with_record(ended: Ended, record: RoundRecord | None) -> Ended:
    """Add the target's own figures, since the source may never report the round."""
    return ended if record is None else replace(ended, rounds=(record,))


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
    ended = replace(_with_record(ended, fetch.record), stop_reason=message)
    return _finish(ended, order, LoseVm(order.vm, state.epoch, message))
