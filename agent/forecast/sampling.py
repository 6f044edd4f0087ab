"""Handles `SampleWrites`: checks that the guest can be sampled, and builds the forecast.

The agent computes the forecast because it has the policy objects that drive real migrations.
"""

from dataclasses import replace

from agent.actions import SampleWrites, SendToCoordinator
from agent.config import AgentConfig, Limits
from agent.forecast.prediction import Sample, predict
from agent.forecast.working_set import joined
from agent.policies import Seen, Shelf
from agent.vm.registry import Outcome, Phase, Vms
from protocol import messages
from protocol.errors import Refused
from protocol.messages import Forecast, WritesForecast
from protocol.names import Hold

LONGEST_S_MAX = 30.0


def told(
    order: messages.SampleWrites, vms: Vms, config: AgentConfig, is_migrating: bool
) -> Outcome:
    """Start sampling the guest, or reply with the reason why that is not possible."""
    if reason := _why_not(order, vms, config, is_migrating):
        return [SendToCoordinator(refused(order, reason))]
    return [SampleWrites(order, config.limits, config.policies)]


def _why_not(
    order: messages.SampleWrites, vms: Vms, config: AgentConfig, is_migrating: bool
) -> str:
    here = vms.vms.get(order.vm)
    if here is None or here.phase is not Phase.HERE or here.epoch != order.epoch:
        return f"{order.vm} is not on this node at epoch {order.epoch}."
    if is_migrating:
        return f"{order.vm} is being migrated and cannot be sampled: try again afterwards."
    if here.holds is not Hold.NONE:
        words = ", ".join(str(hold.name).lower() for hold in here.holds)
        return f"The guest of {order.vm} is paused ({words}): try again when it is running."
    if not 0 < order.longest_s <= LONGEST_S_MAX:
        return (
            f"Invalid sampling window of {order.longest_s:g} s: it must be above 0 and at most "
            f"{LONGEST_S_MAX:g} s."
        )
    for name in order.policies:
        if reason := config.policies.why_not(name):
            return reason
    return ""


def refused(order: messages.SampleWrites, reason: str) -> WritesForecast:
    return _answer(order, reason=reason)


def answer(action: SampleWrites, sample: Sample, cost_s: float) -> WritesForecast:
    """Build the reply with a forecast for each policy. CPU-heavy, so run it in a thread."""
    if not sample.windows:
        reason = f"A migration of {action.order.vm} started before any sample was taken."
        return refused(action.order, reason)
    sample = replace(sample, windows=joined(sample.windows, action.order.known))
    return _answer(
        action.order,
        windows=sample.windows,
        zero_share=sample.zero_share,
        packed_share=sample.packed_share,
        forecasts=foretold(action.order, sample, action.limits, action.policies),
        cost_s=cost_s,
    )


def foretold(
    order: messages.SampleWrites, sample: Sample, limits: Limits, policies: Shelf
) -> tuple[Forecast, ...]:
    """Return a forecast for each requested policy, omitting any that fails, as a plug-in may."""
    seen = Seen(
        (),
        sample.pages,
        order.travel,
        limits.blackout_max_s,
        limits.rounds_max,
        limits.bound_rounds,
        limits.bound_s,
        switch_s=limits.switch_s,
    )
    found: list[Forecast] = []
    for name in order.policies or policies.known:
        try:
            found.append(predict(sample, order.way, name, policies.find(name), seen))
        except Refused:
            continue
    return tuple(found)


def _answer(order: messages.SampleWrites, **fields: object) -> WritesForecast:
    who = (order.cluster, order.term, order.incarnation, order.request, order.vm, order.epoch)
    return WritesForecast(*who, **fields)  # type: ignore[arg-type]
