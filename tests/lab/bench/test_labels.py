"""Display labels change what is printed, not the names in JSON."""

from tests.rigs.bench.goals import Goal, GoalResult


def test_goal_is_printed_with_its_label_and_keeps_its_json_name():
    name = "random memory over 1 Gbit/s: packed beside off"
    row = GoalResult(Goal(name, 1.03), [1.0])
    assert row.cells[0] == "random memory over 1 Gbit/s: compressed vs. off"
    assert row.as_data()["name"] == name
