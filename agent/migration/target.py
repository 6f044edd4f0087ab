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
    SendToCoordinator,
    SendToPeer,
    SetHolds,
)
from agent.events import (
    GuestPaused,
    GuestResumed,
    GuestSettled,
    MemoryDigested,
    PeerLost,
    PeerSaid,
    ReserveDone,
    ReserveFailed,
    RoundLanded,
    SourceConnected,
    StorageDone,
    StorageFailed,
    VmDestroyed,
)
from agent.migration.context import (
    DeadlinePassed,
    IllegalEvent,
    LeaderHeard,
    NodeContext,
    VmLost,
    carried_out,
    gave_up,
)
from agent.migration.postcopy.events import (
    AfterCommit,
    CountMissing,
    LateLanded,
    MissingCounted,
    PullPages,
    PunchPages,
)
from agent.migration.postcopy.target import (
    awaits_late,
    compared,
    pull,
    takes_names,
    why_not_missing,
)
from agent.migration.reconnect_events import AwaitSource, CopyBroke, SourceReturned
from agent.migration.target_states import (
    AwaitingSource,
    BeforePrepared,
    Clearing,
    Digesting,
    Done,
    Event,
    Gathering,
    GivenUp,
    Listening,
    Missing,
    Next,
    Opening,
    Prepared,
    Preparing,
    Pull,
    Pulling,
    Received,
    Receiving,
    Reserving,
    Resuming,
    State,
    opens_storage,
    patience_s,
    step_of,
)
from agent.vm.holds import released
from protocol.messages import (
    Abandoned,
    Decided,
    DeviceState,
    Ended,
    MissingNamed,
    MissingPages,
    MissingTaken,
    OpenStorage,
    Part,
    Reserve,
    Reserved,
    RoundEnded,
    RoundReceived,
    StateReceived,
    StopDecided,
    StorageOpened,
)
from protocol.names import Decision, Epoch, Hold, Verify

OfTheEdge = (
    ReserveDone
    | ReserveFailed
    | SourceConnected
    | SourceReturned
    | RoundLanded
    | MemoryDigested
    | StorageDone
    | StorageFailed
)
"""Completion events of actions that only states before `Prepared` issue."""


def begin(order: Reserve, context: NodeContext) -> Next:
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
    )
    return Reserving(), (reserve,)


def step(state: State, event: Event, order: Reserve, context: NodeContext, now: float) -> Next:
    """Return the next state and its actions. Raises `IllegalEvent` for an impossible event."""
    match state, event:
        case Reserving(), ReserveDone():
            return Listening(now), (_reserved(order, context),)
        case Listening(), LeaderHeard():
            return state, (_reserved(order, context),)
        case Listening(), SourceConnected():
            return Receiving(), ()
        case Receiving(), RoundLanded(_, number, pages):
            return Receiving(number, state.is_awaited), (_round_received(order, number, pages),)
        case Receiving(landed), PeerSaid(_, StopDecided()):
            return Receiving(landed, is_awaited=True), ()
        case Receiving(landed), PeerSaid(_, DeviceState(digest=b"", with_storage=True) as device):
            return Opening() if landed >= device.round else Preparing(device), (_open(order),)
        case Receiving(landed), PeerSaid(_, DeviceState() as device):
            return _gathered(device, order) if landed >= device.round else (Gathering(device), ())
        case Gathering(device), RoundLanded(_, number, pages):
            if number < device.round:
                return state, (_round_received(order, number, pages),)
            after, actions = _gathered(device, order)
            return after, (_round_received(order, number, pages), *actions)
        case Preparing(are_open=False), StorageDone():
            return replace(state, are_open=True), ()
        case Preparing(device, are_open), RoundLanded(_, number, pages):
            if number < device.round:
                return state, (_round_received(order, number, pages),)
            return _all_here(are_open, order)
        case Receiving(), CopyBroke(_, reason) if context.limits.resume_grace_s > 0:
            return AwaitingSource(now, reason), (AwaitSource(order.attempt),)
        case AwaitingSource(), SourceReturned(_, number):
            return Receiving(number - 1), ()
        case _, PeerSaid(_, MissingPages(_, first, bitmap)) if takes_names(state):
            return state, (PunchPages(order.attempt, first, bitmap),)
        case _, PeerSaid(_, MissingNamed()) if takes_names(state):
            return state, (CountMissing(order.attempt),)
        case _, MissingCounted(_, pages, reason, is_whole) if takes_names(state):
            if reason and not is_whole:
                return _give_up(state, why_not_missing(reason), order, context)
            after = state if reason else Received(Missing(pages))
            return after, (SendToPeer(order.attempt, MissingTaken(order.attempt, pages, reason)),)
        case ((Received() | Opening() | Prepared()), LateLanded(_, pages)) if awaits_late(state):
            return replace(state, missing=Missing(pages, has_late=True)), ()
        case Received(Missing() as missing), PeerSaid(_, DeviceState(digest=digest)) if digest:
            return compared(missing, order)
        case Digesting(), LateLanded(_, pages) if awaits_late(state):
            return compared(Missing(pages, has_late=True), order)
        case Digesting(missing), MemoryDigested(_, digest, verify_s):
            said = StateReceived(order.attempt, digest, verify_s)
            return Received(missing), (SendToPeer(order.attempt, said),)
        case Received(missing), PeerSaid(_, OpenStorage()):
            return Opening(missing), (_open(order),)
        case Opening(missing), StorageDone():
            opened = SendToPeer(order.attempt, StorageOpened(order.attempt))
            return Prepared(missing=missing), (opened,)
    if isinstance(state, BeforePrepared):
        return _before_prepared(state, event, order, context)
    return _after_prepared(state, event, order, context, now)


def _before_prepared(
    state: BeforePrepared, event: Event, order: Reserve, context: NodeContext
) -> Next:
    """Handle failures before `Prepared`, while the target can still abort on its own."""
    match event:
        case ReserveFailed(_, reason) if isinstance(state, Reserving):
            return _give_up(state, reason, order, context, cleared=True)
        case StorageFailed(_, reason) if opens_storage(state):
            why = f"The target could not open the disks of {order.vm}: {reason}"
            return _give_up(state, why, order, context)
        case CopyBroke() if isinstance(state, AwaitingSource):
            return state, ()  # from a connection that was never fully established
        case PeerLost(_, reason) | CopyBroke(_, reason):
            return _give_up(state, f"Lost the source: {reason}", order, context, tells_peer=False)
        case PeerSaid(_, Abandoned(_, reason)):
            return _give_up(
                state, f"The source aborted: {reason}", order, context, tells_peer=False
            )
        case PeerSaid(_, RoundEnded()):
            return state, ()  # the page streams report when the round is complete
        case PeerSaid(_, message):
            said = type(message).__name__
            return _give_up(state, f"Unexpected message {said} from the source.", order, context)
        case VmLost(reason):
            return _give_up(state, reason, order, context, cleared=True)
        case DeadlinePassed():
            if isinstance(state, AwaitingSource):
                waited = f"it did not reconnect within {patience_s(context.limits):g} s"
                why = f"Lost the source: {state.reason}; {waited}."
                return _give_up(state, why, order, context, tells_peer=False)
            if not isinstance(state, Listening):
                return state, ()
            waited = f"within {context.limits.listen_max_s:g} s"
            return _give_up(state, f"The source did not connect {waited}.", order, context)
        case Decided(decision=Decision.ABORTED):
            return _clear(event, order, context, opened=opens_storage(state))
        case GuestPaused() | GuestSettled() | GuestResumed() | VmDestroyed() | LeaderHeard():
            return state, ()
        case _ if isinstance(event, AfterCommit | MissingCounted | LateLanded):
            return state, ()  # post-copy results that the source did not wait for
    raise IllegalEvent(state, event)


def _after_prepared(
    state: Prepared | Resuming | Pulling | GivenUp | Clearing | Done,
    event: Event,
    order: Reserve,
    context: NodeContext,
    now: float,
) -> Next:
    """Handle events once only the coordinator can decide, whatever the source sends or suffers."""
    match state, event:
        case Prepared(), VmLost():
            return replace(state, lost=True), ()
        case Prepared(lost, missing), Decided() as decided:
            if decided.decision is Decision.ABORTED:
                return _clear(decided, order, context, opened=True, cleared=lost)
            ended = carried_out(decided, context, False)
            if lost:
                return Done(ended), (CloseAttempt(order.attempt), SendToCoordinator(ended))
            return _resuming(ended, decided.epoch, missing, order, context, now)
        case Resuming(pull=pulled), GuestResumed() if pulled is None or not pulled.awaits_late:
            return _resumed(state, order, context, now - event.ago_s)
        case GivenUp(told), VmDestroyed() | VmLost():
            return GivenUp(told, cleared=True), ()
        case GivenUp(told), LeaderHeard():
            return state, (SendToCoordinator(replace(told, term=context.term)),)
        case GivenUp(_, cleared), Decided(decision=Decision.ABORTED) as decided:
            ended = carried_out(decided, context, False)
            return (Done(ended), (SendToCoordinator(ended),)) if cleared else (Clearing(ended), ())
        case Clearing(ended), VmDestroyed():
            ended = replace(ended, term=context.term)
            return Done(ended), (SendToCoordinator(ended),)
        case Done(ended), Decided(decision=decision) if decision is ended.decision:
            return state, (SendToCoordinator(replace(ended, term=context.term)),)
        case ((Resuming(ended) | Pulling(ended)), Decided(decision=decision)) if (
            decision is ended.decision
        ):
            return state, ()
        case Clearing(ended), Decided(decision=decision) if decision is ended.decision:
            return state, ()

        # A decision never changes, and a locally aborted attempt is never committed.
        case _, Decided():
            raise IllegalEvent(state, event)
        case ((Prepared() | Resuming() | Pulling()), _) if isinstance(event, OfTheEdge):
            raise IllegalEvent(state, event)
        case ((Resuming(ended) | Pulling(ended)), VmLost()):
            ended = replace(ended, term=context.term)
            return Done(ended), (CloseAttempt(order.attempt), SendToCoordinator(ended))
        case ((Resuming(pull=Pull()) | Pulling()), _):
            return pull(state, event, order, context, now)
    return state, ()


# ---- Transitions


def _reserved(order: Reserve, context: NodeContext) -> SendToCoordinator:
    return SendToCoordinator(
        Reserved(
            context.cluster, context.term, context.incarnation, order.attempt, order.vm, order.epoch
        )
    )


def _round_received(order: Reserve, number: int, pages: int) -> SendToPeer:
    return SendToPeer(order.attempt, RoundReceived(order.attempt, number, pages))


def _gathered(device: DeviceState, order: Reserve) -> Next:
    """Confirm the pages and the device state, with a digest if the source sent one."""
    if order.verify is Verify.OFF or not device.digest:
        return Received(), (SendToPeer(order.attempt, StateReceived(order.attempt, b"", 0.0)),)
    return Digesting(), (DigestMemory(order.attempt, order.verify),)


def _all_here(are_open: bool, order: Reserve) -> Next:
    """Handle the last pages of a pipelined switchover.

    One reply confirms both pages and storage.
    """
    if not are_open:
        return Opening(), ()
    return Prepared(), (SendToPeer(order.attempt, StorageOpened(order.attempt)),)


def _open(order: Reserve) -> Action:
    """Open the disks under the next epoch, which both a commit and an abort lead to."""
    return agent.actions.OpenStorage(order.attempt, order.vm, Epoch(order.epoch + 1))


def _resuming(
    ended: Ended,
    epoch: Epoch,
    missing: Missing | None,
    order: Reserve,
    context: NodeContext,
    now: float,
) -> Next:
    """Resume the guest after the commit (S12); in post-copy, once the missing pages are known."""
    release = SetHolds(order.vm, epoch, released(context.holds, Hold.ATTEMPT))
    if missing is None:
        return Resuming(ended, epoch, now), (release,)
    state = Resuming(ended, epoch, now, Pull(missing.pages, awaits_late=not missing.has_late))
    pulls = PullPages(order.attempt)
    return state, (release, pulls) if missing.has_late else (pulls,)


def _resumed(state: Resuming, order: Reserve, context: NodeContext, at_s: float) -> Next:
    """Record that the guest resumed at `at_s`.

    A post-copy continues until the last page arrives.
    """
    parts = (*state.ended.parts, Part("resume", max(0.0, at_s - state.since_s)))
    ended = replace(state.ended, term=context.term, parts=parts)
    announce = Announce(order.vm, state.epoch)
    if state.pull is not None and not state.pull.is_done:
        return Pulling(ended, state.epoch, state.pull), (announce,)
    return Done(ended), (announce, CloseAttempt(order.attempt), SendToCoordinator(ended))


def _give_up(
    state: BeforePrepared,
    reason: str,
    order: Reserve,
    context: NodeContext,
    *,
    cleared: bool = False,
    tells_peer: bool = True,
) -> Next:
    told = gave_up(order, context, step_of(state), reason)
    actions: list[Action] = []
    if tells_peer:
        actions.append(SendToPeer(order.attempt, Abandoned(order.attempt, reason)))
    if opens_storage(state):
        actions.append(CloseStorage(order.vm, order.attempt))
    actions.append(CloseAttempt(order.attempt))
    if not cleared:
        actions.append(DestroyVm(order.vm))
    return GivenUp(told, cleared), (*actions, SendToCoordinator(told))


def _clear(
    decided: Decided, order: Reserve, context: NodeContext, *, opened: bool, cleared: bool = False
) -> Next:
    """Roll back an attempt that the coordinator aborted."""
    ended = carried_out(decided, context, False)
    actions: tuple[Action, ...] = (CloseStorage(order.vm, order.attempt),) if opened else ()
    actions = (*actions, CloseAttempt(order.attempt))
    if cleared:
        return Done(ended), (*actions, SendToCoordinator(ended))
    return Clearing(ended), (*actions, DestroyVm(order.vm))
