"""Predicted against actual migration figures, and the explanation of the difference."""

import json
from dataclasses import replace
from typing import Any

import pytest

from coordinator.migration.predictions import explained_data, predicted_data
from coordinator.store.prediction_row import Prediction
from coordinator.store.rows import AttemptRow
from protocol.messages import RoundRecord, Savings, Spread
from protocol.names import Outcome
from protocol.units import format_duration
from tests.coordinator.migration.samples import PREDICTION, completed
from tests.coordinator.plan_harness import PlanHarness

PAGE = 4096
NONE, NOTHING_LESS = Spread(0.0, 0.0, 0.0), Spread(1.0, 1.0, 1.0)


def row(**fields: Any) -> AttemptRow:
    harness = PlanHarness()
    completed(harness, 1)
    done = harness.state.cache.attempts[1]  # type: ignore[index]
    rounds = (
        RoundRecord(0, 17_000, 0, 70_000_000, 0.7, 1000),
        RoundRecord(1, 1000, 0, 4_000_000, 0.04, 300),
        RoundRecord(2, 300, 0, 1_200_000, 0.02, 0),
    )
    parts = (("pause", 0.01), ("last pages", 0.02), ("commit", 0.01))
    facts = {"rounds": rounds, "parts": parts, "asked_at": 98.0, "ended_at": 99.4}
    return replace(done, **{"predicted": PREDICTION, **facts, **fields})


def test_record_shows_prediction_with_bounds_and_dirtying_curve() -> None:
    predicted = predicted_data(row())

    assert predicted is not None
    assert (predicted["policy"], predicted["rounds"], predicted["total_s"]) == ("2008r2", 3.0, 1.5)
    assert predicted["bounds"]["blackout_s"] == [0.03, 0.06, 1.0]
    assert predicted["curve"] == [[0.1, 100 * PAGE], [1.0, 900 * PAGE]]
    assert predicted["basis"] == "the last migration"


def test_slow_preparation_is_kept_apart_from_the_copy():
    predicted = predicted_data(row())
    quick, slow = explained_data(row()), explained_data(row(ended_at=100.4))

    assert (predicted["copy_s"], predicted["setup_s"]["likely"]) == pytest.approx((1.2, 0.3))
    assert (quick["copy_s"], quick["setup_s"]) == pytest.approx((0.78, 0.62))
    assert (slow["copy_s"], slow["setup_s"]) == pytest.approx((0.78, 1.62))


def test_record_without_prediction_has_null_prediction_and_explanation() -> None:
    assert predicted_data(row(predicted=None)) is None
    assert explained_data(row(predicted=None)) is None


@pytest.mark.parametrize(
    "fields", [{"ended_at": None}, {"outcome": Outcome.FAILED}], ids=["open", "failed"]
)
def test_only_completed_migration_is_explained(fields: dict[str, Any]) -> None:
    assert explained_data(row(**fields)) is None
    assert predicted_data(row(**fields)) is not None


def test_result_within_bounds_is_reported_as_predicted() -> None:
    explanation = explained_data(row())

    assert explanation is not None
    assert (explanation["within_bounds"], explanation["outside"]) == (True, [])
    assert explanation["message"] == "As predicted."
    assert explanation["errors"]["total_s"] == pytest.approx(-0.1 / 1.5)


def test_lower_throughput_and_more_dirtying_explain_longer_migration() -> None:
    slow = (
        RoundRecord(0, 17_000, 0, 70_000_000, 1.4, 3000, cpu_s=1.4),
        RoundRecord(1, 3000, 0, 12_000_000, 0.3, 0),
    )

    explanation = explained_data(row(rounds=slow, ended_at=100.5))

    assert explanation is not None
    assert explanation["within_bounds"] is False
    assert explanation["outside"] == ["total_s"]
    assert (explanation["goodput_ratio"], explanation["dirtying_ratio"]) == (0.5, 3.0)
    assert explanation["message"] == (
        "Total time +67% against the prediction: reserving memory, connecting and cleaning up took"
        " 1.1 s instead of 300 ms; throughput was 50% of the estimate;"
        " the guest dirtied 300% of the predicted memory in the first round."
    )


def test_explanation_names_more_bytes_sent_than_predicted() -> None:
    known = Savings(Spread(0.5, 0.4, 0.6), None, NOTHING_LESS, NONE)
    prediction = replace(PREDICTION, path=replace(PREDICTION.path, savings=known))

    explanation = explained_data(row(predicted=prediction, ended_at=101.0))

    assert explanation is not None
    assert explanation["first_round_ratio"] == pytest.approx(2.0, rel=0.02)
    assert "sent 201% of the predicted bytes" in explanation["message"]


def test_round_of_cached_pages_does_not_affect_goodput_ratio() -> None:
    kept = RoundRecord(0, 17_000, 0, 1_000_000, 0.7, 1000, cached_pages=16_900)

    explanation = explained_data(row(rounds=(kept,)))

    assert explanation is not None
    assert explanation["goodput_ratio"] == 1.0


def test_slow_reservation_is_the_cause_although_the_copy_was_fast() -> None:
    fast = (RoundRecord(0, 17_000, 0, 70_000_000, 0.35, 1000), *row().rounds[1:])

    explanation = explained_data(row(rounds=fast, ended_at=100.43))

    assert explanation["message"] == (
        "Total time +62% against the prediction: reserving memory, connecting and cleaning up took"
        " 2.0 s instead of 300 ms, although throughput was 200% of the estimate."
    )


def test_long_blackout_is_named_as_a_cause() -> None:
    explanation = explained_data(row(parts=(("pause", 1.0),), ended_at=100.04))

    assert "prediction: the blackout took 1.0 s instead of" in explanation["message"]


def test_blackout_outside_its_range_is_named_although_the_total_is_as_predicted() -> None:
    blackout_s = 2 * PREDICTION.forecast.blackout_s.most

    sentence = explained_data(row(parts=(("pause", blackout_s),)))["message"]

    assert "As predicted." not in sentence
    assert f"blackout of {format_duration(blackout_s)} was above" in sentence


def test_broken_connection_is_named_and_is_no_part_of_the_setup() -> None:
    first, *later = row().rounds
    broken = row(
        rounds=(replace(first, resumed=1, stalled_s=9.0), *later), ended_at=row().ended_at + 9
    )

    explanation = explained_data(broken)

    assert explanation["setup_s"] == pytest.approx(explained_data(row())["setup_s"])
    assert "the connection was down for 9.0 s" in explanation["message"]


def test_migration_that_lost_its_guest_is_not_compared_with_its_forecast() -> None:
    assert explained_data(row(memory_lost="Lost the source.")) is None


def test_error_without_a_large_cause_says_so() -> None:
    explanation = explained_data(row(ended_at=99.08))

    assert explanation["message"].endswith(
        "-28% against the prediction: no single cause stands out."
    )


def test_queue_wait_and_verify_times_do_not_count_as_prediction_error() -> None:
    plain, waited = explained_data(row()), row(ended_at=102.4, queued_s=6.0, waited_s=3.0)
    verified = replace(waited, ended_at=103.4, parts=(*waited.parts, ("verify", 1.0)))

    assert plain is not None
    for later in (waited, verified):
        explanation = explained_data(later)
        assert explanation is not None
        for name in ("total_s", "blackout_s"):
            assert explanation["errors"][name] == pytest.approx(plain["errors"][name])


@pytest.mark.parametrize(
    "savings",
    [
        None,
        Savings(NONE, None, NOTHING_LESS, NONE),
        Savings(
            Spread(0.5, 0.0, 1.0), NOTHING_LESS, Spread(0.1, 0.05, 1.0), Spread(4e-6, 1e-6, 2e-5)
        ),
    ],
)
def test_prediction_round_trips_through_json(savings: Savings | None) -> None:
    predicted = replace(PREDICTION, path=replace(PREDICTION.path, savings=savings))
    assert Prediction.read(predicted.data()) == predicted
    assert Prediction.read(json.loads(json.dumps(predicted.data()))) == predicted


def test_prediction_without_savings_field_can_be_read() -> None:
    data = PREDICTION.data()
    del data["path"]["savings"]

    assert Prediction.read(data) == PREDICTION
