"""S9 to S11 at the source: the guest stands still, so all that can go on beside its pages does.

Where the memory is not compared and nothing of the VM lies on shared storage, S9's state and S10
are asked for in one word as soon as the guest stands. The target answers in one, once it has all
pages.
"""

from dataclasses import replace

from agent.actions import Action, DigestMemory, Note, SayToPeer, SendLastPages, Tell
from agent.events import LastPagesSent, MemoryDigested
from agent.migration.context import Here
from agent.migration.postcopy.source import late
from agent.migration.source_progress import progress
from agent.migration.source_states import (
    AwaitingState,
    Consenting,
    Deciding,
    Digesting,
    Next,
    OpeningStorage,
    SendingLast,
    Switch,
)
from protocol.messages import (
    Consented,
    DeviceState,
    Ended,
    Migrate,
    OpenStorage,
    Part,
    RoundEnded,
)
from protocol.names import AttemptId, Step, Verify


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
