"""Pre-copy rounds on the source (S5 to S7): ask the policy, start a round, resume a broken one.

If the connection breaks, the guest keeps running and the round continues over the next connection
from what the target already has. Nothing is committed before the pause: the target keeps the
memory, the source tracks what has not arrived, and each side aborts on its own timeout.
"""

from dataclasses import replace

from agent.actions import Action, Log, SendRound, SetThrottle
from agent.migration.context import NodeContext
from agent.migration.reconnect_events import CopyBroke, Reconnect, Reconnected
from agent.migration.source_states import (
    Copying,
    Event,
    Landing,
    Next,
    PrecopyProgress,
    Ready,
    Reconnecting,
    State,
    progress,
    throttle_of,
)
from agent.policies import Another, Decision, Failed, Seen, ask
from protocol.errors import Refused
from protocol.messages import Migrate, RoundRecord
from protocol.names import Step

RESUMES_MAX = 20
"""The attempt is aborted if the connection breaks more often than this in one round."""


def decision_on(
    precopy: PrecopyProgress, order: Migrate, context: NodeContext, lag_s: float = 0.0
) -> Decision | Failed:
    """Ask the policy what to do next. It sees the rate limit of the network in use."""
    limits = context.limits
    seen = Seen(
        precopy.rounds,
        context.pages_total,
        replace(order.travel, rate_bytes_per_s=order.rate_on(precopy.network)),
        limits.blackout_max_s,
        limits.rounds_max,
        limits.bound_rounds,
        limits.bound_s,
        lag_s,
        limits.switch_s,
    )
    try:
        policy = context.policies.find(order.policy)
    except (
        Refused
    ) as refused:  # the lookup succeeded before, but a plug-in's constructor can fail at any time
        return Failed(str(refused))
    return ask(policy, seen)


def another(
    precopy: PrecopyProgress, asked: Another, order: Migrate
) -> tuple[Copying, tuple[Action, ...]]:
    """Start the next round with the policy's throttle and rate, capped by the migration's limit."""
    actions: list[Action] = []
    if asked.throttle != precopy.throttle:
        said = f"Attempt {order.attempt}: {asked.reason}"
        actions += [SetThrottle(order.vm, asked.throttle), Log("info", said, order.vm)]
    rates = (order.rate_on(precopy.network), int(asked.rate_bytes_per_s))
    least = min((rate for rate in rates if rate), default=0)
    actions.append(SendRound(order.attempt, len(precopy.rounds), least))
    return Copying(replace(precopy, asked=asked, throttle=asked.throttle)), tuple(actions)


def unthrottled(state: State, order: Migrate) -> tuple[Action, ...]:
    """Return the action that removes the throttle, if the guest is throttled in `state`."""
    return (SetThrottle(order.vm, 0.0),) if throttle_of(state) else ()


# ---- Resuming a round after its connection broke


def resume(
    state: State, event: Event, order: Migrate, context: NodeContext, now: float
) -> Next | None:
    """Handle connection loss and reconnection. Return None to use the default handling."""
    match state, event:
        case ((Copying(precopy) | Landing(precopy) | Ready(precopy)), CopyBroke(_, reason)) if (
            context.limits.resume_grace_s > 0 and precopy.resumed < RESUMES_MAX
        ):
            return _cut(state, precopy, reason, order, context, now)
        case Reconnecting(), CopyBroke():
            return state, ()  # from a connection that was never fully established
        case Reconnecting(precopy, since_s), Reconnected(_, network):
            stood_s = precopy.stood_s + now - since_s
            precopy = replace(
                precopy, network=network, resumed=precopy.resumed + 1, stood_s=stood_s
            )
            said = f"Attempt {order.attempt} resumed over {network} after {now - since_s:.1f} s."
            after, actions = another(precopy, precopy.asked, order)
            told = progress(order, context, _at(precopy), precopy)
            return after, (Log("info", said, order.vm), told, *actions)
    return None


def _cut(
    state: Copying | Landing | Ready,
    precopy: PrecopyProgress,
    reason: str,
    order: Migrate,
    context: NodeContext,
    now: float,
) -> Next:
    """Unthrottle the guest and reconnect. An unacknowledged round counts as still in progress."""
    calm = replace(precopy, throttle=0.0)
    match state:
        case Landing():
            calm = replace(calm, rounds=precopy.rounds[:-1])
        case Ready(since_s=since_s):
            calm = replace(calm, waited_s=precopy.waited_s + now - since_s)
    said = f"The connection of attempt {order.attempt} over {precopy.network} broke: {reason}"
    return Reconnecting(calm, now, reason), (
        *unthrottled(state, order),
        Log("warning", said, order.vm),
        progress(order, context, _at(calm), calm, reason=said),
        Reconnect(order.attempt, len(calm.rounds), precopy.network),
    )


def stamped(record: RoundRecord, precopy: PrecopyProgress) -> RoundRecord:
    """Add the round's reconnect count and stall time to its record."""
    if not precopy.resumed:
        return record
    return replace(
        record, resumed=precopy.resumed, stood_s=precopy.stood_s, resumed_over=precopy.network
    )


def landed(precopy: PrecopyProgress) -> PrecopyProgress:
    """Reset the reconnect statistics for the next round."""
    return replace(precopy, resumed=0, stood_s=0.0)


def _at(precopy: PrecopyProgress) -> Step:
    return Step.ROUND if precopy.rounds else Step.FIRST_ROUND
