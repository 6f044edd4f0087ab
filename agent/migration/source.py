"""The source's state machine for a live migration (S4 to S13).

The switchover is a two-phase commit. Until the source requests the commit, it may abort on its own
and keep running the guest. After that it keeps the guest paused until it learns the decision in the
coordinator's store.

This module has the transitions and the switchover. `precopy` decides the copy rounds, and
`postcopy.source` serves the pages that a post-copy leaves behind.
"""

from dataclasses import replace

from agent.actions import (
    Action,
    CloseAttempt,
    Connect,
    DestroyVm,
    DigestMemory,
    Log,
    SendLastPages,
    SendToCoordinator,
    SendToPeer,
    SetHolds,
)
from agent.events import (
    Connected,
    GuestPaused,
    GuestResumed,
    GuestSettled,
    LastPagesSent,
    MemoryDigested,
    PagesMoved,
    PeerLost,
    PeerSaid,
    RoundSent,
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
from agent.migration.postcopy.events import AfterCommit, MapDrawn, OpenPull, PullServed
from agent.migration.postcopy.source import committed, late, listing, serve
from agent.migration.precopy import another, decision_on, landed, resume, stamped, unthrottled
from agent.migration.reconnect_events import CopyBroke
from agent.migration.source_states import (
    AwaitingState,
    BeforeConsent,
    Connecting,
    Consenting,
    Copying,
    Deciding,
    Digesting,
    Done,
    Draining,
    Event,
    GivenUp,
    Landing,
    Leaving,
    Listing,
    Next,
    OfTheEdge,
    OpeningStorage,
    Pausing,
    PrecopyProgress,
    Ready,
    Reconnecting,
    SendingLast,
    Serving,
    State,
    Switching,
    Switchover,
    progress,
    step_of,
)
from agent.policies import Another, Failed, PostCopy, Stop
from agent.vm.holds import held, released
from protocol.messages import (
    Abandoned,
    Consented,
    Decided,
    DeviceState,
    Ended,
    Migrate,
    OpenStorage,
    Part,
    RoundEnded,
    RoundReceived,
    StateReceived,
    StopDecided,
    StorageOpened,
)
from protocol.names import AttemptId, Decision, Epoch, Hold, NetworkName, Step, Verify
from protocol.units import plural

DIFFERS = "The target's memory differs from the source's; the guest keeps running on the source."


def begin(order: Migrate, context: NodeContext) -> Next:
    """Return the initial state and the actions that connect to the target."""
    connect = Connect(
        order.cluster,
        order.attempt,
        order.vm,
        order.epoch,
        context.incarnation,
        order.target,
        order.networks,
        order.token,
        order.travel,
        order.target_certificate,
    )
    return Connecting(), (
        progress(order, context, Step.CONNECT, PrecopyProgress(NetworkName(""))),
        connect,
    )


def step(state: State, event: Event, order: Migrate, context: NodeContext, now: float) -> Next:
    """Return the next state and its actions. Raises `IllegalEvent` for an impossible event."""
    match state, event:
        case Connecting(), Connected(_, network):
            return _connected(PrecopyProgress(network), order, context)
        case Copying(precopy), PagesMoved(_, pages):
            at = Step.ROUND if precopy.rounds else Step.FIRST_ROUND
            return state, (progress(order, context, at, precopy, moved_pages=pages),)
        case Copying(precopy, has_landed), RoundSent(_, record):
            precopy = replace(precopy, rounds=(*precopy.rounds, stamped(record, precopy)))
            if has_landed:
                return _round_landed(precopy, order, context, now)
            ended = SendToPeer(order.attempt, RoundEnded(order.attempt, record.round, record.pages))
            return Landing(precopy, now), (ended,)
        case Copying(precopy), PeerSaid(_, RoundReceived(_, number)) if number == len(
            precopy.rounds
        ):
            return Copying(precopy, landed=True), ()
        case Landing(precopy, since_s), PeerSaid(_, RoundReceived(_, number)) if (
            number == len(precopy.rounds) - 1
        ):
            return _round_landed(precopy, order, context, now, now - since_s)
        case Ready(precopy, since_s), LeaderHeard():
            # The guest kept writing while we waited, so copy one more round to keep the pause
            # short.
            precopy = replace(precopy, waited_s=precopy.waited_s + now - since_s)
            return another(precopy, precopy.asked, order)
        case Pausing(switchover), GuestPaused():
            return _paused(switchover, event, order, context, now)
        case Draining(switchover), GuestSettled():
            return stood(switchover, order, context, now)
        case SendingLast(), LastPagesSent():
            return last_pages_sent(state, event, order, context)
        case Digesting(), MemoryDigested():
            return digested(state, event, order)
        case Listing(precopy, since_s, ready=True), LeaderHeard():
            return _pause(
                replace(precopy, waited_s=precopy.waited_s + now - since_s), order, context, now
            )
        case Listing(), _ if (listed := listing(state, event, order, context)) is not None:
            match listed:
                case Listing(precopy, ready=True), () if context.linked:
                    return _pause(precopy, order, context, now)
            return listed
        case AwaitingState(), PeerSaid(_, StateReceived(_, digest, verify_s)):
            if digest != state.switchover.digest:
                return _give_up(state, DIFFERS, order, context)
            return received(state, verify_s, order, context, now)
        case (
            (OpeningStorage() | SendingLast(Switchover(at_once=True), opened=False)),
            PeerSaid(_, StorageOpened()),
        ):
            return opened(state, order, context, now)
        case Consenting(switchover), LeaderHeard():
            return consent(switchover, order, context)
    if (resumed := resume(state, event, order, context, now)) is not None:
        return resumed
    if isinstance(state, BeforeConsent):
        return _before_consent(state, event, order, context)
    return _after_consent(state, event, order, context, now)


def _before_consent(
    state: BeforeConsent, event: Event, order: Migrate, context: NodeContext
) -> Next:
    """Handle failures before the commit request, while the source can still abort on its own."""
    match event:
        case PeerLost(_, reason) | CopyBroke(_, reason):
            return _give_up(state, f"Lost the target: {reason}", order, context, tells_peer=False)
        case PeerSaid(_, Abandoned(_, reason)):
            return _give_up(
                state, f"The target aborted: {reason}", order, context, tells_peer=False
            )
        case PeerSaid(_, RoundReceived()) if isinstance(state, Switching):
            return state, ()  # acknowledges the last pages; only StateReceived matters now
        case PeerSaid(_, message):
            said = type(message).__name__
            return _give_up(state, f"Unexpected message {said} from the target.", order, context)
        case VmLost(reason):
            return _give_up(state, reason, order, context, lost=True)
        case DeadlinePassed():
            if isinstance(state, Reconnecting):
                again = (
                    f"could not reconnect on any network within {context.limits.resume_grace_s:g} s"
                )
                why = f"Lost the target: {state.reason}; {again}."
                return _give_up(state, why, order, context, tells_peer=False)
            if not isinstance(state, Switching):
                return state, ()
            if isinstance(state, Draining):
                waited = f"within {context.limits.drain_max_s:g} s of the pause"
                busy = f"{plural(state.unanswered, 'disk request')} of {order.vm} did not complete"
                return _give_up(state, f"The storage is busy: {busy} {waited}.", order, context)
            waited = f"within {context.limits.switch_max_s:g} s of the pause"
            return _give_up(state, f"The switchover did not complete {waited}.", order, context)
        case Decided(decision=Decision.ABORTED):
            ended = carried_out(event, context, True)
            says = SendToPeer(order.attempt, Abandoned(order.attempt, event.reason))
            freed = unthrottled(state, order)
            return Done(ended), (says, *freed, *_let_go(order, context, event.epoch, False, ended))
        case GuestPaused() | GuestSettled() | GuestResumed() | VmDestroyed():
            return state, ()
        case LeaderHeard() | PagesMoved():
            return state, ()
        case _ if isinstance(event, AfterCommit | MapDrawn):
            return state, ()  # post-copy events matter only after the commit
    raise IllegalEvent(state, event)


def _after_consent(
    state: Deciding | Serving | Leaving | GivenUp | Done,
    event: Event,
    order: Migrate,
    context: NodeContext,
    now: float,
) -> Next:
    """Handle events once only the coordinator can decide, and resend reports that may be lost."""
    match state, event:
        case Deciding(switchover), LeaderHeard():
            return state, (consented(switchover, order, context),)
        case Deciding(switchover), VmLost():
            return replace(state, lost=True), ()
        case Deciding(), PullServed(_, record):
            return replace(state, served=record), ()
        case Deciding(switchover, lost, served), Decided() as decided:
            ended = recounted(carried_out(decided, context, True), switchover, now)
            if decided.decision is Decision.ABORTED:
                return Done(ended), _let_go(order, context, decided.epoch, lost, ended)
            if lost:
                return Done(ended), (CloseAttempt(order.attempt), SendToCoordinator(ended))
            if switchover.precopy.post_copy:
                return committed(switchover, ended, served, order, context)
            return Leaving(ended), (CloseAttempt(order.attempt), DestroyVm(order.vm, moved=True))
        case Leaving(ended), VmDestroyed():
            return Done(ended), (SendToCoordinator(replace(ended, term=context.term)),)
        case GivenUp(told), LeaderHeard():
            return state, (SendToCoordinator(replace(told, term=context.term)),)
        case GivenUp(told), VmLost():
            return GivenUp(told, lost=True), ()
        case GivenUp(_, lost), Decided(decision=Decision.ABORTED) as decided:
            ended = carried_out(decided, context, True)
            return Done(ended), _let_go(order, context, decided.epoch, lost, ended)
        case Done(ended), Decided(decision=decision) if decision is ended.decision:
            return state, (SendToCoordinator(replace(ended, term=context.term)),)
        case Leaving(ended), Decided(decision=decision) if decision is ended.decision:
            return state, ()
        case Serving(ended), Decided(decision=decision) if decision is ended.decision:
            return state, ()

        # A decision never changes, and a commit requires a commit request.
        case _, Decided():
            raise IllegalEvent(state, event)
        case Deciding() | Serving() | Leaving(), _ if isinstance(event, OfTheEdge):
            raise IllegalEvent(state, event)
        case Serving(), _:
            return serve(state, event, order, context, now)
    return state, ()


# ---- Transitions


def _connected(precopy: PrecopyProgress, order: Migrate, context: NodeContext) -> Next:
    """Start the first round (S5) as the policy directs."""
    match decision_on(precopy, order, context):
        case Another() as asked:
            after, actions = another(precopy, asked, order)
            return after, (progress(order, context, Step.FIRST_ROUND, precopy), *actions)
        case Failed(reason) | Stop(reason) | PostCopy(reason):
            return _give_up(Copying(precopy), reason, order, context)


def _round_landed(
    precopy: PrecopyProgress, order: Migrate, context: NodeContext, now: float, lag_s: float = 0.0
) -> Next:
    """Ask the policy whether to stop after an acknowledged round (S7)."""
    precopy = landed(precopy)
    match decision_on(precopy, order, context, lag_s):
        case Another() as asked:
            told = progress(order, context, Step.ROUND, precopy, precopy.rounds[-1])
            after, actions = another(precopy, asked, order)
            return after, (told, *actions)
        case Stop(reason):
            return _stopped(
                replace(precopy, stop_reason=reason, post_copy=False), order, context, now
            )
        case PostCopy(reason):
            return _stopped(
                replace(precopy, stop_reason=reason, post_copy=True), order, context, now
            )
        case Failed(reason):
            return _give_up(Landing(precopy), reason, order, context)


def _stopped(precopy: PrecopyProgress, order: Migrate, context: NodeContext, now: float) -> Next:
    """End the pre-copy rounds.

    The throttle is removed on pausing, or while waiting for a leader.
    """
    told = progress(
        order, context, Step.STOP_DECISION, precopy, precopy.rounds[-1], precopy.stop_reason
    )
    freed, calm = unthrottled(Copying(precopy), order), replace(precopy, throttle=0.0)
    if precopy.post_copy:
        rates = tuple((network, order.rate_on(network)) for network in order.networks)
        return Listing(calm, now), (told, *freed, OpenPull(order.attempt, rates))
    if not context.linked:
        return Ready(calm, now), (told, *freed)
    after, actions = _pause(calm, order, context, now)
    warned = SendToPeer(order.attempt, StopDecided(order.attempt))
    return after, (warned, told, *actions, *freed)


def _give_up(
    state: BeforeConsent,
    reason: str,
    order: Migrate,
    context: NodeContext,
    *,
    lost: bool = False,
    tells_peer: bool = True,
) -> Next:
    told = gave_up(order, context, step_of(state), reason)
    actions: list[Action] = [] if lost else [*unthrottled(state, order)]
    if Hold.ATTEMPT in context.holds and not lost:
        actions.append(SetHolds(order.vm, order.epoch, released(context.holds, Hold.ATTEMPT)))
    if tells_peer:
        actions.append(SendToPeer(order.attempt, Abandoned(order.attempt, reason)))
    actions += [CloseAttempt(order.attempt), SendToCoordinator(told)]
    return GivenUp(told, lost), tuple(actions)


def _let_go(
    order: Migrate, context: NodeContext, epoch: Epoch, lost: bool, ended: Ended
) -> tuple[Action, ...]:
    """Finish an aborted attempt: keep the guest under the abort's epoch and resume it if paused."""
    close = (CloseAttempt(order.attempt), SendToCoordinator(ended))
    if lost:
        return close
    return (SetHolds(order.vm, epoch, released(context.holds, Hold.ATTEMPT)), *close)


# ---- Switchover (S8 to S11)
#
# The guest is paused, so everything that can overlap with the last pages does. If the memory is not
# verified and the VM has no files on shared storage, one message carries the device state (S9) and
# the request to open storage (S10). The target answers once, when it has all pages.


def _pause(precopy: PrecopyProgress, order: Migrate, context: NodeContext, now: float) -> Next:
    """Pause the guest (S8), in pre-copy and post-copy alike."""
    hold = SetHolds(order.vm, order.epoch, held(context.holds, Hold.ATTEMPT))
    return Pausing(Switchover(precopy, now, now)), (hold,)


def _paused(
    switchover: Switchover, paused: GuestPaused, order: Migrate, context: NodeContext, now: float
) -> Next:
    """Record the pause (S8).

    The blackout starts when the guest got the request; it ran until then.
    """
    told_s = max(switchover.part_s, now - paused.pause_s)
    switchover = replace(switchover, steps=paused.steps, part_s=told_s)
    if paused.unanswered:
        return Draining(switchover, paused.unanswered), ()
    return stood(switchover, order, context, now)


def stood(switchover: Switchover, order: Migrate, context: NodeContext, now: float) -> Next:
    """Send the last pages (S9), now that the guest is paused and has no disk I/O in flight."""
    switchover = switchover.ended(now, ("pause", now - switchover.part_s))
    number, rate = len(switchover.precopy.rounds), order.rate_on(switchover.precopy.network)
    told = progress(order, context, Step.LAST_PAGES, switchover.precopy)
    if switchover.precopy.post_copy:
        return _leave_behind(switchover, order, context, told)
    last = SendLastPages(order.attempt, number, order.verify, rate)
    if order.verify is not Verify.OFF or context.has_files:
        return SendingLast(switchover), (last, told)
    switchover = replace(switchover, at_once=True)
    device = DeviceState(
        order.attempt, order.vm, order.epoch, number, switchover.steps, b"", with_storage=True
    )
    return SendingLast(switchover), (last, SendToPeer(order.attempt, device), told)


def _leave_behind(
    switchover: Switchover, order: Migrate, context: NodeContext, told: SendToCoordinator
) -> Next:
    """Continue a post-copy switchover while the late pages (S9) are sent in parallel.

    The commit may overtake the pages; the target resumes the guest once it has both. Verification,
    if requested, comes first, as in pre-copy.
    """
    sends = late(switchover.precopy, order)
    if order.verify is not Verify.OFF:
        return Digesting(switchover), (sends, DigestMemory(order.attempt, order.verify), told)
    if switchover.precopy.opened:
        after, actions = consent(switchover, order, context)
        return after, (*actions, sends, told)
    opens = progress(order, context, Step.STORAGE, switchover.precopy)
    return OpeningStorage(switchover), (sends, told, opens, _open(order))


def last_pages_sent(
    state: SendingLast, sent: LastPagesSent, order: Migrate, context: NodeContext
) -> Next:
    switchover, record = state.switchover, sent.record
    precopy = replace(switchover.precopy, rounds=(*switchover.precopy.rounds, record))
    switchover = replace(switchover, precopy=precopy, digest=sent.digest, verify_s=sent.verify_s)
    if state.opened:
        return consent(switchover, order, context)
    if switchover.at_once:
        return OpeningStorage(switchover), ()
    ended = SendToPeer(order.attempt, RoundEnded(order.attempt, record.round, record.pages))
    device = DeviceState(
        order.attempt, order.vm, order.epoch, record.round, switchover.steps, sent.digest
    )
    return AwaitingState(switchover), (ended, SendToPeer(order.attempt, device))


def digested(state: Digesting, taken: MemoryDigested, order: Migrate) -> Next:
    switchover = replace(state.switchover, digest=taken.digest, verify_s=taken.verify_s)
    number = len(switchover.precopy.rounds)
    device = DeviceState(
        order.attempt, order.vm, order.epoch, number, switchover.steps, taken.digest
    )
    return AwaitingState(switchover), (SendToPeer(order.attempt, device),)


def received(
    state: AwaitingState, verify_s: float, order: Migrate, context: NodeContext, now: float
) -> Next:
    """Ask the target to open storage (S10), now that it has confirmed the pages and the digest."""
    switchover = state.switchover
    verify_s += switchover.verify_s
    last_pages = ("last pages", now - switchover.part_s - verify_s)
    parts = (last_pages, ("verify", verify_s)) if switchover.digest else (last_pages,)
    switchover = switchover.ended(now, *parts)
    told = progress(order, context, Step.STORAGE, switchover.precopy)
    return OpeningStorage(switchover), (told, _open(order))


def opened(
    state: SendingLast | OpeningStorage, order: Migrate, context: NodeContext, now: float
) -> Next:
    """Note that the target's disks are open, and request the commit once the last pages are
    sent.
    """
    switchover, waited_s = state.switchover, now - state.switchover.part_s
    if switchover.at_once:  # storage was opened in parallel with the last pages
        switchover = switchover.ended(now, ("last pages", waited_s), ("storage", 0.0))
    else:
        switchover = switchover.ended(now, ("storage", waited_s))
    if isinstance(state, SendingLast):
        return SendingLast(switchover, opened=True), ()
    return consent(switchover, order, context)


def consent(switchover: Switchover, order: Migrate, context: NodeContext) -> Next:
    """Ask the coordinator to commit the migration.

    From here on the source must not resume the guest unless the coordinator aborts. If no leader is
    connected, wait for one; the source can still abort while it waits.
    """
    if not context.linked:
        return Consenting(switchover), ()
    given = Log("info", words_of_consent(order.attempt), order.vm)
    return Deciding(switchover), (consented(switchover, order, context), given)


def words_of_consent(attempt: AttemptId) -> str:
    """Return the log line for a commit request. Live scenarios trigger on this text."""
    return f"Attempt {attempt} is fully transferred: waiting for the coordinator to commit."


def consented(switchover: Switchover, order: Migrate, context: NodeContext) -> SendToCoordinator:
    return SendToCoordinator(
        Consented(
            context.cluster,
            context.term,
            context.incarnation,
            order.attempt,
            order.vm,
            order.epoch,
        )
    )


def recounted(ended: Ended, switchover: Switchover, now: float) -> Ended:
    """Add the statistics to the final report.

    They are not sent earlier, to keep the pause short.
    """
    precopy, waited = switchover.precopy, Part("commit", max(0.0, now - switchover.part_s))
    return replace(
        ended,
        parts=(*switchover.parts, waited),
        verified=True if switchover.digest and not precopy.post_copy else None,
        rounds=precopy.rounds,
        stop_reason=precopy.stop_reason,
        waited_s=precopy.waited_s,
    )


def _open(order: Migrate) -> Action:
    return SendToPeer(order.attempt, OpenStorage(order.attempt, order.epoch))
