"""The source's post-copy transitions: sending the discard bitmap (S7) and serving pages (S14).

After the commit this node never runs the guest again. It stops the worker and closes the disks, and
keeps the memory until the target has all pages or will never request more.
"""

from dataclasses import replace

from agent.actions import CloseAttempt, DestroyVm, SendToCoordinator, SendToPeer
from agent.events import PeerSaid, VmDestroyed
from agent.migration.context import DeadlinePassed, NodeContext, VmLost
from agent.migration.postcopy.events import (
    EndGuest,
    MapDrawn,
    NameAgain,
    PeerLeft,
    PullBroke,
    PullJoined,
    PullServed,
    SendLate,
    ServePages,
    Superseded,
)
from agent.migration.source_states import (
    Done,
    Event,
    Leaving,
    Listing,
    Next,
    PrecopyProgress,
    Serving,
    Switchover,
    progress,
)
from protocol.messages import (
    Ended,
    Migrate,
    MigrationMessage,
    MissingNamed,
    MissingTaken,
    OpenStorage,
    RoundRecord,
    StorageOpened,
)
from protocol.names import Step, Verify

LATE_S = 0.001
"""Time budget for sending late pages: about the cost of discarding them, at microseconds per run
for hundreds of runs.
"""


def listing(state: Listing, event: Event, order: Migrate, context: NodeContext) -> Next | None:
    """Have the target discard the dirty pages while the guest still runs (S7).

    Storage (S10) is also opened early if no other node has to release a disk and nothing is
    verified. Return None to use the default handling.

    The caller pauses the guest once the state is `ready` and a leader is connected.
    """
    match event:
        case MapDrawn(_, parts):
            named: tuple[MigrationMessage, ...] = (*parts, MissingNamed(order.attempt))
            return state, tuple(SendToPeer(order.attempt, message) for message in named)
        case PeerSaid(_, MissingTaken(_, pages, reason)) if not state.opening:
            if reason:
                return replace(state, precopy=_without(state.precopy, reason), ready=True), ()
            if pages and not state.again:  # the guest kept writing during the discard
                return replace(state, again=True), (NameAgain(order.attempt),)
            if context.has_files or order.verify is not Verify.OFF:
                return replace(state, ready=True), ()
            opens = SendToPeer(order.attempt, OpenStorage(order.attempt, order.epoch))
            return replace(state, opening=True), (opens,)
        case PeerSaid(_, StorageOpened()) if state.opening:
            precopy = replace(state.precopy, opened=True)
            return replace(state, precopy=precopy, opening=False, ready=True), ()
    return None


def _without(precopy: PrecopyProgress, reason: str) -> PrecopyProgress:
    """Fall back to a pre-copy switchover and add the cause to the stop reason."""
    note = f"Fell back to pre-copy because the target reported: {reason}"
    return replace(precopy, post_copy=False, stop_reason=f"{precopy.stop_reason} {note}")


def late(precopy: PrecopyProgress, order: Migrate) -> SendLate:
    """Build the action for the late pages (S9), limited to what is faster to send than to
    discard.
    """
    seconds = sum(record.seconds for record in precopy.rounds)
    pages = sum(record.pages for record in precopy.rounds)
    most = int(pages / seconds * LATE_S) if seconds > 0 else 0
    return SendLate(order.attempt, len(precopy.rounds), most)


def committed(
    switchover: Switchover,
    ended: Ended,
    served: RoundRecord | None,
    order: Migrate,
    context: NodeContext,
) -> Next:
    """Start serving pages after the commit (S11), unless the target already has them all."""
    state = Serving(ended, switchover.precopy)
    if served is not None:
        return _served(state, served, order, context)
    precopy = switchover.precopy
    told = progress(order, context, Step.PULL, precopy, precopy.rounds[-1], parts=ended.parts)
    return state, (EndGuest(order.vm), ServePages(order.attempt), told)


def serve(state: Serving, event: Event, order: Migrate, context: NodeContext, now: float) -> Next:
    """Serve pages until the target has them all or is known to need no more."""
    match event:
        case PullServed(_, record):
            return _served(state, record, order, context)
        case PullJoined():
            return replace(state, broken_s=None), ()
        case PullBroke(is_over=True) | Superseded() | DeadlinePassed():
            return _leave(state, order)
        case PullBroke():
            if state.has_left:
                return _leave(state, order)
            return (state if state.broken_s is not None else replace(state, broken_s=now)), ()
        case PeerLeft():
            # The target may only be cut off from the coordinator, so keep serving while it is
            # connected.
            gone = replace(state, has_left=True)
            return (gone, ()) if state.broken_s is None else _leave(gone, order)
        case VmLost():
            ended = replace(state.ended, term=context.term)
            return Done(ended), (CloseAttempt(order.attempt), SendToCoordinator(ended))
        case VmDestroyed():
            return state, ()
    return state, ()


def _served(state: Serving, record: RoundRecord, order: Migrate, context: NodeContext) -> Next:
    precopy = replace(state.precopy, rounds=(*state.precopy.rounds, record))
    # Pages that the digest did not cover were sent afterwards, always with a checksum.
    proven = order.verify is not Verify.OFF
    ended = replace(state.ended, verified=proven or None, rounds=precopy.rounds)
    state = replace(state, precopy=precopy, ended=ended)
    after, actions = _leave(state, order)
    return after, (progress(order, context, Step.PULL, precopy, record), *actions)


def _leave(state: Serving, order: Migrate) -> Next:
    return Leaving(state.ended), (CloseAttempt(order.attempt), DestroyVm(order.vm, moved=True))
