"""Predictions as API data, and their comparison with the measured result."""

from typing import Any, NamedTuple

from coordinator.store.prediction_row import Prediction
from coordinator.store.rows import AttemptRow
from protocol.api import attempts as api
from protocol.messages import Figure, Forecast, RoundRecord, Savings, Spread, Window
from protocol.names import PAGE_BYTES, Outcome
from protocol.units import format_duration

FIGURES = ("rounds", "wire_bytes", "total_s", "blackout_s")

TOLERANCE = 0.1
"""A relative error up to this needs no explanation."""

CPU_BOUND_SHARE = 0.9
"""A stream that uses more than this fraction of a processor is CPU-bound."""

MIN_SENT_SHARE = 0.01
"""The floor for the predicted fraction of bytes sent.

Headers alone take a few thousandths, so a ratio against less is meaningless.
"""

Data = dict[str, Any]


class Cause(NamedTuple):
    """A difference from the prediction, as a clause, and whether it costs time or saves it."""

    text: str
    is_slower: bool


def predicted_data(row: AttemptRow) -> api.Predicted | None:
    """Return the attempt's prediction. `bounds` are least, most and the policy's limit."""
    if (prediction := row.predicted) is None:
        return None
    predicted, path = prediction.forecast, prediction.path
    return {
        "policy": predicted.policy,
        "rounds": predicted.rounds.likely,
        "wire_bytes": predicted.wire_bytes.likely,
        "total_s": predicted.total_s.likely,
        "blackout_s": predicted.blackout_s.likely,
        "bounds": {name: _bounds(getattr(predicted, name)) for name in FIGURES},
        "copy_s": predicted_copy_s(predicted, path.setup_s.likely),
        "setup_s": spread_data(path.setup_s),
        "wire_bytes_per_s": path.wire_bytes_per_s.likely,
        "basis": path.basis,
        "savings": savings_data(path.savings),
        "curve": [
            [window.seconds, window.pages.likely * PAGE_BYTES] for window in _sample_windows(row)
        ],
        "reason": predicted.reason,
        "ends_by_itself": predicted.ends_by_itself,
    }


def predicted_copy_s(predicted: Forecast, setup_s: float) -> float:
    """Return the time of the rounds and the switchover, which guest and link determine.

    The rest of the total depends on how quickly the target's machine provides memory.
    """
    return max(0.0, predicted.total_s.likely - setup_s)


def _sample_windows(row: AttemptRow) -> tuple[Window, ...]:
    return () if row.predicted is None else row.predicted.windows


def _bounds(figure: Figure) -> list[float]:
    return [figure.least, figure.most, figure.limit]


def explained_data(row: AttemptRow) -> api.Explained | None:
    """Return the prediction error and its causes, or None if there is nothing to compare."""
    prediction = row.predicted
    if prediction is None or row.blackout_s is None:
        return None
    if row.final_outcome is not Outcome.COMPLETED:
        return None
    predicted, actual = prediction.forecast, measured_figures(row)
    errors = {
        name: _relative_error(actual[name], getattr(predicted, name).likely) for name in FIGURES
    }
    outside = [
        name for name in FIGURES if not _is_within_bounds(actual[name], getattr(predicted, name))
    ]
    goodput, dirtying, cpu = (
        _throughput_ratio(row, prediction),
        _dirtying_ratio(row, prediction),
        _cpu_share(row),
    )
    sent = _sent_ratio(row, prediction)
    causes = [*_fixed_causes(row, prediction), *_rate_causes(goodput, dirtying, sent, cpu)]
    blackout_note = _blackout_note(actual["blackout_s"], predicted.blackout_s)
    return {
        "within_bounds": not outside,
        "outside": outside,
        "errors": errors,
        "copy_s": max(0.0, actual["total_s"] - measured_setup_s(row)),
        "setup_s": measured_setup_s(row),
        "goodput_ratio": goodput,
        "dirtying_ratio": dirtying,
        "first_round_ratio": sent,
        "cpu_share": cpu,
        "message": explain_error(errors, causes, blackout_note),
    }


def measured_figures(row: AttemptRow) -> dict[str, float]:
    """Return the measured figures, excluding queueing, waiting for a coordinator and
    verification.
    """
    assert row.ended_at is not None, "only an attempt that has ended can be measured"
    verifying = sum(seconds for name, seconds in row.parts if name == "verify")
    total = row.ended_at - row.asked_at - row.waited_s - verifying
    return {
        "rounds": float(len(row.rounds)),
        "wire_bytes": float(sum(record.wire_bytes for record in row.rounds)),
        "total_s": max(0.0, total),
        "blackout_s": max(0.0, (row.blackout_s or 0.0) - verifying),
    }


def measured_setup_s(row: AttemptRow) -> float:
    """Return the time outside rounds and blackout: to reserve memory, connect and clean up."""
    assert row.ended_at is not None, "only an attempt that has ended can be measured"
    # The last round is a part of the blackout, except in post-copy.
    rounds = row.rounds if row.is_postcopy else row.rounds[:-1]
    inside = sum(record.seconds + record.stalled_s for record in rounds)
    inside += sum(seconds for _, seconds in row.parts)
    return max(0.0, row.ended_at - row.asked_at - row.waited_s - inside)


def _relative_error(actual: float, likely: float) -> float:
    """Return (measured - predicted) / predicted."""
    return (actual - likely) / max(likely, 1e-9)


def _is_within_bounds(actual: float, figure: Figure) -> bool:
    return figure.least <= actual <= figure.most


def _throughput_ratio(row: AttemptRow, prediction: Prediction) -> float:
    """Return measured / predicted throughput."""
    copied = [
        record for record in row.rounds if record.seconds > 0 and _measures_throughput(record)
    ]
    if not copied:
        return 1.0
    largest = max(copied, key=lambda record: record.wire_bytes)
    speed = largest.wire_bytes / largest.sending_s
    return speed / max(prediction.path.wire_bytes_per_s.likely, 1.0)


def _measures_throughput(record: RoundRecord) -> bool:
    """Return whether the round measures throughput, which it does not if most pages were
    skipped.
    """
    return 2 * (record.cached_pages + record.delta_pages) < record.pages


def _sent_ratio(row: AttemptRow, prediction: Prediction) -> float:
    """Return measured / predicted bytes sent for the first round's non-zero pages."""
    first = row.rounds[0]
    page_bytes = (first.pages - first.zero_pages) * PAGE_BYTES
    savings, predicted = prediction.path.savings, prediction.compressed_share
    if savings is not None:
        packed = savings.compressed_share
        predicted = (predicted if packed is None else packed.likely) * (
            1 - savings.cached_share.likely
        )
    return first.wire_bytes / page_bytes / max(predicted, MIN_SENT_SHARE) if page_bytes else 1.0


def _dirtying_ratio(row: AttemptRow, prediction: Prediction) -> float:
    """Return measured / predicted pages dirtied in the first round."""
    dirtied, expected = row.rounds[0].dirty_pages_at_end, prediction.forecast.first_dirty_pages
    return 1.0 if max(dirtied, expected) < 1 else dirtied / max(expected, 1.0)


def _cpu_share(row: AttemptRow) -> float:
    """Return the average CPU utilization per stream."""
    seconds = sum(record.seconds for record in row.rounds) * max(row.transfer_options.streams, 1)
    return sum(record.cpu_s for record in row.rounds) / seconds if seconds > 0 else 0.0


def _fixed_causes(row: AttemptRow, prediction: Prediction) -> list[Cause]:
    """Return the parts outside the copy rounds whose error matters to the total time."""
    forecast = prediction.forecast
    parts = (
        (
            "reserving memory, connecting and cleaning up",
            measured_setup_s(row),
            prediction.path.setup_s,
        ),
        ("the blackout", measured_figures(row)["blackout_s"], forecast.blackout_s),
    )
    causes = [
        Cause(
            f"{name} took {format_duration(took_s)} instead of {format_duration(expected.likely)}",
            took_s > expected.likely,
        )
        for name, took_s, expected in parts
        if abs(took_s - expected.likely) > TOLERANCE * forecast.total_s.likely
    ]
    stalled_s = sum(record.stalled_s for record in row.rounds)
    if stalled_s > TOLERANCE * forecast.total_s.likely:
        causes.append(Cause(f"the connection was down for {format_duration(stalled_s)}", True))
    return causes


def _blackout_note(blackout_s: float, predicted: Figure) -> str:
    """Name a blackout outside its range. It is too short to show in the total time."""
    if _is_within_bounds(blackout_s, predicted):
        return ""
    side = "above" if blackout_s > predicted.most else "below"
    return (
        f"The blackout of {format_duration(blackout_s)} was {side} its predicted range of "
        f"{format_duration(predicted.least)} to {format_duration(predicted.most)}."
    )


def _rate_causes(goodput: float, dirtying: float, sent: float, cpu: float) -> list[Cause]:
    causes = []
    if abs(goodput - 1) > TOLERANCE:
        causes.append(Cause(f"throughput was {goodput:.0%} of the estimate", goodput < 1))
    if abs(dirtying - 1) > TOLERANCE:
        text = f"the guest dirtied {dirtying:.0%} of the predicted memory in the first round"
        causes.append(Cause(text, dirtying > 1))
    if abs(sent - 1) > TOLERANCE:
        causes.append(Cause(f"the first round sent {sent:.0%} of the predicted bytes", sent > 1))
    if cpu > CPU_BOUND_SHARE:
        causes.append(Cause(f"the streams were CPU-bound ({cpu:.0%} busy)", True))
    return causes


def explain_error(errors: dict[str, float], causes: list[Cause], blackout_note: str) -> str:
    """Explain the prediction error. What worked against it follows "although"."""
    if max(abs(errors[name]) for name in ("total_s", "wire_bytes")) <= TOLERANCE:
        if blackout_note:
            return f"Total time and bytes as predicted. {blackout_note}"
        return "As predicted."
    is_slower = errors["total_s"] > 0
    reasons = "; ".join(cause.text for cause in causes if cause.is_slower == is_slower)
    against = " and ".join(cause.text for cause in causes if cause.is_slower != is_slower)
    return (
        f"Total time {errors['total_s']:+.0%} against the prediction: "
        f"{reasons or 'no single cause stands out'}{against and f', although {against}'}. "
        f"{blackout_note}"
    ).rstrip()


# ---- Responses to estimate requests


def forecast_data(predicted: Forecast) -> Data:
    figures = {name: _figure(getattr(predicted, name)) for name in FIGURES}
    more = {"reason": predicted.reason, "ends_by_itself": predicted.ends_by_itself}
    return {"policy": predicted.policy, **figures, **more}


def _figure(figure: Figure) -> api.Figure:
    return {
        "likely": figure.likely,
        "least": figure.least,
        "most": figure.most,
        "limit": figure.limit,
    }


def spread_data(spread: Spread) -> api.Spread:
    return {"likely": spread.likely, "least": spread.least, "most": spread.most}


def savings_data(savings: Savings | None) -> api.Savings | None:
    """Return the savings as API data, or None if every page is sent in full."""
    if savings is None:
        return None
    packed = savings.compressed_share
    return {
        "cached_share": spread_data(savings.cached_share),
        "compressed_share": None if packed is None else spread_data(packed),
        "delta_share": spread_data(savings.delta_share),
    }


def curve_data(windows: tuple[Window, ...]) -> list[Data]:
    return [
        {
            "seconds": window.seconds,
            "bytes": window.pages.likely * PAGE_BYTES,
            "least_bytes": window.pages.least * PAGE_BYTES,
            "most_bytes": window.pages.most * PAGE_BYTES,
        }
        for window in windows
    ]
