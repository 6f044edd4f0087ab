import pytest

from tests.rigs.bench.goals import Goal, GoalResult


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


def test_goal_row_shows_the_sample_count() -> None:
    goal = Goal("pause", 3.0, "ms")

    assert len(GoalResult(goal, [1.0, 2.0]).cells) == len(GoalResult(goal).cells)
    assert GoalResult(goal, [1.0, 2.0]).cells[3] == "2"
