import re

import pytest

from lab.bench.experiment.findings import answers
from lab.bench.experiment.report import as_html, draw_plot, summary
from tests.support.lab.experiment_design import load
from tests.support.lab.experiment_runs import runs_of

FILE = "repeats: 1\nfactors: {streams: [1, 2]}\nplots: {x: streams, y: blackout_s}"
RUN = {"repeat": 1, "outcome": "completed", "total_s": 1.0, "rounds": 3, "pages": 4096}
RUNS = [
    {**RUN, "case": "streams=1", "blackout_s": 0.25},
    {**RUN, "case": "streams=2", "blackout_s": 0.004},
]
FAILED = {"case": "streams=2", "repeat": 1, "outcome": "failed", "reason": "no decision"}


def body_of(tmp_path, runs):
    html = as_html(load(tmp_path, FILE), runs, {"Machine": "2 processors"}, predict=False)
    return html.partition("<main>")[2]


def test_answer_comes_first_then_the_plot_then_the_table_and_the_machine_last(tmp_path):
    body = body_of(tmp_path, RUNS)
    answer = "streams=2 against streams=1: blackout 4.00 ms against 250 ms; inconclusive"
    parts = ["<h2>The blackout is 4.00 ms", answer, "<svg", "<table", "2 processors"]

    assert sorted(parts, key=body.index) == parts
    assert ">1.2<" not in body, "an axis of counts has whole ticks"


@pytest.mark.parametrize(
    ("runs", "tone", "title"),
    [([], "unknown", "0 of 2 runs done"), ([FAILED], "bad", "1 of 2 runs done, and 1 failed")],
)
def test_answer_says_if_runs_are_missing_or_failed(tmp_path, runs, tone, title):
    answer = re.search(r'class="summary (\w+)">\s*<h2>([^<]*)', body_of(tmp_path, runs))

    assert answer.groups() == (tone, title)


def test_counts_are_whole_numbers(tmp_path):
    table = summary(load(tmp_path, FILE), RUNS)

    row = dict(zip(table.columns, table.rows[0], strict=True))

    assert row["rounds"] == "3"
    assert row["pages sent"] == "4,096"


def test_answer_names_no_winner_within_the_noise_and_shows_lost_work(tmp_path):
    runs = runs_of("policy=2008r2", [1, 2, 3], lost_work_s=0.01)
    runs += runs_of("policy=auto-converge", [1, 1.5, 2], lost_work_s=0.5)

    (answer,) = answers(load(tmp_path, "factors: {policy: [2008r2, auto-converge]}"), runs)

    assert "no difference beyond the noise in copy time" in answer
    assert "lost work 500 ms against 10.0 ms" in answer


def test_answer_warns_of_a_busy_machine_and_of_the_processor(tmp_path):
    body = body_of(
        tmp_path, [run | {"machine_busy": True, "bottleneck": "processor"} for run in RUNS]
    )

    assert 'class="summary warn"' in body
    assert "too busy in 2 of 2" in body
    assert "processor, not the link" in body


def test_unlimited_rate_is_not_plotted_at_zero(tmp_path):
    experiment = load(tmp_path, "factors: {rate: [10MB/s, 0]}")

    chart, _ = draw_plot(experiment, runs_of("rate=0", [1]), experiment.plots[0])

    assert ">unlimited<" in chart
