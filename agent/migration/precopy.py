"""Pre-copy rounds at the source (S5 to S7): ask the policy, start a round, resume a broken one.

If the connection breaks, the guest keeps running and the round continues over the next connection
from what the target already has. Nothing is committed before the pause: the target keeps the
memory, the source tracks what has not arrived, and each side aborts on its own timeout.
"""

from dataclasses import replace

from agent.actions import Action, Note, SendRound, SetThrottle
from agent.migration.context import Here
from agent.migration.reconnect_events import CopyBroke, Reconnect, Reconnected
from agent.migration.source_states import (
    Copying,
    Event,
    Landing,
    Next,
    Ready,
    Reconnecting,
    State,
    Trip,
    progress,
    throttle_of,
)
from agent.policies import Another, Decision, Failed, Seen, ask
from protocol.errors import Refused
from protocol.messages import Migrate, RoundRecord
from protocol.names import Step

RESUMES_MAX = 20
"""A round whose connection breaks more often than this is not worth another try."""


def decision_on(trip: Trip, order: Migrate, here: Here, lag_s: float = 0.0) -> Decision | Failed:
    """What the order's policy makes of the trip so far. The limit that it is told of is the one
    that holds on this network.
    """
    limits = here.limits
    seen = Seen(
        trip.rounds,
        here.pages_total,
        replace(order.travel, rate_bytes_per_s=order.rate_on(trip.network)),
        limits.blackout_max_s,
        limits.rounds_max,
        limits.bound_rounds,
        limits.bound_s,
        lag_s,
        limits.switch_s,
    )
    try:
        policy = here.policies.find(order.policy)
    except Refused as refused:  # it was found before, but a plug-in may think again
        return Failed(str(refused))
    return ask(policy, seen)


def another(trip: Trip, asked: Another, order: Migrate) -> tuple[Copying, tuple[Action, ...]]:
    """The next round as the policy wants it, and never faster than whoever asked allows."""
    actions: list[Action] = []
    if asked.throttle != trip.throttle:
        said = f"Attempt {order.attempt}: {asked.reason}"
        actions += [SetThrottle(order.vm, asked.throttle), Note("info", said, order.vm)]
    rates = (order.rate_on(trip.network), int(asked.rate_bytes_per_s))
    least = min((rate for rate in rates if rate), default=0)
    actions.append(SendRound(order.attempt, len(trip.rounds), least))
    return Copying(replace(trip, asked=asked, throttle=asked.throttle)), tuple(actions)


def unthrottled(state: State, order: Migrate) -> tuple[Action, ...]:
    """The guest's time is its own again, whatever comes after that state."""
    return (SetThrottle(order.vm, 0.0),) if throttle_of(state) else ()


# ---- Resuming a round after its connection broke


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
