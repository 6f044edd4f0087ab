"""Pre-copy rounds on the source (S5 to S7): ask the policy, start a round, resume a broken one.

On a long link the source goes on while a round is in flight, and its acknowledgement only corrects
the round's time. At most one round is in flight, apart from the one being sent.

If the connection breaks, the guest keeps running and the round continues over the next connection
from what the target already has. Nothing is committed before the pause: the target keeps the
memory, the source tracks what has not arrived, and each side aborts on its own timeout.
"""

from collections.abc import Collection
from dataclasses import replace

from agent.actions import Action, Log, SendRound, SetThrottle
from agent.events import PeerMessageReceived
from agent.migration.context import NodeContext
from agent.migration.reconnect_events import ConnectionBroken, Reconnect, Reconnected
from agent.migration.round_clock import given_up_s
from agent.migration.source_states import (
    AwaitingRoundAck,
    Copying,
    Event,
    PrecopyProgress,
    ReadyToPause,
    Reconnecting,
    State,
    StepResult,
    SwitchoverState,
    current_throttle,
    progress_report,
)
from agent.policies import Another, Decision, Failed, Seen, Stop, ask
from protocol.errors import Refused
from protocol.messages import Migrate, RoundReceived, RoundRecord
from protocol.names import NetworkName, Step

RESUMES_MAX = 20
"""The attempt is aborted if the connection breaks more often than this in one round."""


def ask_policy(
    precopy: PrecopyProgress, order: Migrate, context: NodeContext, lag_s: float = 0.0
) -> Decision | Failed:
    """Ask the policy what to do next. It sees the rate limit of the network in use."""
    limits = context.limits
    seen = Seen(
        precopy.rounds,
        context.pages_total,
        replace(order.options, rate_bytes_per_s=order.rate_on(precopy.network)),
        limits.blackout_max_s,
        limits.rounds_max,
        limits.bound_rounds,
        limits.bound_s,
        lag_s,
        limits.switch_s,
    )
    if not context.can_prepare_early(order.verify):
        # The target is asked to open the disks only after it has confirmed the last pages.
        seen = replace(seen, switch_s=seen.switch_s + seen.round_trip_s)
    try:
        policy = context.policies.find(order.policy)
    except (
        Refused
    ) as refused:  # the lookup succeeded before, but a plug-in's constructor can fail at any time
        return Failed(str(refused))
    return ask(policy, seen)


def start_round(
    precopy: PrecopyProgress, decision: Another, order: Migrate
) -> tuple[Copying, tuple[Action, ...]]:
    """Start the next round with the policy's throttle and rate, capped by the migration's limit."""
    actions: list[Action] = []
    if decision.throttle != precopy.throttle:
        message = f"Attempt {order.attempt}: {decision.reason}"
        actions += [SetThrottle(order.vm, decision.throttle), Log("info", message, order.vm)]
    rates = (order.rate_on(precopy.network), int(decision.rate_bytes_per_s))
    rate_limit = min((rate for rate in rates if rate), default=0)
    number = len(precopy.rounds)
    actions.append(SendRound(order.attempt, number, rate_limit, precopy.is_pure_postcopy))
    return Copying(replace(precopy, decision=decision, throttle=decision.throttle)), tuple(actions)


def clear_throttle(state: State, order: Migrate) -> tuple[Action, ...]:
    """Return the action that removes the throttle, if the guest is throttled in `state`."""
    return (SetThrottle(order.vm, 0.0),) if current_throttle(state) else ()


# ---- A round in flight


def can_go_on(precopy: PrecopyProgress, order: Migrate, context: NodeContext) -> bool:
    """Return whether to follow the policy before the last round is acknowledged.

    Before a post-copy the target discards pages, which one in flight would bring back. And nothing
    has measured the first round, much of which may be in buffers that a pause would wait for.
    """
    if not precopy.rounds[-1].overlap_s or precopy.is_pure_postcopy:
        return False
    decision = ask_policy(precopy, order, context)
    can_pause = context.has_leader and len(precopy.rounds) > 1
    return isinstance(decision, Another) or (isinstance(decision, Stop) and can_pause)


def with_wait_for_ack(precopy: PrecopyProgress, waited_s: float) -> PrecopyProgress:
    """Correct the last round's estimated time, if it has one, after the source waited for it."""
    last = precopy.rounds[-1]
    if not last.overlap_s:
        return precopy
    last = replace(last, seconds=last.seconds + waited_s, overlap_s=0.0)
    return replace(precopy, rounds=(*precopy.rounds[:-1], last))


def handle_late_ack(state: State, event: Event, now: float) -> State | None:
    """Correct the time of the round in flight. Return None unless `event` acknowledges it."""
    match state, event:
        case Copying(precopy), PeerMessageReceived(_, RoundReceived(_, number)) if (
            precopy.in_flight_since_s is not None and number == len(precopy.rounds) - 1
        ):
            return replace(state, precopy=_with_late_ack(precopy, number, now))
        case _, PeerMessageReceived(_, RoundReceived(_, number)) if isinstance(
            state, SwitchoverState
        ):
            precopy = _with_late_ack(state.switchover.precopy, number, now)
            return replace(state, switchover=replace(state.switchover, precopy=precopy))
    return None


def _with_late_ack(precopy: PrecopyProgress, number: int, now: float) -> PrecopyProgress:
    if precopy.in_flight_since_s is None or number >= len(precopy.rounds):
        return precopy
    rounds = list(precopy.rounds)
    record = rounds[number]
    in_flight_s = now - precopy.in_flight_since_s
    # Beyond a round trip, the round was still in buffers, or the target was slow. That time has
    # passed in the next round or in the pause, so it is not added to `seconds` here.
    late_s = max(0.0, in_flight_s - record.overlap_s)
    overlap_s = min(in_flight_s + record.compare_s, record.overlap_s) + late_s
    rounds[number] = replace(record, overlap_s=overlap_s)
    return replace(precopy, rounds=tuple(rounds), in_flight_since_s=None)


def with_round(precopy: PrecopyProgress, record: RoundRecord) -> PrecopyProgress:
    """Add a round that has been sent. The one before it gets the time that it has given up."""
    rounds = list(precopy.rounds)
    if rounds and (late_s := rounds[-1].overlap_s - (rounds[-1].round_trip_s or 0.0)) > 0:
        before = rounds[-1]
        moved_s = given_up_s(late_s, record.seconds)
        rounds[-1] = replace(
            before, seconds=before.seconds + moved_s, overlap_s=before.overlap_s - moved_s
        )
    return replace(precopy, rounds=(*rounds, with_reconnect_stats(record, precopy)))


# ---- Resuming a round after its connection broke


def handle_reconnect(
    state: State, event: Event, order: Migrate, context: NodeContext, now: float
) -> StepResult | None:
    """Handle connection loss and reconnection. Return None to use the default handling."""
    match state, event:
        case (
            (Copying(precopy) | AwaitingRoundAck(precopy) | ReadyToPause(precopy)),
            ConnectionBroken(_, reason),
        ) if context.limits.resume_grace_s > 0 and _reconnects(precopy) < RESUMES_MAX:
            return _on_connection_broken(state, precopy, reason, order, context, now)
        case Reconnecting(), ConnectionBroken():
            return state, ()  # from a connection that was never fully established
        case Reconnecting(precopy, since_s), Reconnected(_, network):
            stalled_s = precopy.stalled_s + now - since_s
            precopy = replace(
                precopy, network=network, reconnects=precopy.reconnects + 1, stalled_s=stalled_s
            )
            message = f"Attempt {order.attempt} resumed over {network} after {now - since_s:.1f} s."
            after, actions = start_round(precopy, precopy.decision, order)
            report = progress_report(order, context, _round_step(precopy), precopy)
            return after, (Log("info", message, order.vm), report, *actions)
    return None


def _reconnects(precopy: PrecopyProgress) -> int:
    """Return how often the oldest unacknowledged round has been resumed."""
    return precopy.reconnects if precopy.in_flight_since_s is None else precopy.rounds[-1].resumed


def network_to_leave(
    state: State, order: Migrate, failed: Collection[NetworkName], down: Collection[NetworkName]
) -> NetworkName | None:
    """Return a network of the pre-copy that has just `failed`, if another one is not `down`.

    TCP would take much longer to give up. Without another network it is better to wait, because
    the link may return, or only its heartbeats may be lost.
    """
    if not isinstance(state, Copying | AwaitingRoundAck | ReadyToPause):
        return None
    if all(network in down for network in order.networks):
        return None
    is_striped = order.options.stripe and order.options.streams > 1
    in_use = order.networks if is_striped else (state.precopy.network,)
    return next((network for network in in_use if network in failed), None)


def _on_connection_broken(
    state: Copying | AwaitingRoundAck | ReadyToPause,
    precopy: PrecopyProgress,
    reason: str,
    order: Migrate,
    context: NodeContext,
    now: float,
) -> StepResult:
    """Unthrottle the guest and reconnect. An unacknowledged round counts as still in progress."""
    updated = replace(precopy, throttle=0.0, in_flight_since_s=None)
    if isinstance(state, AwaitingRoundAck) or precopy.in_flight_since_s is not None:
        last = precopy.rounds[-1]
        updated = replace(updated, rounds=precopy.rounds[:-1], latest_progress=last)
        if precopy.in_flight_since_s is not None:  # the next round has reset these
            updated = replace(updated, reconnects=last.resumed, stalled_s=last.stalled_s)
    elif isinstance(state, ReadyToPause):
        updated = replace(updated, waited_s=precopy.waited_s + now - state.since_s)
    message = f"The connection of attempt {order.attempt} over {precopy.network} broke: {reason}"
    return Reconnecting(updated, now, reason), (
        *clear_throttle(state, order),
        Log("warning", message, order.vm),
        progress_report(order, context, _round_step(updated), updated, reason=message),
        Reconnect(order.attempt, len(updated.rounds), precopy.network),
    )


def with_reconnect_stats(record: RoundRecord, precopy: PrecopyProgress) -> RoundRecord:
    """Add the round's reconnect count and stall time to its record."""
    if not precopy.reconnects:
        return record
    return replace(
        record,
        resumed=precopy.reconnects,
        stalled_s=precopy.stalled_s,
        resumed_over=precopy.network,
    )


def reset_reconnect_stats(precopy: PrecopyProgress) -> PrecopyProgress:
    """Reset the reconnect statistics for the next round."""
    return replace(precopy, reconnects=0, stalled_s=0.0)


def _round_step(precopy: PrecopyProgress) -> Step:
    return Step.ROUND if precopy.rounds else Step.FIRST_ROUND
