"""The figures of the benchmark `linux`."""

import json

import pytest

from tests.rigs.bench.linux.clients import longest_gap_s
from tests.rigs.bench.linux.results import (
    ENGINE,
    IDLE,
    OURS,
    THEIRS,
    THEIRS_DEFAULT,
    LinuxResult,
    Migrated,
    Sample,
)


def test_gap_includes_waits_that_reach_into_the_interval():
    moments = [0.0, 5.0, 5.1, 7.1, 7.2, 8.2, 20.0]

    assert longest_gap_s(moments, 6.0, 8.0) == pytest.approx(2.0)


def test_ratios_pair_the_migrations_of_a_round_and_failures_are_shown():
    def sample(variant, number, total_s, errors):
        return Sample(IDLE, variant.name, number, Migrated(total_s, 0.1, 0.02, 1, errors), 0.1, 0.0)

    ours = [sample(OURS, number, 1.0, {"total_s": -0.25}) for number in range(3)]
    theirs = [sample(THEIRS, 0, 2.0, {}), sample(THEIRS, 2, 4.0, {})]
    result = LinuxResult("title", ours + theirs, ["QEMU failed in round 2."])

    total, gap, *_ = json.loads(json.dumps(result.as_data()))["goals"]
    measured, forecasts, _ = result.tables()

    assert (total["figures"], total["held"]) == ([0.5, 0.25], True)
    assert (gap["figures"], gap["held"]) == ([], False)
    assert "round 2" in measured.caption
    assert forecasts.rows == [("idle: hvlab", "-25.0 (-25.0 to -25.0)", "", "")]


def test_user_waits_for_preparation_and_commit_and_the_engines_are_compared_without_them():
    ours = Migrated(3.0, 5.0, 2.0, 1, blackout_parts={"commit": 1.0})
    theirs = Migrated(1.0, 1.0, 0.5, 1)
    runs = ((OURS, ours), (ENGINE, ours), (THEIRS, theirs), (THEIRS_DEFAULT, theirs))
    samples = [Sample(IDLE, variant.name, 0, migrated, 0.1, 0.0) for variant, migrated in runs]

    ratios = {goal.cells[0]: goal.figures for goal in LinuxResult("title", samples).goals()}

    assert ratios["as a user runs each: from the request, idle"] == [4.0]
    assert ratios["engines: transfer time without the commit, idle"] == [2.0]
