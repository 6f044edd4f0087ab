"""S5 to S7 at the source when the connection breaks: the guest runs on, and the round goes on over
the next connection from what the target has of it.

Nothing is promised before the pause, so nothing is decided here either: the target keeps the
memory, the source keeps count of what has not arrived, and each gives up alone when it has waited
long enough.
"""

from dataclasses import replace

from agent.actions import Note
from agent.migration.context import Here
from agent.migration.reconnect_events import CopyBroke, Reconnect, Reconnected
from agent.migration.source_progress import progress
from agent.migration.source_rounds import another, unthrottled
from agent.migration.source_states import (
    Copying,
    Event,
    Landing,
    Next,
    Ready,
    Reconnecting,
    State,
    Trip,
)
from protocol.messages import Migrate, RoundRecord
from protocol.names import Step

RESUMES_MAX = 20
"""A round whose connection breaks more often than this is not worth another try."""


def resume(state: State, event: Event, order: Migrate, here: Here, now: float) -> Next | None:
    """None: it is as in every state before the consent."""
    match state, event:
        case ((Copying(trip) | Landing(trip) | Ready(trip)), CopyBroke(_, reason)) if (
            here.limits.resume_grace_s > 0 and trip.resumed < RESUMES_MAX
        ):
            return _cut(state, trip, reason, order, here, now)
        case Reconnecting(), CopyBroke():
            return state, ()  # of a connection that has not even stood
        case Reconnecting(trip, since_s), Reconnected(_, network):
            stood_s = trip.stood_s + now - since_s
            trip = replace(trip, network=network, resumed=trip.resumed + 1, stood_s=stood_s)
            said = f"Attempt {order.attempt} goes on over {network} after {now - since_s:.1f} s."
            after, actions = another(trip, trip.asked, order)
            told = progress(order, here, _at(trip), trip)
            return after, (Note("info", said, order.vm), told, *actions)
    return None


def _cut(
    state: Copying | Landing | Ready,
    trip: Trip,
    reason: str,
    order: Migrate,
    here: Here,
    now: float,
) -> Next:
    """The guest's time is its own meanwhile. A round that was sent and has not landed counts as
    under way.
    """
    calm = replace(trip, throttle=0.0)
    match state:
        case Landing():
            calm = replace(calm, rounds=trip.rounds[:-1])
        case Ready(since_s=since_s):
            calm = replace(calm, waited_s=trip.waited_s + now - since_s)
    said = f"The connection of attempt {order.attempt} over {trip.network} broke: {reason}"
    return Reconnecting(calm, now, reason), (
        *unthrottled(state, order),
        Note("warning", said, order.vm),
        progress(order, here, _at(calm), calm, reason=said),
        Reconnect(order.attempt, len(calm.rounds), trip.network),
    )


def stamped(record: RoundRecord, trip: Trip) -> RoundRecord:
    """The record of a round, with what came between."""
    if not trip.resumed:
        return record
    return replace(record, resumed=trip.resumed, stood_s=trip.stood_s, resumed_over=trip.network)


def landed(trip: Trip) -> Trip:
    """The round is over; the next one has not been interrupted yet."""
    return replace(trip, resumed=0, stood_s=0.0)


def _at(trip: Trip) -> Step:
    return Step.ROUND if trip.rounds else Step.FIRST_ROUND
