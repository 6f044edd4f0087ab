"""The source of a migration, as a machine: S4 to S13 from the side that has the guest.

Until it has consented it may end the attempt alone, and its guest runs on. From the consent on it
waits, guest paused, for what the coordinator's store has decided: it asks, it never guesses.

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
    Note,
    SayToPeer,
    SendLastPages,
    SetHolds,
    Tell,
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
    Here,
    IllegalEvent,
    LeaderHeard,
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
    Ready,
    Reconnecting,
    SendingLast,
    Serving,
    State,
    Switch,
    Switching,
    Trip,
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

DIFFERS = "The target's memory differs from the source's; the guest runs on where it was."


def begin(order: Migrate, here: Here) -> Next:
    connect = Connect(
        order.cluster,
        order.attempt,
        order.vm,
        order.epoch,
        here.incarnation,
        order.target,
        order.networks,
        order.token,
        order.travel,
        order.target_certificate,
    )
    return Connecting(), (progress(order, here, Step.CONNECT, Trip(NetworkName(""))), connect)


def step(state: State, event: Event, order: Migrate, here: Here, now: float) -> Next:
    """The whole life of a source. No clock, no socket, no log."""
    match state, event:
        case Connecting(), Connected(_, network):
            return _connected(Trip(network), order, here)
        case Copying(trip), PagesMoved(_, pages):
            at = Step.ROUND if trip.rounds else Step.FIRST_ROUND
            return state, (progress(order, here, at, trip, moved_pages=pages),)
        case Copying(trip, has_landed), RoundSent(_, record):
            trip = replace(trip, rounds=(*trip.rounds, stamped(record, trip)))
            if has_landed:
                return _round_landed(trip, order, here, now)
            ended = SayToPeer(order.attempt, RoundEnded(order.attempt, record.round, record.pages))
            return Landing(trip, now), (ended,)
        case Copying(trip), PeerSaid(_, RoundReceived(_, number)) if number == len(trip.rounds):
            return Copying(trip, landed=True), ()
        case Landing(trip, since_s), PeerSaid(_, RoundReceived(_, number)) if (
            number == len(trip.rounds) - 1
        ):
            return _round_landed(trip, order, here, now, now - since_s)
        case Ready(trip, since_s), LeaderHeard():
            # The guest went on writing meanwhile: one more round, so that the pause is as short as
            # was decided.
            trip = replace(trip, waited_s=trip.waited_s + now - since_s)
            return another(trip, trip.asked, order)
        case Pausing(switch), GuestPaused():
            return _paused(switch, event, order, here, now)
        case Draining(switch), GuestSettled():
            return stood(switch, order, here, now)
        case SendingLast(), LastPagesSent():
            return last_pages_sent(state, event, order, here)
        case Digesting(), MemoryDigested():
            return digested(state, event, order)
        case Listing(trip, since_s, ready=True), LeaderHeard():
            return _pause(replace(trip, waited_s=trip.waited_s + now - since_s), order, here, now)
        case Listing(), _ if (listed := listing(state, event, order, here)) is not None:
            match listed:
                case Listing(trip, ready=True), () if here.linked:
                    return _pause(trip, order, here, now)
            return listed
        case AwaitingState(), PeerSaid(_, StateReceived(_, digest, verify_s)):
            if digest != state.switch.digest:
                return _give_up(state, DIFFERS, order, here)
            return received(state, verify_s, order, here, now)
        case (
            (OpeningStorage() | SendingLast(Switch(at_once=True), opened=False)),
            PeerSaid(_, StorageOpened()),
        ):
            return opened(state, order, here, now)
        case Consenting(switch), LeaderHeard():
            return consent(switch, order, here)
    if (resumed := resume(state, event, order, here, now)) is not None:
        return resumed
    if isinstance(state, BeforeConsent):
        return _before_consent(state, event, order, here)
    return _after_consent(state, event, order, here, now)


def _before_consent(state: BeforeConsent, event: Event, order: Migrate, here: Here) -> Next:
    """What ends the attempt: until it has consented the source can take its guest back."""
    match event:
        case PeerLost(_, reason) | CopyBroke(_, reason):
            return _give_up(state, f"The target was lost: {reason}", order, here, tells_peer=False)
        case PeerSaid(_, Abandoned(_, reason)):
            return _give_up(state, f"The target gave up: {reason}", order, here, tells_peer=False)
        case PeerSaid(_, RoundReceived()) if isinstance(state, Switching):
            return state, ()  # of the last pages; what counts is that their state was received
        case PeerSaid(_, message):
            said = type(message).__name__
            return _give_up(state, f"The target said {said} out of turn.", order, here)
        case VmLost(reason):
            return _give_up(state, reason, order, here, lost=True)
        case DeadlinePassed():
            if isinstance(state, Reconnecting):
                again = f"no network led to it for {here.limits.resume_grace_s:g} s"
                why = f"The target was lost: {state.reason}; {again}."
                return _give_up(state, why, order, here, tells_peer=False)
            if not isinstance(state, Switching):
                return state, ()
            if isinstance(state, Draining):
                waited = f"within {here.limits.drain_max_s:g} s of the pause"
                busy = f"{state.unanswered} requests to the disk of {order.vm} were not answered"
                return _give_up(state, f"The storage is busy: {busy} {waited}.", order, here)
            waited = f"{here.limits.switch_max_s:g} s after the pause"
            return _give_up(state, f"The switch was not ready {waited}.", order, here)
        case Decided(decision=Decision.ABORTED):
            ended = carried_out(event, here, True)
            says = SayToPeer(order.attempt, Abandoned(order.attempt, event.reason))
            freed = unthrottled(state, order)
            return Done(ended), (says, *freed, *_let_go(order, here, event.epoch, False, ended))
        case GuestPaused() | GuestSettled() | GuestResumed() | VmDestroyed():
            return state, ()
        case LeaderHeard() | PagesMoved():
            return state, ()
        case _ if isinstance(event, AfterCommit | MapDrawn):
            return state, ()  # nothing that concerns missing pages counts before the commit
    raise IllegalEvent(state, event)


def _after_consent(
    state: Deciding | Serving | Leaving | GivenUp | Done,
    event: Event,
    order: Migrate,
    here: Here,
    now: float,
) -> Next:
    """The store decides, and each side says once more what may have been lost."""
    match state, event:
        case Deciding(switch), LeaderHeard():
            return state, (consented(switch, order, here),)
        case Deciding(switch), VmLost():
            return replace(state, lost=True), ()
        case Deciding(), PullServed(_, record):
            return replace(state, served=record), ()
        case Deciding(switch, lost, served), Decided() as decided:
            ended = recounted(carried_out(decided, here, True), switch, now)
            if decided.decision is Decision.ABORTED:
                return Done(ended), _let_go(order, here, decided.epoch, lost, ended)
            if lost:
                return Done(ended), (CloseAttempt(order.attempt), Tell(ended))
            if switch.trip.post_copy:
                return committed(switch, ended, served, order, here)
            return Leaving(ended), (CloseAttempt(order.attempt), DestroyVm(order.vm, moved=True))
        case Leaving(ended), VmDestroyed():
            return Done(ended), (Tell(replace(ended, term=here.term)),)
        case GivenUp(told), LeaderHeard():
            return state, (Tell(replace(told, term=here.term)),)
        case GivenUp(told), VmLost():
            return GivenUp(told, lost=True), ()
        case GivenUp(_, lost), Decided(decision=Decision.ABORTED) as decided:
            ended = carried_out(decided, here, True)
            return Done(ended), _let_go(order, here, decided.epoch, lost, ended)
        case Done(ended), Decided(decision=decision) if decision is ended.decision:
            return state, (Tell(replace(ended, term=here.term)),)
        case Leaving(ended), Decided(decision=decision) if decision is ended.decision:
            return state, ()
        case Serving(ended), Decided(decision=decision) if decision is ended.decision:
            return state, ()

        # No other decision than the one that was carried out, and none to commit without a consent.
        case _, Decided():
            raise IllegalEvent(state, event)
        case Deciding() | Serving() | Leaving(), _ if isinstance(event, OfTheEdge):
            raise IllegalEvent(state, event)
        case Serving(), _:
            return serve(state, event, order, here, now)
    return state, ()


# ---- What the steps do


def _connected(trip: Trip, order: Migrate, here: Here) -> Next:
    """S5: all pages, as the policy wants them to travel."""
    match decision_on(trip, order, here):
        case Another() as asked:
            after, actions = another(trip, asked, order)
            return after, (progress(order, here, Step.FIRST_ROUND, trip), *actions)
        case Failed(reason) | Stop(reason) | PostCopy(reason):
            return _give_up(Copying(trip), reason, order, here)


def _round_landed(trip: Trip, order: Migrate, here: Here, now: float, lag_s: float = 0.0) -> Next:
    """S7, after each round."""
    trip = landed(trip)
    match decision_on(trip, order, here, lag_s):
        case Another() as asked:
            told = progress(order, here, Step.ROUND, trip, trip.rounds[-1])
            after, actions = another(trip, asked, order)
            return after, (told, *actions)
        case Stop(reason):
            return _stopped(replace(trip, stop_reason=reason, post_copy=False), order, here, now)
        case PostCopy(reason):
            return _stopped(replace(trip, stop_reason=reason, post_copy=True), order, here, now)
        case Failed(reason):
            return _give_up(Landing(trip), reason, order, here)


def _stopped(trip: Trip, order: Migrate, here: Here, now: float) -> Next:
    """Enough has been copied. From the pause on, and while nobody could hear the consent, the
    guest's time is its own.
    """
    told = progress(order, here, Step.STOP_DECISION, trip, trip.rounds[-1], trip.stop_reason)
    freed, calm = unthrottled(Copying(trip), order), replace(trip, throttle=0.0)
    if trip.post_copy:
        rates = tuple((network, order.rate_on(network)) for network in order.networks)
        return Listing(calm, now), (told, *freed, OpenPull(order.attempt, rates))
    if not here.linked:
        return Ready(calm, now), (told, *freed)
    after, actions = _pause(calm, order, here, now)
    warned = SayToPeer(order.attempt, StopDecided(order.attempt))
    return after, (warned, told, *actions, *freed)


def _give_up(
    state: BeforeConsent,
    reason: str,
    order: Migrate,
    here: Here,
    *,
    lost: bool = False,
    tells_peer: bool = True,
) -> Next:
    told = gave_up(order, here, step_of(state), reason)
    actions: list[Action] = [] if lost else [*unthrottled(state, order)]
    if Hold.ATTEMPT in here.holds and not lost:
        actions.append(SetHolds(order.vm, order.epoch, released(here.holds, Hold.ATTEMPT)))
    if tells_peer:
        actions.append(SayToPeer(order.attempt, Abandoned(order.attempt, reason)))
    actions += [CloseAttempt(order.attempt), Tell(told)]
    return GivenUp(told, lost), tuple(actions)


def _let_go(
    order: Migrate, here: Here, epoch: Epoch, lost: bool, ended: Ended
) -> tuple[Action, ...]:
    """The guest is this node's under the epoch of the abort; if it was paused it runs again."""
    close = (CloseAttempt(order.attempt), Tell(ended))
    if lost:
        return close
    return (SetHolds(order.vm, epoch, released(here.holds, Hold.ATTEMPT)), *close)


# ---- Switchover (S8 to S11)
#
# The guest is paused, so everything that can overlap with the last pages does. If the memory is not
# verified and the VM has no files on shared storage, one message carries the device state (S9) and
# the request to open storage (S10). The target answers once, when it has all pages.


def _pause(trip: Trip, order: Migrate, here: Here, now: float) -> Next:
    """Pause the guest (S8), in pre-copy and post-copy alike."""
    hold = SetHolds(order.vm, order.epoch, held(here.holds, Hold.ATTEMPT))
    return Pausing(Switch(trip, now, now)), (hold,)


def _paused(switch: Switch, paused: GuestPaused, order: Migrate, here: Here, now: float) -> Next:
    """S8 began when the guest was told, since it ran on until then."""
    told_s = max(switch.part_s, now - paused.pause_s)
    switch = replace(switch, steps=paused.steps, part_s=told_s)
    if paused.unanswered:
        return Draining(switch, paused.unanswered), ()
    return stood(switch, order, here, now)


def stood(switch: Switch, order: Migrate, here: Here, now: float) -> Next:
    """S9: the guest stands still, and nothing of it is under way to its disk."""
    switch = switch.ended(now, ("pause", now - switch.part_s))
    number, rate = len(switch.trip.rounds), order.rate_on(switch.trip.network)
    told = progress(order, here, Step.LAST_PAGES, switch.trip)
    if switch.trip.post_copy:
        return _leave_behind(switch, order, here, told)
    last = SendLastPages(order.attempt, number, order.verify, rate)
    if order.verify is not Verify.OFF or here.has_files:
        return SendingLast(switch), (last, told)
    switch = replace(switch, at_once=True)
    device = DeviceState(
        order.attempt, order.vm, order.epoch, number, switch.steps, b"", with_storage=True
    )
    return SendingLast(switch), (last, SayToPeer(order.attempt, device), told)


def _leave_behind(switch: Switch, order: Migrate, here: Here, told: Tell) -> Next:
    """S9 of a post-copy goes on beside all that follows: the commit comes before the pages, and the
    target lets the guest go once it has both. What is to be verified is so first, as in pre-copy.
    """
    sends = late(switch.trip, order)
    if order.verify is not Verify.OFF:
        return Digesting(switch), (sends, DigestMemory(order.attempt, order.verify), told)
    if switch.trip.opened:
        after, actions = consent(switch, order, here)
        return after, (*actions, sends, told)
    opens = progress(order, here, Step.STORAGE, switch.trip)
    return OpeningStorage(switch), (sends, told, opens, _open(order))


def last_pages_sent(state: SendingLast, sent: LastPagesSent, order: Migrate, here: Here) -> Next:
    switch, record = state.switch, sent.record
    trip = replace(switch.trip, rounds=(*switch.trip.rounds, record))
    switch = replace(switch, trip=trip, digest=sent.digest, verify_s=sent.verify_s)
    if state.opened:
        return consent(switch, order, here)
    if switch.at_once:
        return OpeningStorage(switch), ()
    ended = SayToPeer(order.attempt, RoundEnded(order.attempt, record.round, record.pages))
    device = DeviceState(
        order.attempt, order.vm, order.epoch, record.round, switch.steps, sent.digest
    )
    return AwaitingState(switch), (ended, SayToPeer(order.attempt, device))


def digested(state: Digesting, taken: MemoryDigested, order: Migrate) -> Next:
    switch = replace(state.switch, digest=taken.digest, verify_s=taken.verify_s)
    number = len(switch.trip.rounds)
    device = DeviceState(order.attempt, order.vm, order.epoch, number, switch.steps, taken.digest)
    return AwaitingState(switch), (SayToPeer(order.attempt, device),)


def received(state: AwaitingState, verify_s: float, order: Migrate, here: Here, now: float) -> Next:
    """The target has all pages that it is to have, and they are what they were here."""
    switch = state.switch
    verify_s += switch.verify_s
    last_pages = ("last pages", now - switch.part_s - verify_s)
    parts = (last_pages, ("verify", verify_s)) if switch.digest else (last_pages,)
    switch = switch.ended(now, *parts)
    told = progress(order, here, Step.STORAGE, switch.trip)
    return OpeningStorage(switch), (told, _open(order))


def opened(state: SendingLast | OpeningStorage, order: Migrate, here: Here, now: float) -> Next:
    """Nothing is left to do but to decide, once it is known here, too, what was sent."""
    switch, waited_s = state.switch, now - state.switch.part_s
    if switch.at_once:  # S10 went on beside the pages
        switch = switch.ended(now, ("last pages", waited_s), ("storage", 0.0))
    else:
        switch = switch.ended(now, ("storage", waited_s))
    if isinstance(state, SendingLast):
        return SendingLast(switch, opened=True), ()
    return consent(switch, order, here)


def consent(switch: Switch, order: Migrate, here: Here) -> Next:
    """The point of no return, if there is anybody to hear it."""
    if not here.linked:
        return Consenting(switch), ()
    given = Note("info", words_of_consent(order.attempt), order.vm)
    return Deciding(switch), (consented(switch, order, here), given)


def words_of_consent(attempt: AttemptId) -> str:
    """What the log says from then on: whoever looks into a lost hand-over finds who was asked."""
    return f"All of attempt {attempt} has arrived: the coordinator decides."


def consented(switch: Switch, order: Migrate, here: Here) -> Tell:
    return Tell(
        Consented(
            here.cluster,
            here.term,
            here.incarnation,
            order.attempt,
            order.vm,
            order.epoch,
        )
    )


def recounted(ended: Ended, switch: Switch, now: float) -> Ended:
    """With all that is for the record alone: while the guest stood still it was not told."""
    trip, waited = switch.trip, Part("commit", max(0.0, now - switch.part_s))
    return replace(
        ended,
        parts=(*switch.parts, waited),
        verified=True if switch.digest and not trip.post_copy else None,
        rounds=trip.rounds,
        stop_reason=trip.stop_reason,
        waited_s=trip.waited_s,
    )


def _open(order: Migrate) -> Action:
    return SayToPeer(order.attempt, OpenStorage(order.attempt, order.epoch))
