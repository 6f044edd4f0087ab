"""The source's post-copy transitions: sending the discard bitmap (S7) and serving pages (S14).

After the commit this node never runs the guest again. It stops the worker and closes the disks, and
keeps the memory until the target has all pages or will never request more.
"""

from collections.abc import Sequence
from dataclasses import replace

from agent.actions import CloseAttempt, DestroyVm, SendToCoordinator, SendToPeer
from agent.events import PeerMessageReceived, VmDestroyed
from agent.migration.context import DeadlinePassed, NodeContext, VmLost
from agent.migration.postcopy.events import (
    DiscardBitmapReady,
    PeerLeft,
    PostcopyConnected,
    PostcopyDisconnected,
    PostcopyServed,
    RescanDirty,
    SendLatePages,
    ServePages,
    ServingProgressed,
    StopWorker,
    Superseded,
)
from agent.migration.source_states import (
    CleaningUp,
    Done,
    Event,
    PrecopyProgress,
    PreparingPostcopy,
    ServingPages,
    StepResult,
    Switchover,
    progress_report,
)
from protocol.messages import (
    DiscardReply,
    DiscardRequest,
    Ended,
    Migrate,
    MigrationMessage,
    OpenStorage,
    RoundRecord,
    StorageOpened,
)
from protocol.names import PAGE_BYTES, Step, Verify

LATE_PAGES_BUDGET_S = 0.001
"""Time budget for sending late pages: about the cost of discarding them, at microseconds per run
for hundreds of runs.
"""

RUN_COST_S = 8e-6
"""What it costs a target to discard and to install one more run of pages."""

GAP_PAGES_MAX = 2


def gap_pages(rounds: Sequence[RoundRecord]) -> int:
    """Return how many clean pages are faster to send again than to skip, on this link."""
    seconds = sum(record.seconds for record in rounds)
    # Post-copy does not compress, so only what was on the wire shows its speed.
    wire_pages = sum(record.wire_bytes for record in rounds) / PAGE_BYTES
    return min(GAP_PAGES_MAX, int(wire_pages / seconds * RUN_COST_S)) if seconds > 0 else 0


def step_preparing(
    state: PreparingPostcopy, event: Event, order: Migrate, context: NodeContext
) -> StepResult | None:
    """Have the target discard the dirty pages while the guest still runs (S7).

    Storage (S10) is also opened early if no other node has to release a disk and nothing is
    verified. Return None to use the default handling.

    The caller pauses the guest once the state is `ready` and a leader is connected.
    """
    match event:
        case DiscardBitmapReady(_, parts):
            messages: tuple[MigrationMessage, ...] = (*parts, DiscardRequest(order.attempt))
            return state, tuple(SendToPeer(order.attempt, message) for message in messages)
        case PeerMessageReceived(_, DiscardReply(_, pages)) if not state.opening:
            if pages and not state.second_bitmap:  # the guest kept writing during the discard
                return replace(state, second_bitmap=True), (RescanDirty(order.attempt),)
            if not context.can_prepare_early(order.verify):
                return replace(state, ready=True), ()
            open_storage = SendToPeer(order.attempt, OpenStorage(order.attempt, order.epoch))
            return replace(state, opening=True), (open_storage,)
        case PeerMessageReceived(_, StorageOpened()) if state.opening:
            precopy = replace(state.precopy, storage_opened=True)
            return replace(state, precopy=precopy, opening=False, ready=True), ()
    return None


def build_late_pages_action(precopy: PrecopyProgress, order: Migrate) -> SendLatePages:
    """Build the action for the late pages (S9), limited to what is faster to send than to
    discard.
    """
    seconds = sum(record.seconds for record in precopy.rounds)
    pages = sum(record.pages for record in precopy.rounds)
    pages_max = int(pages / seconds * LATE_PAGES_BUDGET_S) if seconds > 0 else 0
    return SendLatePages(order.attempt, len(precopy.rounds), pages_max)


def on_committed(
    switchover: Switchover,
    ended: Ended,
    served: RoundRecord | None,
    order: Migrate,
    context: NodeContext,
) -> StepResult:
    """Start serving pages after the commit (S11), unless the target already has them all."""
    state = ServingPages(ended, switchover.precopy)
    if served is not None:
        return _on_served(state, served, order, context)
    precopy = switchover.precopy
    report = progress_report(
        order, context, Step.PULL, precopy, precopy.rounds[-1], parts=ended.parts
    )
    return state, (StopWorker(order.vm), ServePages(order.attempt), report)


def step_serving(
    state: ServingPages, event: Event, order: Migrate, context: NodeContext, now: float
) -> StepResult:
    """Serve pages until the target has them all or is known to need no more."""
    match event:
        case PostcopyServed(_, record):
            return _on_served(state, record, order, context)
        case ServingProgressed(_, sent, remaining):
            share = sent / max(1, sent + remaining)
            report = progress_report(
                order, context, Step.PULL, state.precopy, moved_pages=sent, fetched_share=share
            )
            return state, (report,)
        case PostcopyConnected():
            return replace(state, broken_s=None), ()
        case PostcopyDisconnected(is_final=True) | Superseded() | DeadlinePassed():
            return _clean_up(state, order)
        case PostcopyDisconnected():
            if state.has_left:
                return _clean_up(state, order)
            return (state if state.broken_s is not None else replace(state, broken_s=now)), ()
        case PeerLeft():
            # The target may only be cut off from the coordinator, so keep serving while it is
            # connected.
            gone = replace(state, has_left=True)
            return (gone, ()) if state.broken_s is None else _clean_up(gone, order)
        case VmLost():
            ended = replace(state.ended, term=context.term)
            return Done(ended), (CloseAttempt(order.attempt), SendToCoordinator(ended))
        case VmDestroyed():
            return state, ()
    return state, ()


def _on_served(
    state: ServingPages, record: RoundRecord, order: Migrate, context: NodeContext
) -> StepResult:
    precopy = replace(state.precopy, rounds=(*state.precopy.rounds, record))
    # Pages that the digest did not cover were sent afterwards, always with a checksum.
    verified = order.verify is not Verify.OFF
    ended = replace(state.ended, verified=verified or None, rounds=precopy.rounds)
    state = replace(state, precopy=precopy, ended=ended)
    after, actions = _clean_up(state, order)
    report = progress_report(order, context, Step.PULL, precopy, record, fetched_share=1.0)
    return after, (report, *actions)


def _clean_up(state: ServingPages, order: Migrate) -> StepResult:
    destroy = DestroyVm(order.vm, moved=True, checks_memory=order.checks_memory)
    return CleaningUp(state.ended), (CloseAttempt(order.attempt), destroy)
