from dataclasses import replace
from pathlib import Path

import pytest

from lab.bench.experiment.design import Experiment
from lab.bench.experiment.flush_latency import measure_flush_s
from lab.bench.experiment.testbed import Measurement
from lab.bench.migration.comparison_runner import CaseResult, ComparisonResult
from lab.bench.migration.comparisons import TIMED_GOALS, comparison
from lab.bench.migration.run_goals import HEADINGS, NAMES, STANDALONE
from lab.bench.migration.verdicts import EVALUATORS, CaseIndex
from tests.rigs.bench.goals import Goal, GoalResult

COMPARISONS = [comparison(f"goals/{name}") for name in (*TIMED_GOALS, "verify")]
TOTAL, BLACKOUT, _, _, COMPRESSED_TEXT, COMPRESSED_RANDOM, DELTAS, FORECASTS, VERIFIED = COMPARISONS
RUN = Measurement(
    total_s=1.0,
    blackout_s=0.010,
    cpu_s=1.0,
    wire_bytes=100,
    memory_bytes=1 << 30,
    gap_s=0.010,
    parts={"commit": 0.006, "storage": 0.001},
    rounds=[
        {"pages": 10, "seconds": 1.0, "wire_bytes": 40960},
        {"pages": 10, "seconds": 1.0, "wire_bytes": 4096},
    ],
    predicted={"total_s": 1.05, "wire_bytes": 200, "blackout_s": 0.5},
    over_bytes={
        "source": 50 << 20,
        "target": 70 << 20,
        "source, anonymous": 30 << 20,
        "target, anonymous": 30 << 20,
    },
    verified=True,
    flush_s=0.002,
    stolen_share=0.25,
)


def case_index(comparison: Experiment, **totals: float) -> CaseIndex:
    case_results = [
        CaseResult(case, [replace(RUN, total_s=totals.get(case.name, 1.0))] * 2)
        for case in comparison.cases
    ]
    return CaseIndex(ComparisonResult(comparison, 1 << 30, case_results))


def rows(of: CaseIndex) -> dict[str, GoalResult]:
    return {row.goal.name: row for row in EVALUATORS[of.result.comparison.name](of)}


@pytest.mark.parametrize(
    ("figures", "verdict"),
    [
        ([1.0, 2.0, 9.0], "held"),
        ([4.0, 4.0, 0.0], "missed by 1.00 ms, 33 %"),
        ([], "not available: nobody measured it"),
    ],
)
def test_goal_verdict_uses_the_median_and_reports_the_shortfall(
    figures: list[float], verdict: str
) -> None:
    assert GoalResult(Goal("pause", 3.0, "ms"), figures, "nobody measured it").verdict == verdict


def test_minimum_goal_is_missed_by_a_lower_value() -> None:
    goal = Goal("goodput", 0.9, at_least=True)

    assert GoalResult(goal, [0.95]).is_met
    assert GoalResult(goal, [0.45]).verdict == "missed by 0.45 x, 50 %"


def test_worst_case_goal_uses_the_worst_sample() -> None:
    assert not GoalResult(Goal("memory", 64.0, "MiB", worst=True), [10.0, 10.0, 65.0]).is_met


def test_total_time_is_compared_with_the_faster_qemu_variant_per_round() -> None:
    by_name = rows(case_index(TOTAL, **{"QEMU plain": 4.0, "QEMU multifd": 2.0}))

    total = by_name["total time, 2 streams, zero pages, no checksums, beside QEMU's best pre-copy"]
    assert total.figures == [0.5, 0.5]
    assert "with checksums: 0.50 (0.50 to 0.50) x" in total.beside
    assert "hvlab, 2 streams, no checksums: 1.00 (1.00 to 1.00) s" in total.beside
    assert by_name["memory of the source's agent over its VM's"].is_met
    assert not by_name["memory of the target's agent over its VM's"].is_met


def test_missing_qemu_variant_is_reported_and_the_other_is_the_baseline() -> None:
    measured = case_index(TOTAL, **{"QEMU plain": 4.0})
    measured.by_name["QEMU multifd"].runs.clear()
    measured.by_name["QEMU multifd"].missing = "There is no multifd."

    total, *_ = EVALUATORS[TOTAL.name](measured)

    assert total.figures == [0.25, 0.25]
    assert "QEMU multifd: There is no multifd." in total.beside


def test_each_part_of_a_blackout_is_shown_with_its_spread() -> None:
    row = rows(case_index(BLACKOUT))[
        "blackout without the flush of S11, guest at 20 MB/s over 64 MiB"
    ]

    assert row.figures == pytest.approx([8.0, 8.0])
    assert "4.00 (4.00 to 4.00) ms without the commit" in row.beside
    assert "storage: 1.00 (1.00 to 1.00) ms" in row.beside
    assert "commit: 6.00 (6.00 to 6.00) ms" in row.beside
    assert "whole: 10.0 (10.0 to 10.0) ms" in row.beside
    assert "CPU steal: 25.0 (25.0 to 25.0) %" in row.beside


def test_flush_measurement_is_positive_and_leaves_no_files(tmp_path: Path) -> None:
    assert measure_flush_s(tmp_path) > 0
    assert list(tmp_path.iterdir()) == []


def test_compression_is_compared_by_times_of_the_same_round() -> None:
    (text,) = EVALUATORS[COMPRESSED_TEXT.name](case_index(COMPRESSED_TEXT, auto=0.25))
    (random,) = EVALUATORS[COMPRESSED_RANDOM.name](case_index(COMPRESSED_RANDOM, auto=1.02))

    assert text.figures == [4.0, 4.0]
    assert random.is_met


def test_goal_row_shows_the_sample_count() -> None:
    goal = Goal("pause", 3.0, "ms")

    assert len(GoalResult(goal, [1.0, 2.0]).cells) == len(GoalResult(goal).cells) == len(HEADINGS)
    assert GoalResult(goal, [1.0, 2.0]).cells[3] == "2"


def test_every_goal_can_be_selected_by_name() -> None:
    assert set(NAMES) == {comparison.name for comparison in COMPARISONS} | {
        "page-path",
        *STANDALONE,
    }
    assert EVALUATORS.keys() == {comparison.name for comparison in COMPARISONS}


def test_failed_verification_misses_the_goal_even_if_the_retry_passes() -> None:
    measured = case_index(VERIFIED)
    assert rows(measured)["both memories alike at the switch"].is_met

    measured.result.found[0].failures.append("The target's memory differs.")

    row = rows(measured)["both memories alike at the switch"]
    assert not row.is_met
    assert "memory differs" in row.beside


@pytest.mark.parametrize(("case", "is_held"), [("delta: delta", True), ("text: auto", False)])
def test_only_the_delta_cache_case_may_exceed_the_memory_limit(case: str, is_held: bool) -> None:
    modest = replace(RUN, over_bytes={"source": 50 << 20})
    case_results = [
        CaseResult(candidate, [RUN if candidate.name == case else modest])
        for candidate in VERIFIED.cases
    ]

    _, memory = EVALUATORS[VERIFIED.name](
        CaseIndex(ComparisonResult(VERIFIED, 1 << 30, case_results))
    )

    assert memory.is_met == is_held


def test_deltas_are_judged_by_the_rounds_after_the_first() -> None:
    (row,) = rows(case_index(DELTAS)).values()

    assert row.figures == [0.1, 0.1]


def test_forecast_goals_use_relative_error_and_ignore_short_blackouts() -> None:
    by_name = rows(case_index(FORECASTS))

    assert by_name["forecast: error of total"].figures[0] == pytest.approx(0.05 / 1.05)
    assert by_name["forecast: error of bytes"].figures[0] == pytest.approx(0.5)
    assert by_name["forecast: error of blackout over 50 ms"].verdict.startswith("not available")


def test_forecast_is_compared_with_total_time_including_prepare_and_cleanup() -> None:
    run = replace(RUN, prepare_s=0.04, clean_s=0.01)
    case = FORECASTS.cases[0]

    total, *_ = EVALUATORS[FORECASTS.name](
        CaseIndex(ComparisonResult(FORECASTS, 1 << 30, [CaseResult(case, [run])]))
    )

    assert run.whole_s == pytest.approx(1.05)
    assert total.figures == pytest.approx([0.0])


@pytest.mark.parametrize("comparison", COMPARISONS, ids=lambda comparison: comparison.name)
def test_rows_of_unavailable_cases_give_the_reason(comparison: Experiment) -> None:
    case_results = [
        CaseResult(case, missing="There is no such thing here.") for case in comparison.cases
    ]

    goal_rows = EVALUATORS[comparison.name](
        CaseIndex(ComparisonResult(comparison, 1 << 30, case_results))
    )

    assert goal_rows
    assert all(row.verdict.startswith("not available: ") for row in goal_rows)


def test_verified_cases_do_not_vouch_for_one_without_runs() -> None:
    measured = case_index(VERIFIED)
    measured.result.found[0] = CaseResult(VERIFIED.cases[0], missing="It cannot run here.")

    row = rows(measured)["both memories alike at the switch"]

    assert not row.is_met
    assert VERIFIED.cases[0].name in row.verdict
