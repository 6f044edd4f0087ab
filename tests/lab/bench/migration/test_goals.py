from dataclasses import replace
from pathlib import Path

import pytest

from lab.bench.flush_latency import measure_flush_s
from lab.bench.migration.comparison_runner import CaseResult, ComparisonResult
from lab.bench.migration.comparisons import Comparison
from lab.bench.migration.goals import (
    BLACKOUT,
    COMPARISONS,
    COMPRESSED_RANDOM,
    COMPRESSED_TEXT,
    DELTAS,
    FASTEST,
    FORECASTS,
    TOTAL,
    VERIFIED,
    Goal,
    GoalResult,
)
from lab.bench.migration.run_goals import HEADINGS, NAMES, STANDALONE
from lab.bench.migration.verdicts import EVALUATORS, CaseIndex
from lab.bench.qemu.qmp import MULTIFD
from lab.bench.testbed import Measurement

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


def book(comparison: Comparison, **totals: float) -> CaseIndex:
    found = [
        CaseResult(case, [replace(RUN, total_s=totals.get(case.name, 1.0))] * 2)
        for case in comparison.cases
    ]
    return CaseIndex(ComparisonResult(comparison, 1 << 30, found))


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
def test_a_goal_is_held_by_its_median_or_says_by_how_much_not(
    figures: list[float], verdict: str
) -> None:
    assert GoalResult(Goal("pause", 3.0, "ms"), figures, "nobody measured it").verdict == verdict


def test_a_least_is_missed_from_below() -> None:
    goal = Goal("goodput", 0.9, at_least=True)

    assert GoalResult(goal, [0.95]).is_met
    assert GoalResult(goal, [0.45]).verdict == "missed by 0.45 x, 50 %"


def test_of_what_must_always_hold_the_worst_figure_counts() -> None:
    assert not GoalResult(Goal("memory", 64.0, "MiB", worst=True), [10.0, 10.0, 65.0]).is_met


def test_total_time_is_held_against_the_better_of_qemus_ways_in_each_round() -> None:
    found = rows(book(TOTAL, **{"QEMU plain": 4.0, "QEMU multifd": 2.0}))

    total = found["total time, 2 streams, zero pages, no checksums, beside QEMU's best pre-copy"]
    assert total.figures == [0.5, 0.5]
    assert "with checksums: 0.50 (0.50 to 0.50) x" in total.beside
    assert f"{FASTEST}: 1.00 (1.00 to 1.00) s" in total.beside
    assert found["memory of the source's agent over its VM's"].is_met
    assert not found["memory of the target's agent over its VM's"].is_met


def test_without_one_of_qemus_ways_the_other_is_the_yardstick_and_it_is_said() -> None:
    measured = book(TOTAL, **{"QEMU plain": 4.0})
    measured.by_name[MULTIFD.name].runs.clear()
    measured.by_name[MULTIFD.name].missing = "There is no multifd."

    total, *_ = EVALUATORS[TOTAL.name](measured)

    assert total.figures == [0.25, 0.25]
    assert "QEMU multifd: There is no multifd." in total.beside


def test_each_part_of_a_blackout_is_shown_with_its_spread() -> None:
    row = rows(book(BLACKOUT))["blackout without the flush of S11, guest at 20 MB/s over 64 MiB"]

    assert row.figures == pytest.approx([8.0, 8.0])
    assert "4.00 (4.00 to 4.00) ms without the commit" in row.beside
    assert "storage: 1.00 (1.00 to 1.00) ms" in row.beside
    assert "commit: 6.00 (6.00 to 6.00) ms" in row.beside
    assert "whole: 10.0 (10.0 to 10.0) ms" in row.beside
    assert "CPU steal: 25.0 (25.0 to 25.0) %" in row.beside


def test_a_flush_takes_time_and_leaves_nothing_behind(tmp_path: Path) -> None:
    assert measure_flush_s(tmp_path) > 0
    assert list(tmp_path.iterdir()) == []


def test_packing_is_judged_by_times_in_the_same_round() -> None:
    (text,) = EVALUATORS[COMPRESSED_TEXT.name](book(COMPRESSED_TEXT, auto=0.25))
    (random,) = EVALUATORS[COMPRESSED_RANDOM.name](book(COMPRESSED_RANDOM, auto=1.02))

    assert text.figures == [4.0, 4.0]
    assert random.is_met


def test_a_row_says_how_many_figures_its_median_is_of() -> None:
    goal = Goal("pause", 3.0, "ms")

    assert len(GoalResult(goal, [1.0, 2.0]).cells) == len(GoalResult(goal).cells) == len(HEADINGS)
    assert GoalResult(goal, [1.0, 2.0]).cells[3] == "2"


def test_every_goal_has_a_name_to_ask_for_it_by() -> None:
    assert set(NAMES) == {comparison.name for comparison in COMPARISONS} | STANDALONE.keys()
    assert EVALUATORS.keys() == {comparison.name for comparison in COMPARISONS}


def test_a_verification_that_failed_counts_though_the_next_try_went_well() -> None:
    measured = book(VERIFIED)
    assert rows(measured)["both memories alike at the switch"].is_met

    measured.result.found[0].failures.append("The target's memory differs.")

    row = rows(measured)["both memories alike at the switch"]
    assert not row.is_met
    assert "memory differs" in row.beside


@pytest.mark.parametrize(("case", "is_held"), [("delta: delta", True), ("text: auto", False)])
def test_only_a_cache_for_deltas_may_take_more_memory(case: str, is_held: bool) -> None:
    modest = replace(RUN, over_bytes={"source": 50 << 20})
    found = [CaseResult(one, [RUN if one.name == case else modest]) for one in VERIFIED.cases]

    _, memory = EVALUATORS[VERIFIED.name](CaseIndex(ComparisonResult(VERIFIED, 1 << 30, found)))

    assert memory.is_met == is_held


def test_deltas_are_judged_by_the_rounds_after_the_first() -> None:
    (row,) = rows(book(DELTAS)).values()

    assert row.figures == [0.1, 0.1]


def test_a_forecast_is_judged_by_how_far_off_it_was_and_short_blackouts_do_not_count() -> None:
    found = rows(book(FORECASTS))

    assert found["forecast: error of total"].figures[0] == pytest.approx(0.05 / 1.05)
    assert found["forecast: error of bytes"].figures[0] == pytest.approx(0.5)
    assert found["forecast: error of blackout over 50 ms"].verdict.startswith("not available")


def test_a_forecast_is_of_the_whole_migration_with_making_room_and_cleaning_up() -> None:
    run = replace(RUN, prepare_s=0.04, clean_s=0.01)
    case = FORECASTS.cases[0]

    total, *_ = EVALUATORS[FORECASTS.name](
        CaseIndex(ComparisonResult(FORECASTS, 1 << 30, [CaseResult(case, [run])]))
    )

    assert run.whole_s == pytest.approx(1.05)
    assert total.figures == pytest.approx([0.0])


@pytest.mark.parametrize("comparison", COMPARISONS, ids=lambda one: one.name)
def test_what_is_missing_is_a_sentence_in_every_row_that_needs_it(comparison: Comparison) -> None:
    found = [CaseResult(case, missing="There is no such thing here.") for case in comparison.cases]

    told = EVALUATORS[comparison.name](CaseIndex(ComparisonResult(comparison, 1 << 30, found)))

    assert told
    assert all(row.verdict.startswith("not available: ") for row in told)
