"""The target's state machine for a live migration (S3 to S13).

The target may abort on its own until it reports that the disks are open. After that the source may
have requested the commit, so only the coordinator's decision can end the attempt.
"""

from dataclasses import replace

import agent.actions
from agent.actions import (
    Action,
    Announce,
    CloseAttempt,
    CloseStorage,
    DestroyVm,
    DigestMemory,
    LoadDeviceState,
    SendToCoordinator,
    SendToPeer,
    SetHolds,
)
from agent.events import (
    GuestIoDrained,
    GuestPaused,
    GuestResumed,
    HashesProgressed,
    MemoryDigested,
    PeerLost,
    PeerMessageReceived,
    ReserveDone,
    ReserveFailed,
    RoundArrived,
    SourceConnected,
    StorageFailed,
    StorageReady,
    VmDestroyed,
)
from agent.migration.context import (
    DeadlinePassed,
    IllegalEvent,
    LeaderConnected,
    NodeContext,
    VmLost,
    build_ended,
    build_gave_up,
)
from agent.migration.postcopy.events import (
    AfterCommit,
    DiscardPages,
    FetchPages,
    FinishDiscard,
    LatePagesArrived,
    PagesDiscarded,
)
from agent.migration.postcopy.target import (
    accepts_discards,
    awaits_late,
    discard_failure_message,
    start_verification,
    step_fetching,
)
from agent.migration.reconnect_events import AwaitSource, ConnectionBroken, SourceReconnected
from agent.migration.target_states import (
    AbortedLocally,
    AwaitingLastPages,
    AwaitingSource,
    BeforePrepared,
    Digesting,
    Done,
    Event,
    FetchingPages,
    FetchProgress,
    Listening,
    Missing,
    OpeningDisks,
    OpeningDisksEarly,
    Prepared,
    Received,
    Receiving,
    Reserving,
    Resuming,
    RollingBack,
    State,
    StepResult,
    current_step,
    is_opening_storage,
    reconnect_timeout_s,
)
from agent.vm.holds import without_hold
from protocol.messages import (
    Abandoned,
    BlackoutPart,
    Decided,
    DeviceState,
    DiscardReply,
    DiscardRequest,
    Ended,
    MissingPages,
    OpenStorage,
    Reserve,
    Reserved,
    RoundEnded,
    RoundReceived,
    StateReceived,
    StopDecided,
    StorageOpened,
)
from protocol.names import Decision, Epoch, Hold, Verify

IoCompletion = (
    ReserveDone
    | ReserveFailed
    | SourceConnected
    | SourceReconnected
    | RoundArrived
    | MemoryDigested
    | StorageReady
    | StorageFailed
)
"""Completion events of actions that only states before `Prepared` issue."""


def begin(order: Reserve, context: NodeContext) -> StepResult:
    """Return the initial state and the action that reserves the VM."""
    reserve = agent.actions.Reserve(
        order.cluster,
        order.attempt,
        order.vm,
        order.epoch,
        Epoch(order.epoch + 1),
        order.spec,
        order.source.incarnation,
        context.incarnation,
        order.token,
        order.source_certificate,
        checks_memory=order.checks_memory,
    )
    return Reserving(), (reserve,)


def step(
    state: State, event: Event, order: Reserve, context: NodeContext, now: float
) -> StepResult:
    """Return the next state and its actions. Raises `IllegalEvent` for an impossible event."""
    match state, event:
        case Reserving(), ReserveDone():
            return Listening(now), (_report_reserved(order, context),)
        case Listening(), LeaderConnected():
            return state, (_report_reserved(order, context),)
        case _, HashesProgressed():
            return Listening(now) if isinstance(state, Listening) else state, ()
        case Listening(), SourceConnected():
            return Receiving(), ()
        case Receiving(), RoundArrived(_, number, pages):
            load = _load_early(order) if state.in_blackout else ()  # only the last round follows
            return Receiving(number, state.in_blackout), (*load, _ack_round(order, number, pages))
        case Receiving(last_round), PeerMessageReceived(_, StopDecided()):
            return Receiving(last_round, in_blackout=True), ()
        case Receiving(last_round), PeerMessageReceived(
            _, DeviceState(digest=b"", with_storage=True) as device
        ):
            return OpeningDisks() if last_round >= device.round else OpeningDisksEarly(device), (
                _open_storage(order),
            )
        case Receiving(last_round), PeerMessageReceived(_, DeviceState() as device):
            return (
                _on_state_complete(device, order)
                if last_round >= device.round
                else (AwaitingLastPages(device), ())
            )
        case AwaitingLastPages(device), RoundArrived(_, number, pages):
            if number < device.round:
                return state, (_ack_round(order, number, pages),)
            after, actions = _on_state_complete(device, order)
            return after, (_ack_round(order, number, pages), *actions)
        case OpeningDisksEarly(are_open=False), StorageReady():
            return replace(state, are_open=True), ()
        case OpeningDisksEarly(device, are_open), RoundArrived(_, number, pages):
            if number < device.round:
                return state, (_ack_round(order, number, pages),)
            return _on_last_pages_arrived(are_open, order, now)
        case Receiving(), ConnectionBroken(_, reason) if context.limits.resume_grace_s > 0:
            return AwaitingSource(now, reason), (AwaitSource(order.attempt),)
        case AwaitingSource(), SourceReconnected(_, number):
            return Receiving(number - 1), ()
        case _, PeerMessageReceived(_, MissingPages(_, first, bitmap)) if accepts_discards(state):
            return state, (DiscardPages(order.attempt, first, bitmap),)
        case _, PeerMessageReceived(_, DiscardRequest()) if accepts_discards(state):
            return state, (FinishDiscard(order.attempt),)
        case _, PagesDiscarded(_, pages, reason) if accepts_discards(state):
            if reason:
                return _abort(state, discard_failure_message(reason), order, context)
            discarded = DiscardReply(order.attempt, pages)
            return Received(Missing(pages)), (SendToPeer(order.attempt, discarded),)
        case ((Received() | OpeningDisks() | Prepared()), LatePagesArrived(_, pages)) if (
            awaits_late(state)
        ):
            return replace(state, missing=Missing(pages, has_late=True)), ()
        case Received(Missing() as missing), PeerMessageReceived(_, DeviceState(digest=digest)) if (
            digest
        ):
            return start_verification(missing, order)
        case Digesting(), LatePagesArrived(_, pages) if awaits_late(state):
            return start_verification(Missing(pages, has_late=True), order)
        case Digesting(missing), MemoryDigested(_, digest, verify_s):
            reply = StateReceived(order.attempt, digest, verify_s)
            return Received(missing), (SendToPeer(order.attempt, reply),)
        case Received(missing), PeerMessageReceived(_, OpenStorage()):
            return OpeningDisks(missing), (_open_storage(order),)
        case OpeningDisks(missing), StorageReady():
            opened = SendToPeer(order.attempt, StorageOpened(order.attempt))
            return Prepared(missing=missing, since_s=now), (opened,)
    if isinstance(state, BeforePrepared):
        return _step_before_prepared(state, event, order, context)
    return _step_after_prepared(state, event, order, context, now)


def _step_before_prepared(
    state: BeforePrepared, event: Event, order: Reserve, context: NodeContext
) -> StepResult:
    """Handle failures before `Prepared`, while the target can still abort on its own."""
    match event:
        case ReserveFailed(_, reason) if isinstance(state, Reserving):
            return _abort(state, reason, order, context, cleared=True)
        case StorageFailed(_, reason) if is_opening_storage(state):
            text = f"The target could not open the disks of {order.vm}: {reason}"
            return _abort(state, text, order, context)
        case ConnectionBroken() if isinstance(state, AwaitingSource):
            return state, ()  # from a connection that was never fully established
        case PeerLost(_, reason) | ConnectionBroken(_, reason):
            return _abort(state, f"Lost the source: {reason}", order, context, notifies_peer=False)
        case PeerMessageReceived(_, Abandoned(_, reason)):
            return _abort(
                state, f"The source aborted: {reason}", order, context, notifies_peer=False
            )
        case PeerMessageReceived(_, RoundEnded()):
            return state, ()  # the page streams report when the round is complete
        case PeerMessageReceived(_, message):
            reply = type(message).__name__
            return _abort(state, f"Unexpected message {reply} from the source.", order, context)
        case VmLost(reason):
            return _abort(state, reason, order, context, cleared=True)
        case DeadlinePassed():
            if isinstance(state, AwaitingSource):
                waited = f"it did not reconnect within {reconnect_timeout_s(context.limits):g} s"
                text = f"Lost the source: {state.reason}; {waited}."
                return _abort(state, text, order, context, notifies_peer=False)
            if not isinstance(state, Listening):
                return state, ()
            waited = f"within {context.limits.listen_max_s:g} s"
            return _abort(state, f"The source did not connect {waited}.", order, context)
        case Decided(decision=Decision.ABORTED):
            return _roll_back(event, order, context, opened=is_opening_storage(state))
        case GuestPaused() | GuestIoDrained() | GuestResumed() | VmDestroyed() | LeaderConnected():
            return state, ()
        case _ if isinstance(event, AfterCommit | PagesDiscarded | LatePagesArrived):
            return state, ()  # post-copy results that the source did not wait for
    raise IllegalEvent(state, event)


def _step_after_prepared(
    state: Prepared | Resuming | FetchingPages | AbortedLocally | RollingBack | Done,
    event: Event,
    order: Reserve,
    context: NodeContext,
    now: float,
) -> StepResult:
    """Handle events once only the coordinator can decide, whatever the source sends or suffers."""
    match state, event:
        case Prepared(), VmLost():
            return replace(state, lost=True), ()
        case Prepared(lost, missing, since_s), Decided() as decided:
            if decided.decision is Decision.ABORTED:
                return _roll_back(decided, order, context, opened=True, cleared=lost)
            ended = replace(build_ended(decided, context, False), prepared_s=now - since_s)
            if missing is None:
                ended = replace(ended, digest=context.arrived_digest)
            if lost:
                ended = replace(ended, stop_reason="The guest failed before it could resume.")
                return Done(ended), (CloseAttempt(order.attempt), SendToCoordinator(ended))
            return _resume_guest(ended, decided.epoch, missing, order, context, now)
        case Resuming(fetch=fetch), GuestResumed() if fetch is None or not fetch.awaits_late:
            return _on_guest_resumed(state, order, context, now - event.ago_s)
        case AbortedLocally(report), VmDestroyed() | VmLost():
            return AbortedLocally(report, cleared=True), ()
        case AbortedLocally(report), LeaderConnected():
            return state, (SendToCoordinator(replace(report, term=context.term)),)
        case AbortedLocally(_, cleared), Decided(decision=Decision.ABORTED) as decided:
            ended = build_ended(decided, context, False)
            return (
                (Done(ended), (SendToCoordinator(ended),)) if cleared else (RollingBack(ended), ())
            )
        case RollingBack(ended), VmDestroyed():
            ended = replace(ended, term=context.term)
            return Done(ended), (SendToCoordinator(ended),)
        case Done(ended), Decided(decision=decision) if decision is ended.decision:
            return state, (SendToCoordinator(replace(ended, term=context.term)),)
        case ((Resuming(ended) | FetchingPages(ended)), Decided(decision=decision)) if (
            decision is ended.decision
        ):
            return state, ()
        case RollingBack(ended), Decided(decision=decision) if decision is ended.decision:
            return state, ()

        # A decision never changes, and a locally aborted attempt is never committed.
        case _, Decided():
            raise IllegalEvent(state, event)
        case ((Prepared() | Resuming() | FetchingPages()), _) if isinstance(event, IoCompletion):
            raise IllegalEvent(state, event)
        case ((Resuming(ended) | FetchingPages(ended)), VmLost(reason)):
            ended = replace(ended, term=context.term, stop_reason=reason)
            return Done(ended), (CloseAttempt(order.attempt), SendToCoordinator(ended))
        case ((Resuming(fetch=FetchProgress()) | FetchingPages()), _):
            return step_fetching(state, event, order, context, now)
    return state, ()


# ---- Transitions


def _report_reserved(order: Reserve, context: NodeContext) -> SendToCoordinator:
    return SendToCoordinator(
        Reserved(
            context.cluster, context.term, context.incarnation, order.attempt, order.vm, order.epoch
        )
    )


def _ack_round(order: Reserve, number: int, pages: int) -> SendToPeer:
    return SendToPeer(order.attempt, RoundReceived(order.attempt, number, pages))


def _load_early(order: Reserve) -> tuple[Action, ...]:
    """Load the device state while the source learns that the last pages have arrived.

    Until then the memory holds the state of an earlier migration. Loading may write to the memory,
    so a digest comes first.
    """
    is_possible = order.spec.has_device_state and order.verify is Verify.OFF
    return (LoadDeviceState(order.attempt),) if is_possible else ()


def _on_state_complete(device: DeviceState, order: Reserve) -> StepResult:
    """Confirm the pages and the device state, with a digest if the source sent one."""
    if order.verify is Verify.OFF or not device.digest:
        received = SendToPeer(order.attempt, StateReceived(order.attempt, b"", 0.0))
        return Received(), (*_load_early(order), received)
    return Digesting(), (DigestMemory(order.attempt, order.verify),)


def _on_last_pages_arrived(are_open: bool, order: Reserve, now: float) -> StepResult:
    """Handle the last pages of a pipelined switchover.

    One reply confirms both pages and storage.
    """
    if not are_open:
        return OpeningDisks(), ()
    return Prepared(since_s=now), (SendToPeer(order.attempt, StorageOpened(order.attempt)),)


def _open_storage(order: Reserve) -> Action:
    """Open the disks under the next epoch, which both a commit and an abort lead to."""
    return agent.actions.OpenStorage(order.attempt, order.vm, Epoch(order.epoch + 1))


def _resume_guest(
    ended: Ended,
    epoch: Epoch,
    missing: Missing | None,
    order: Reserve,
    context: NodeContext,
    now: float,
) -> StepResult:
    """Resume the guest after the commit (S12); in post-copy, once the missing pages are known."""
    release = SetHolds(order.vm, epoch, without_hold(context.holds, Hold.ATTEMPT))
    if missing is None:
        return Resuming(ended, epoch, now), (release,)
    fetch = FetchProgress(missing.pages, progress_s=now, awaits_late=not missing.has_late)
    state = Resuming(ended, epoch, now, fetch)
    fetch_pages = FetchPages(order.attempt)
    return state, (release, fetch_pages) if missing.has_late else (fetch_pages,)


def _on_guest_resumed(
    state: Resuming, order: Reserve, context: NodeContext, at_s: float
) -> StepResult:
    """Record that the guest resumed at `at_s`.

    A post-copy continues until the last page arrives.
    """
    parts = (*state.ended.parts, BlackoutPart("resume", max(0.0, at_s - state.since_s)))
    ended = replace(state.ended, term=context.term, parts=parts)
    announce = Announce(order.vm, state.epoch)
    if state.fetch is not None and not state.fetch.is_done:
        return FetchingPages(ended, state.epoch, state.fetch), (announce,)
    return Done(ended), (announce, CloseAttempt(order.attempt), SendToCoordinator(ended))


def _abort(
    state: BeforePrepared,
    reason: str,
    order: Reserve,
    context: NodeContext,
    *,
    cleared: bool = False,
    notifies_peer: bool = True,
) -> StepResult:
    report = build_gave_up(order, context, current_step(state), reason)
    actions: list[Action] = []
    if notifies_peer:
        actions.append(SendToPeer(order.attempt, Abandoned(order.attempt, reason)))
    if is_opening_storage(state):
        actions.append(CloseStorage(order.vm, order.attempt))
    actions.append(CloseAttempt(order.attempt))
    if not cleared:
        actions.append(DestroyVm(order.vm))
    return AbortedLocally(report, cleared), (*actions, SendToCoordinator(report))


def _roll_back(
    decided: Decided, order: Reserve, context: NodeContext, *, opened: bool, cleared: bool = False
) -> StepResult:
    """Roll back an attempt that the coordinator aborted."""
    ended = build_ended(decided, context, False)
    actions: tuple[Action, ...] = (CloseStorage(order.vm, order.attempt),) if opened else ()
    actions = (*actions, CloseAttempt(order.attempt))
    if cleared:
        return Done(ended), (*actions, SendToCoordinator(ended))
    return RollingBack(ended), (*actions, DestroyVm(order.vm))
