import io
import json
import re
import xml.etree.ElementTree as xml
from dataclasses import replace
from html import escape
from typing import Any

import pytest
import rich.console

from lab.bench.benchmark import PartResult, goal_evidence, not_measured
from lab.bench.experiment.saved import read_saved
from lab.bench.experiment.testbed import Measurement
from lab.bench.labels import label
from lab.bench.migration.comparison_runner import CaseResult, ComparisonResult, as_data
from lab.bench.migration.comparisons import comparison
from lab.bench.page import as_html
from lab.bench.report import comparison_section, comparison_table, conclusion
from lab.report.page import Machine, Table, as_rich
from tests.support.parsed_html import MARKUP, ParsedHtml

FORECASTS = comparison("goals/forecast")
MACHINE = Machine("2 processors", (0.1, 0.2, 0.3), "2026-01-01 00:00 UTC")


def a_round(number: int, pages: int, dirty: int) -> dict[str, Any]:
    return {
        "round": number,
        "pages": pages,
        "seconds": pages * 1e-5,
        "dirty_pages_at_end": dirty,
        "wire_bytes": pages * 4096,
    }


def a_run(total_s: float) -> Measurement:
    predicted = {"total_s": total_s * 1.1, "curve": [[0.0, 0], [1.0, 4096_000]]}
    return Measurement(
        total_s=total_s,
        copy_s=total_s,
        blackout_s=0.004,
        cpu_s=0.5,
        wire_bytes=1 << 28,
        memory_bytes=1 << 28,
        prepare_s=0.2,
        gap_s=0.005,
        rounds=[a_round(0, 65536, 900), a_round(1, 900, 20), a_round(2, 20, 0)],
        predicted=predicted,
    )


def compared() -> ComparisonResult:
    first, second, third, *_ = comparison("rounds").cases
    case_results = [
        CaseResult(first, [a_run(1.0), a_run(2.0), a_run(3.0)]),
        CaseResult(second, [a_run(2.0), a_run(2.0), a_run(2.0)]),
        CaseResult(third, missing="There is no migration policy <of> that name."),
    ]
    return ComparisonResult(
        comparison("rounds"), 1 << 28, case_results, [3e9], ["There is no QEMU here."]
    )


def page_of(section):
    return as_html(["rounds"], {"rounds": PartResult({}, [], [section])}, MACHINE, "hvlab bench")


def test_case_is_shown_relative_to_the_first_case_of_the_same_round() -> None:
    rows = comparison_table(compared()).rows

    assert rows[0][:3] == ["2008 R2: ten rounds", "1.00 (1.00 to 1.00)", "2.00 (1.00 to 3.00)"]
    assert rows[1][1] == "1.00 (0.67 to 2.00)"


def test_unavailable_case_shows_its_reason() -> None:
    assert comparison_table(compared()).rows[2] == [
        "downtime 100 ms",
        "not available: There is no migration policy <of> that name.",
    ]
    assert "no migration policy" in str(as_rich(comparison_table(compared(), brief=True)).caption)


def test_data_has_every_run() -> None:
    data = as_data(compared())

    assert [len(case["runs"]) for case in data["cases"]] == [3, 3, 0]
    assert data["cases"][1]["total_to_first"] == {
        "median": 1.0,
        "min": 2 / 3,
        "max": 2.0,
        "count": 3,
    }


def test_report_is_a_self_contained_html_file() -> None:
    section = comparison_section(compared())

    text = page_of(section)

    assert len(section.pictures) == 4
    assert not re.search(r"<(script|link|img|iframe)|@import|url\(h", text)
    assert "There is no migration policy &lt;of&gt; that name." in text
    assert "load average at start: 0.10, 0.20, 0.30" in text
    for drawn in re.findall(r"<svg.*?</svg>", text, re.DOTALL):
        assert xml.fromstring(drawn).tag.endswith("svg")


def test_forecast_report_has_all_plots_with_one_legend_entry_per_case() -> None:
    case_results = [CaseResult(case, [a_run(1.0), a_run(2.0)]) for case in FORECASTS.cases]

    section = comparison_section(ComparisonResult(FORECASTS, 1 << 28, case_results))

    shown = " ".join(about for _, about in section.pictures)
    for fragment in (
        "Timeline",
        "Dirty memory at the end of each round",
        "Unique bytes dirtied",
        "predicted and measured",
    ):
        assert fragment in shown
    for picture, _ in section.pictures:
        for case in FORECASTS.cases:
            legend = f">{escape(label(case.name))}<"
            assert picture.count(legend) == 1, "one colour, and one word for it"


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


def test_conclusion_compares_each_case_with_the_first():
    first, second, *_ = comparison("rounds").cases
    found = [CaseResult(first, [a_run(3.0)]), CaseResult(second, [a_run(2.0)])]

    text = conclusion(ComparisonResult(comparison("rounds"), 1 << 28, found))

    assert f"{label(second.name)} against {label(first.name)}" in text
    assert "2.00 s against 3.00 s; inconclusive" in text


def test_markup_in_case_name_is_escaped_in_plots():
    case = replace(comparison("rounds").cases[0], name=MARKUP)
    section = comparison_section(
        ComparisonResult(comparison("rounds"), 1 << 28, [CaseResult(case, [a_run(1.0)])])
    )

    parsed = ParsedHtml(page_of(section))

    assert not {"script", "u"} & {tag for tag, _ in parsed.structure}
    assert parsed.count(MARKUP) > len(section.pictures)


def test_saved_comparison_has_the_total_time_of_an_experiment(tmp_path):
    (tmp_path / "b.json").write_text(json.dumps({"machine": "", "rounds": as_data(compared())}))

    first, *_ = read_saved(tmp_path / "b.json").runs["rounds: 2008 R2: ten rounds"]

    assert first["total_s"] == 1.2
    assert first["copy_s"] == 1.0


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
