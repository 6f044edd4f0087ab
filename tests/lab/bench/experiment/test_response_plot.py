"""The plot of response times over time."""

import pytest

from lab.bench.experiment.response_plot import create_timeline, response_sections
from lab.common.errors import TopologyError
from lab.verify.checker.disruptions import Disruption
from tests.support.lab.experiment_design import load

ROUNDS = [{"seconds": seconds, "stalled_s": 0.0} for seconds in (1.0, 0.25, 0.125)]
RECORD = {"asked_at": 100.25, "steps": {"S5": 0.25}, "rounds": ROUNDS, "outcome": "completed"}
PAUSE = Disruption("web", "pause", 101.75, 0.25, "migration")


def test_last_round_of_a_pre_copy_is_part_of_the_pause():
    timeline = create_timeline(100.0, [(101.75, 0.25)], [RECORD], [PAUSE])

    assert timeline["rounds"] == [(0.5, 1.5), (1.5, 1.75)]
    assert timeline["pauses"] == [(1.75, 2.0)]
    assert timeline["responses"] == [(1.75, 0.25)]


def test_last_round_of_a_post_copy_follows_the_pause():
    record = RECORD | {"steps": {"S5": 0.25, "S14": 1.75}}

    assert create_timeline(100.0, [], [record], [PAUSE])["rounds"][-1] == (2.0, 2.125)


def test_report_draws_the_median_run():
    timeline = create_timeline(100.0, [(100.0, 0.001), (101.75, 0.25)], [RECORD], [PAUSE])
    runs = [
        {"case": "live", "repeat": repeat, "client_wait_s": wait_s, "timeline": timeline}
        for repeat, wait_s in enumerate((0.9, 0.1, 0.3), 1)
    ]

    (section,) = response_sections(["live"], runs)

    ((chart, caption),) = section.pictures
    assert caption == "live, repeat 3."
    assert chart.count("fill-opacity") == 3


@pytest.mark.parametrize(
    ("workload", "remedy"),
    [
        ("service:rate=1MB/s", r"use service\+uniform"),
        ("service+ledger", "ledger needs a disk"),
        ("service+wave:set=255MiB", "more memory"),
    ],
)
def test_guest_that_cannot_work_is_refused_before_the_start(tmp_path, workload, remedy):
    with pytest.raises(TopologyError, match=remedy):
        load(tmp_path, f"fixed: {{workload: '{workload}', clients: 1}}")
