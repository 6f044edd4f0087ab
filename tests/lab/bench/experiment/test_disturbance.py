"""What reports and comparisons conclude on a busy machine."""

import pytest

from lab.bench.experiment.comparison import compare
from lab.bench.experiment.findings import describe_difference, headline, warnings
from lab.bench.experiment.machine_load import was_short_of_cpu
from lab.bench.experiment.runs import RESULTS
from lab.bench.experiment.saved import Saved
from tests.support.lab.experiment_design import load
from tests.support.lab.experiment_runs import around, runs_of

FULL = {"bottleneck": "link"}
ONE_ROUND = {**FULL, "each_round": [{"seconds": 1.0}]}
TIMERS = {"detection_s": 5.0, "bound_min_s": 4.0, "bound_max_s": 8.6}


def busy(result, value, fields):
    return [{"machine_busy": True, result: each, **fields} for each in around(value)]


@pytest.mark.parametrize(
    ("result", "old", "new", "verdict"),
    [
        ("copy_s", (1, FULL), (1.25, FULL), "regression"),
        ("copy_s", (1, FULL), (1, FULL), "pass"),
        ("copy_s", (1, {}), (0.6, {}), "inconclusive"),
        ("copy_s", (1, FULL), (2, {"theory_s": 1}), "inconclusive"),
        ("copy_s", (1, ONE_ROUND), (1.5, ONE_ROUND), "inconclusive"),
        ("blackout_s", (1, FULL), (2, FULL), "inconclusive"),
        ("total_s", (1, FULL), (2, FULL), "regression"),
        ("total_s", (1, FULL), (2, {**FULL, "copy_s": 1}), "inconclusive"),
        ("total_s", (1.3, {"theory_s": 1}), (2.4, {"theory_s": 2}), "regression"),
        ("total_s", (2.4, {"theory_s": 2}), (1.3, {"theory_s": 1}), "improvement"),
        ("wire_bytes", (100, {}), (100, {}), "pass"),
        ("wire_bytes", (100, {}), (200, {}), "regression"),
        ("dropped_connections", (0, {}), (0, {}), "pass"),
        ("dropped_connections", (0, {}), (4, {}), "regression"),
        ("dropped_connections", (4, {}), (0, {}), "improvement"),
        ("outage_s", (5.2, TIMERS), (5.2, TIMERS), "pass"),
        ("outage_s", (5.2, TIMERS), (8, TIMERS), "inconclusive"),
        ("outage_s", (5.2, TIMERS), (12, {"bound_min_s": 9}), "regression"),
        ("disk_bytes_per_s", (2, {}), (1, {}), "inconclusive"),
        ("disk_bytes_per_s", (2, {}), (1, {"machine_busy": False}), "regression"),
    ],
)
def test_compare_and_report_agree_on_a_busy_machine(result, old, new, verdict):
    old_runs = busy(result, *old)
    new_runs = busy(result, *new)
    saved = Saved({"a": old_runs}, main_results={"a": result})

    (row,) = compare(saved, Saved({"a": new_runs}), (), 0.1).rows
    text = describe_difference(new_runs, old_runs, {result: RESULTS[result]})

    assert row.verdict == verdict
    assert ("too busy" in text) is (verdict == "inconclusive")
    assert ("no difference" in text) is (verdict == "pass")


@pytest.mark.parametrize(("delayed_s", "limit"), [(1.095, "link"), (1.3, "processor")])
def test_one_delayed_repeat_does_not_prevent_a_verdict(delayed_s, limit):
    steady = Saved({"a": busy("copy_s", 1.015, {**FULL, "theory_s": 1})})
    slower = Saved({"a": busy("copy_s", 1.27, {**FULL, "theory_s": 1.25})})
    first, *others = steady.runs["a"]
    delayed = Saved({"a": [first | {"copy_s": delayed_s, "bottleneck": limit}, *others]})

    assert compare(delayed, slower, (), 0.1).verdict == "regression"
    assert compare(delayed, steady, (), 0.1).verdict == "pass"
    assert compare(steady, delayed, (), 0.1).verdict == "pass"


def test_full_link_needs_no_second_measurement():
    (warning,) = warnings(busy("copy_s", 1, FULL))

    assert "too busy" not in warning


@pytest.mark.parametrize(
    ("times_s", "fields", "end"),
    [
        ([], {}, "No run has measured the copy time."),
        ([around(1)], {}, "is 1.00 s (streams=1)."),
        ([around(2), around(1)], {}, "is 1.00 s (streams=2) and 2.00 s (streams=1)."),
        ([*map(around, (4, 3, 1, 2))], {}, "from 1.00 s (streams=3) to 4.00 s (streams=1)."),
        ([around(1), around(1)], {}, "the noise."),
        ([[1], [2]], {}, "needs 3 repeats."),
        ([[1], [2]], {"outcome": "predicted"}, "(streams=2)."),
        ([around(1), around(2)], {"machine_busy": True}, "too busy to compare them."),
        ([around(1), around(2)], {"machine_busy": True, **FULL}, "(streams=2)."),
    ],
)
def test_headline_gives_the_figures_and_any_doubt(tmp_path, times_s, fields, end):
    runs = []
    for streams, times in enumerate(times_s, 1):
        runs += runs_of(f"streams={streams}", times, **fields)

    assert headline(load(tmp_path, "factors: {streams: [1, 2, 3, 4]}"), runs).endswith(end)


@pytest.mark.parametrize(
    ("measured", "is_blamed"),
    [
        ({}, False),
        ({"free_around": 1.0, "free_during": 0.8}, False),
        ({"free_during": 0.9}, True),
        ({"free_around": 0.0, "free_during": 0.0}, True),
        ({"free_around": 0.0, "free_during": 0.0, "may_pace": True}, False),
        ({"free_during": 0.0, "is_local": False}, False),
        ({"sender_share": 0.9, "is_local": False}, True),
    ],
)
def test_processor_is_blamed_only_by_a_measurement(measured, is_blamed):
    idle = {"sender_share": 0.1, "free_around": 2.0, "free_during": 1.8}
    usual = {**idle, "is_local": True, "may_pace": False}

    assert was_short_of_cpu(**usual | measured) is is_blamed
