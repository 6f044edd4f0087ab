import io
import json
import re
from dataclasses import replace

import pytest
import rich.console

from lab.bench.benchmark import PartResult, goal_evidence, not_measured
from lab.bench.builtin import as_result
from lab.bench.experiment.design import BUILTIN, load_experiment
from lab.bench.experiment.saved import read_saved
from lab.bench.page import as_html
from lab.report.page import Machine, Table, as_rich
from tests.support.parsed_html import MARKUP, ParsedHtml

MACHINE = Machine("2 processors", (0.1, 0.2, 0.3), "2026-01-01 00:00 UTC")


def test_experiment_is_a_self_contained_page_with_escaped_names():
    experiment = load_experiment(BUILTIN / "policies.yaml")
    case = replace(experiment.cases[0], name=MARKUP)
    experiment = replace(
        experiment, cases=[case], baseline=MARKUP, matched_baselines={MARKUP: MARKUP}
    )
    runs = [
        {"case": MARKUP, "repeat": 1, "outcome": "completed", "reason": "", "copy_s": 1.0},
        {"case": MARKUP, "repeat": 2, "outcome": "failed", "reason": "no space"},
    ]

    result = as_result(experiment, runs)

    text = as_html(["policies"], {"policies": result}, MACHINE, "hvlab bench")
    assert "no space" in result.failure
    assert "<svg" in text
    assert not re.search(r"<(script|link|img|iframe)|@import|url\(h", text)
    assert not {"script", "u"} & {tag for tag, _ in ParsedHtml(text).structure}
    assert "load average at start: 0.10, 0.20, 0.30" in text


@pytest.mark.parametrize(
    ("goals", "selected", "tone", "title"),
    [
        ({"a": True}, ["shell"], "good", "1 of 1 goal met"),
        ({"a": True, "b": False}, ["shell"], "bad", "1 of 2 goals met"),
        ({"a": True, "b": None}, ["shell"], "unknown", "Incomplete: 1 of 1 goal met"),
        ({"a": True}, ["shell", "console"], "unknown", "Incomplete: 1 of 1 goal met"),
        ({}, ["shell"], "info", "1 benchmark measured"),
    ],
)
def test_report_is_green_only_if_every_goal_was_judged_and_met(goals, selected, tone, title):
    evidence = [
        not_measured(name) if is_met is None else goal_evidence(name, 1, "runs", is_met=is_met)
        for name, is_met in goals.items()
    ]
    text = as_html(selected, {"shell": PartResult({}, [], evidence=evidence)}, MACHINE, "")

    assert re.search(r'class="summary (\w+)">\s*<h2>([^<]*)', text).groups() == (tone, title)


def test_comparison_that_0_10_0_saved_has_the_times_of_an_experiment(tmp_path):
    run = {"total_s": 1.0, "whole_s": 1.2, "copy_s": 0.9, "reason": "", "rounds": []}
    case = {
        "name": "a",
        "load": "idle",
        "policy": "2008r2",
        "transfer_options": {},
        "missing": None,
    }
    comparison = {"about": "", "memory_bytes": 1 << 28, "cases": [{**case, "runs": [run]}]}
    (tmp_path / "b.json").write_text(json.dumps({"machine": "", "rounds": comparison}))

    (saved,) = read_saved(tmp_path / "b.json").runs["rounds: a"]

    assert saved["total_s"] == 1.2
    assert saved["transfer_s"] == 1.0
    assert saved["copy_s"] == 0.9


def test_name_that_is_wider_than_its_column_is_shown_whole():
    table = Table(
        "", ("case", "copy"), [("memory_in_use=24MiB", "1"), ("memory_in_use=48MiB", "2")]
    )
    console = rich.console.Console(width=20, file=io.StringIO())

    console.print(as_rich(table))

    first_column = [
        line.split("│")[1] for line in console.file.getvalue().splitlines() if "│" in line
    ]
    assert "".join(first_column).replace(" ", "") == "memory_in_use=24MiBmemory_in_use=48MiB"
