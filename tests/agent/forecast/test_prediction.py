"""End-to-end predictions: a reference table (4 GiB VM, 1 Gbit/s link) and error bounds."""

from dataclasses import replace

import pytest

from agent.forecast.prediction import Sample, predict
from agent.policies import BUILT_IN, Another, Decision, Policy, Seen
from protocol.errors import Refused
from protocol.messages import Forecast, PathEstimate, Savings, Spread
from protocol.migration_options import (
    DEFAULT_MIGRATION_OPTIONS,
    Compress,
    DirtyClearing,
    MigrationOptions,
)
from protocol.names import PAGE_BYTES
from tests.agent.forecast.writers import SAMPLED_S, Random, windows

MB = 1_000_000
PAGES = (4 << 30) // PAGE_BYTES
SET = 200 * MB // PAGE_BYTES


NONE, ALL = Spread(0.0, 0.0, 0.0), Spread(1.0, 1.0, 1.0)
GIGABIT = Spread(117 * MB, 117 * MB, 117 * MB)


def way(wire: Spread = GIGABIT) -> PathEstimate:
    none = Spread(0.0, 0.0, 0.0)
    return PathEstimate(wire, none, none, Spread(0.02, 0.02, 0.02), "test")


def sample(rate_bytes_per_s: float, **fields: float) -> Sample:
    guest = Random(((SET, rate_bytes_per_s / PAGE_BYTES),))
    return Sample(windows(guest, (*SAMPLED_S, 3.0, 10.0, 30.0)), PAGES, **fields)


def predicted_by(
    rate_bytes_per_s: float,
    policy: str = "downtime:patience=200",
    ways: PathEstimate | None = None,
    clear_dirty: DirtyClearing = DirtyClearing.ROUND,
    rounds_max: int = 10,
) -> Forecast:
    transfer_options = MigrationOptions(
        clear_dirty=clear_dirty, downtime_s=0.28
    )  # and 20 ms to resume
    seen = Seen((), PAGES, transfer_options, rounds_max=rounds_max, bound_rounds=30)
    return predict(sample(rate_bytes_per_s), ways or way(), policy, BUILT_IN.find(policy), seen)


TABLE = {
    10: (2, 38.3, 0.14),
    30: (3, 38.9, 0.12),
    60: (4, 39.6, 0.18),
    90: (5, 40.6, 0.30),
    110: (8, 42.3, 0.30),
    130: (30, 52.0, 0.36),
    200: (30, 73.3, 1.21),
    400: (30, 86.2, 1.67),
}
"""D in MB/s over 200 MB: passes before the last, total and downtime, worked out by hand."""


@pytest.mark.parametrize("rate_mb_per_s", TABLE)
def test_prediction_matches_reference_table_for_4_gib_vm(rate_mb_per_s: int) -> None:
    rounds, total_s, blackout_s = TABLE[rate_mb_per_s]

    prediction = predicted_by(rate_mb_per_s * MB)

    assert prediction.rounds.likely - 1 == pytest.approx(rounds, abs=1)
    assert prediction.total_s.likely == pytest.approx(total_s, rel=0.03)
    assert prediction.blackout_s.likely == pytest.approx(blackout_s, rel=0.15, abs=0.02)


@pytest.mark.parametrize("policy", sorted(BUILT_IN.known))
@pytest.mark.parametrize("rate_mb_per_s", [1, 60, 200])
def test_every_figure_lies_within_its_bounds(policy: str, rate_mb_per_s: int) -> None:
    prediction = predicted_by(rate_mb_per_s * MB, policy, way(Spread(117 * MB, 90 * MB, 120 * MB)))

    for figure in (
        prediction.rounds,
        prediction.wire_bytes,
        prediction.total_s,
        prediction.blackout_s,
    ):
        assert figure.least <= figure.likely <= figure.most <= figure.limit


def test_worst_case_limits_follow_from_policy_round_limit() -> None:
    prediction = predicted_by(200 * MB, "2008r2")

    assert prediction.rounds.limit == 11
    assert prediction.wire_bytes.limit == 11 * PAGES * PAGE_BYTES
    assert (
        prediction.total_s.likely
        <= prediction.total_s.limit
        < 11.1 * PAGES * PAGE_BYTES / (117 * MB)
    )


def test_peek_marking_reduces_predicted_bytes_and_blackout() -> None:
    at_start, left = (
        predicted_by(200 * MB, clear_dirty=clear_dirty)
        for clear_dirty in (DirtyClearing.ROUND, DirtyClearing.PEEK)
    )

    assert left.wire_bytes.likely < at_start.wire_bytes.likely
    assert left.blackout_s.likely < at_start.blackout_s.likely


def test_auto_converge_is_predicted_to_converge_where_downtime_policy_does_not() -> None:
    assert predicted_by(200 * MB, "downtime").blackout_s.likely > 1
    assert not predicted_by(200 * MB, "downtime:patience=200").ends_by_itself
    throttled = predicted_by(200 * MB, "auto-converge")
    assert throttled.ends_by_itself
    assert throttled.blackout_s.likely < 0.35


def test_postcopy_remaining_pages_do_not_count_as_blackout() -> None:
    prediction = predicted_by(200 * MB, "post-copy")

    assert prediction.blackout_s.likely == pytest.approx(0.02)
    assert prediction.wire_bytes.likely > PAGES * PAGE_BYTES


@pytest.mark.parametrize("rate", [MB, 200 * MB])
def test_pure_postcopy_sends_memory_once_at_any_write_rate(rate: int) -> None:
    prediction = predicted_by(rate, "post-copy:rounds=0")

    assert prediction.wire_bytes.likely == PAGES * PAGE_BYTES
    assert prediction.blackout_s.likely == pytest.approx(0.02)
    assert prediction.rounds.likely == 2


def test_zero_pages_and_compression_reduce_predicted_time() -> None:
    seen = Seen((), PAGES, MigrationOptions(compress=Compress.ZSTD))
    policy = BUILT_IN.find("2008r2")

    plain = predict(sample(MB), way(), "2008r2", policy, Seen((), PAGES))
    packed = predict(
        sample(MB, zero_share=0.5, compressed_share=0.4), way(), "2008r2", policy, seen
    )

    assert packed.total_s.likely == pytest.approx(plain.total_s.likely * 0.2, rel=0.1)


def with_savings(**spreads: Spread | None) -> PathEstimate:
    known = {"cached_share": NONE, "compressed_share": None, "delta_share": ALL, "page_s": NONE}
    return replace(way(), savings=Savings(**{**known, **spreads}))  # type: ignore[arg-type]


def by_2008r2(
    ways: PathEstimate,
    rate_mb_per_s: int = 1,
    transfer_options: MigrationOptions = DEFAULT_MIGRATION_OPTIONS,
) -> Forecast:
    policy, seen = BUILT_IN.find("2008r2"), Seen((), PAGES, transfer_options)
    return predict(sample(rate_mb_per_s * MB), ways, "2008r2", policy, seen)


def test_pages_cached_on_target_reduce_predicted_bytes_and_time() -> None:
    known = with_savings(cached_share=Spread(0.9, 0.0, 0.95))

    plain, prediction = by_2008r2(way()), by_2008r2(known)

    assert prediction.wire_bytes.likely == pytest.approx(0.1 * plain.wire_bytes.likely, rel=0.05)
    assert prediction.total_s.likely == pytest.approx(0.1 * plain.total_s.likely, rel=0.05)
    assert prediction.wire_bytes.most >= plain.wire_bytes.likely, "the image may be gone by then"
    assert prediction.wire_bytes.least < 0.06 * plain.wire_bytes.likely


def test_deltas_shrink_every_round_but_the_first() -> None:
    known, transfer_options = (
        with_savings(delta_share=Spread(0.1, 0.08, 1.0)),
        MigrationOptions(clear_dirty=DirtyClearing.ROUND),
    )

    plain, prediction = (
        by_2008r2(way(), 200, transfer_options),
        by_2008r2(known, 200, transfer_options),
    )

    first = PAGES * PAGE_BYTES
    later = prediction.wire_bytes.likely - first
    assert 0 < later < 0.12 * (plain.wire_bytes.likely - first)
    assert prediction.blackout_s.likely < 0.5 * plain.blackout_s.likely
    assert prediction.wire_bytes.most >= plain.wire_bytes.likely


def test_historical_compression_ratio_overrides_sampled_ratio() -> None:
    known = with_savings(compressed_share=Spread(0.25, 0.2, 0.3))

    prediction = by_2008r2(known, transfer_options=MigrationOptions(compress=Compress.ZSTD))

    assert prediction.wire_bytes.likely == pytest.approx(0.25 * PAGES * PAGE_BYTES, rel=0.05)
    assert prediction.wire_bytes.least < 0.21 * PAGES * PAGE_BYTES
    assert prediction.wire_bytes.most > 0.3 * PAGES * PAGE_BYTES


def test_cached_pages_still_cost_per_page_time() -> None:
    look_s = Spread(1e-5, 1e-5, 1e-5)

    prediction = by_2008r2(with_savings(cached_share=Spread(1.0, 1.0, 1.0), page_s=look_s))

    assert prediction.total_s.likely == pytest.approx(PAGES * 1e-5, rel=0.1)


def test_bounds_hold_with_savings_too() -> None:
    look_s = Spread(4e-6, 1e-6, 2e-5)
    known = with_savings(
        cached_share=Spread(0.5, 0.0, 1.0), delta_share=Spread(0.5, 0.02, 1.0), page_s=look_s
    )
    for policy in sorted(BUILT_IN.known):
        prediction = predicted_by(200 * MB, policy, known)
        for figure in (
            prediction.rounds,
            prediction.wire_bytes,
            prediction.total_s,
            prediction.blackout_s,
        ):
            assert figure.least <= figure.likely <= figure.most <= figure.limit


def test_slow_compression_limits_predicted_throughput() -> None:
    seen = Seen((), PAGES, MigrationOptions(compress=Compress.ZSTD))
    slow = sample(MB, compressed_share=0.5, packed_bytes_per_s=20.0 * MB)

    prediction = predict(slow, way(), "2008r2", BUILT_IN.find("2008r2"), seen)

    assert prediction.total_s.likely == pytest.approx(PAGES * PAGE_BYTES / (20 * MB), rel=0.05)


def test_rate_limit_caps_predicted_throughput() -> None:
    seen = Seen((), PAGES, MigrationOptions(rate_bytes_per_s=50 * MB))

    prediction = predict(sample(MB), way(), "2008r2", BUILT_IN.find("2008r2"), seen)

    assert prediction.total_s.likely == pytest.approx(PAGES * PAGE_BYTES / (50 * MB), rel=0.05)


class Broken(Policy):
    name = "broken"

    def decide(self, seen: Seen) -> Decision:
        return Another("")


def test_prediction_with_failing_policy_is_refused() -> None:
    with pytest.raises(Refused, match="broken"):
        predict(sample(MB), way(), "broken", Broken(), Seen((), PAGES))


def test_scan_by_comparison_adds_to_the_blackout_and_takes_from_the_downtime_target() -> None:
    def forecast(compare_s: float, downtime_s: float) -> Forecast:
        seen = Seen(
            (), PAGES, MigrationOptions(clear_dirty=DirtyClearing.SENT, downtime_s=downtime_s)
        )
        guest = sample(30 * MB, compare_s=compare_s)
        return predict(guest, way(), "downtime", BUILT_IN.find("downtime"), seen)

    plain, compared = forecast(0.0, 10.0), forecast(0.5, 10.0)

    assert compared.blackout_s.likely >= plain.blackout_s.likely + 0.5
    assert compared.total_s.likely >= plain.total_s.likely + 2 * 0.5
    tight_s = plain.blackout_s.likely + 0.1
    assert forecast(0.5, tight_s).rounds.likely > forecast(0.0, tight_s).rounds.likely
