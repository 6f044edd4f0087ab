"""Handles `SampleWrites` and `RecordWrites`: checks the guest, and builds the forecast.

The agent computes the forecast because it has the policy objects that drive real migrations.
"""

from dataclasses import replace

from agent.actions import SampleWrites, SendToCoordinator
from agent.config import AgentConfig, Limits
from agent.forecast.prediction import Sample, predict, wire_speed
from agent.forecast.working_set import merge_windows
from agent.policies import PolicyRegistry, Seen
from agent.vm.registry import Outcome, Phase, VmRegistry
from protocol import messages
from protocol.errors import Refused
from protocol.messages import Forecast, RecordingOrder, RecordWrites, WritesForecast, WritesRecorded
from protocol.messages.forecasts import RECORDING_INTERVAL_S_MIN, RECORDING_S_MAX
from protocol.names import PAGE_BYTES, Hold

WINDOW_S_MAX = 30.0

SHORT_ROUND_S = 0.15
"""A forecast takes about 10 ms to compute, which is a noticeable part of a shorter round."""


def on_order(
    order: messages.SampleWrites, vms: VmRegistry, config: AgentConfig, is_migrating: bool
) -> Outcome:
    """Start sampling the guest, or reply with the reason why that is not possible."""
    if reason := _refusal_reason(order, vms, config, is_migrating):
        return [SendToCoordinator(refusal_reply(order, reason))]
    return [SampleWrites(order, config.limits, config.policies)]


def on_record(order: RecordWrites, vms: VmRegistry, is_migrating: bool) -> Outcome:
    """Start recording the guest, or reply with the reason why that is not possible."""
    reason = _unavailable_reason(order, vms, is_migrating)
    if order.interval_s < RECORDING_INTERVAL_S_MIN or not 0 < order.duration_s <= RECORDING_S_MAX:
        reason = "Invalid interval or duration of a recording."
    return [SendToCoordinator(recording_reply(order, reason)) if reason else order]


def recording_reply(order: RecordingOrder, reason: str = "") -> WritesRecorded:
    return WritesRecorded(
        cluster=order.cluster,
        term=order.term,
        incarnation=order.incarnation,
        request=order.request,
        reason=reason,
    )


def _unavailable_reason(
    order: messages.SampleWrites | RecordWrites, vms: VmRegistry, is_migrating: bool
) -> str:
    record = vms.vms.get(order.vm)
    if record is None or record.phase is not Phase.HERE or record.epoch != order.epoch:
        return f"{order.vm} is not on this node at epoch {order.epoch}."
    if is_migrating:
        return f"{order.vm} is being migrated and cannot be sampled: try again afterwards."
    if record.holds is not Hold.NONE:
        reasons = ", ".join(str(hold.name).lower() for hold in record.holds)
        return f"The guest of {order.vm} is paused ({reasons}): try again when it is running."
    return ""


def _refusal_reason(
    order: messages.SampleWrites, vms: VmRegistry, config: AgentConfig, is_migrating: bool
) -> str:
    if unavailable := _unavailable_reason(order, vms, is_migrating):
        return unavailable
    if not 0 < order.longest_s <= WINDOW_S_MAX:
        return (
            f"Invalid sampling window of {order.longest_s:g} s: it must be above 0 and at most "
            f"{WINDOW_S_MAX:g} s."
        )
    for name in order.policies:
        if reason := config.policies.why_not(name):
            return reason
    return ""


def refusal_reply(order: messages.SampleWrites, reason: str) -> WritesForecast:
    return _reply(order, reason=reason)


def is_first_round_short(order: messages.SampleWrites, sample: Sample) -> bool:
    bytes_per_s = wire_speed(sample, order.path, order.options, "likely")
    return sample.pages * PAGE_BYTES / bytes_per_s < SHORT_ROUND_S


def forecast_reply(action: SampleWrites, sample: Sample, cost_s: float) -> WritesForecast:
    """Build the reply with a forecast for each policy. CPU-heavy, so run it in a thread."""
    known = action.order.known
    sample = replace(sample, windows=merge_windows(sample.windows, known) or known)
    if not sample.windows or not sample.pages:
        reason = f"A migration of {action.order.vm} started before any sample was taken."
        return refusal_reply(action.order, reason)
    return _reply(
        action.order,
        windows=sample.windows,
        zero_share=sample.zero_share,
        compressed_share=sample.compressed_share,
        forecasts=predict_all(action.order, sample, action.limits, action.policies),
        cost_s=cost_s,
    )


def predict_all(
    order: messages.SampleWrites, sample: Sample, limits: Limits, policies: PolicyRegistry
) -> tuple[Forecast, ...]:
    """Return a forecast for each requested policy, omitting any that fails, as a plug-in may."""
    seen = Seen(
        (),
        sample.pages,
        order.options,
        limits.blackout_max_s,
        limits.rounds_max,
        limits.bound_rounds,
        limits.bound_s,
        switch_s=limits.switch_s,
    )
    forecasts: list[Forecast] = []
    for name in order.policies or policies.known:
        try:
            forecasts.append(predict(sample, order.path, name, policies.find(name), seen))
        except Refused:
            continue
    return tuple(forecasts)


def _reply(order: messages.SampleWrites, **fields: object) -> WritesForecast:
    return WritesForecast(
        cluster=order.cluster,
        term=order.term,
        incarnation=order.incarnation,
        request=order.request,
        vm=order.vm,
        epoch=order.epoch,
        **fields,  # type: ignore[arg-type]
    )
