"""Measure all or selected migration goals."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import uvloop

from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment.stats import Spread
from lab.bench.iperf import iperf_bytes_per_s
from lab.bench.migration import client_gaps, comparison_runner, growth, page_path, tracking
from lab.bench.migration.comparison_runner import ComparisonResult, run_comparison
from lab.bench.migration.comparisons import comparison
from lab.bench.migration.verdicts import EVALUATORS, CaseIndex
from lab.bench.report import comparison_section
from lab.common.errors import LabError
from lab.report.page import Section, Table
from protocol.io.clock import boottime
from protocol.io.os_errors import in_words
from tests.rigs.bench.goals import Goal, GoalResult, evidence_of

Note = Callable[[str], None]
HEADINGS = ("goal", "limit", "measured", "samples", "verdict", "notes")
PATHS = (
    ("pages, 1 stream", 0.9),
    ("checked, 1 stream", 0.75),
    ("pages, 2 streams", 1.1),
    ("checked, 2 streams", 0.95),
    ("10 %, 2 streams", 0.6),
)
"""Page transfer methods and the minimum throughput of each, relative to the bare loop."""

PATH_GOALS = {
    name: Goal(f"{name}, beside the bare loop", limit, at_least=True) for name, limit in PATHS
}


@dataclass(slots=True)
class GoalReport:
    """The goal results and the comparisons behind them."""

    rows: list[GoalResult] = field(default_factory=list)
    compared: list[ComparisonResult] = field(default_factory=list)

    def table(self, title: str = "Migration goals") -> Table:
        caption = (
            "Median (min to max). Verdicts use the median, except for memory and for 1,000 "
            "clients, which use the maximum."
        )
        return Table(title, HEADINGS, [row.cells for row in self.rows], caption)

    def sections(self) -> list[Section]:
        held = sum(row.is_met for row in self.rows)
        about = f"Goals met: {held} of {len(self.rows)}."
        behind = [comparison_section(result) for result in self.compared]
        named = [replace(section, title=f"goals: {section.title}") for section in behind]
        return [Section("goals", about, [self.table()]), *named]

    def as_data(self) -> dict[str, Any]:
        comparisons = {
            result.comparison.name: comparison_runner.as_data(result) for result in self.compared
        }
        return {"rows": [row.as_data() for row in self.rows], "comparisons": comparisons}


def measure_goals(
    memory_bytes: int,
    rounds: int,
    folder: Path,
    note: Note,
    only: Sequence[str] = (),
    on_goal: Callable[[GoalReport, float], None] = lambda report, share: None,
) -> GoalReport:
    """Measure the goals in `only`, or all of them. Each gets a fresh lab if it needs one."""
    result = GoalReport()
    names = only or NAMES
    for number, name in enumerate(names, 1):
        began = boottime()
        if name in EVALUATORS:
            work = run_comparison(
                comparison(f"goals/{name}"), memory_bytes, rounds, folder / name, note
            )
            compared = uvloop.run(work)
            result.compared.append(compared)
            rows = EVALUATORS[name](CaseIndex(compared))
        else:
            rows = _standalone(name, memory_bytes, rounds, folder / name, note)
        result.rows += rows
        # Report at once, so that an interrupted run still shows its results.
        for row in rows:
            note(": ".join(cell for cell in row.cells if cell))
        note(f"{name} took {boottime() - began:.0f} s")
        on_goal(result, number / len(names))
    return result


TRACKED = Goal("steps of an unpaced guest, tracked beside untracked", 0.9, at_least=True)


def _standalone(
    name: str, memory_bytes: int, rounds: int, folder: Path, note: Note
) -> list[GoalResult]:
    """Measure a goal that is not based on a comparison."""
    try:
        if name == "page-path":
            return path_rows(memory_bytes, rounds, note)
        if name == "tracking":
            return [GoalResult(TRACKED, tracking.tracked_to_untracked(rounds, note))]
        if name == "clients":
            return uvloop.run(client_gaps.measure_client_gaps(rounds, folder, note))
        case = growth.IDLE if name == "large" else growth.WRITING
        series = uvloop.run(growth.measure_interleaved(case, memory_bytes, rounds, folder, note))
        return (growth.goodput_rows if name == "large" else growth.lag_rows)(*series)
    except (LabError, OSError) as error:
        goals = PATH_GOALS.values() if name == "page-path" else STANDALONE[name]
        return [GoalResult(goal, missing=in_words(error)) for goal in goals]


def path_rows(memory_bytes: int, rounds: int, note: Note) -> list[GoalResult]:
    """Compare page transfer with the bare loop, noting the iperf3 throughput."""
    results = {
        measured.method.name: measured
        for measured in page_path.measure_page_path(memory_bytes, rounds, note)
    }
    try:
        wire = f"iperf3: {Spread.of(iperf_bytes_per_s() for _ in range(3)).scaled(1e-9)} GB/s"
    except LabError as error:
        wire = str(error)
    rows = []
    for name, goal in PATH_GOALS.items():
        rate = Spread.of(results[name].bytes_per_s).scaled(1e-9)
        rows.append(GoalResult(goal, results[name].ratios, beside=f"{rate} GB/s; {wire}"))
    return rows


STANDALONE = {
    "event-loop": [growth.LAG],
    "large": [growth.GOODPUT],
    "tracking": [TRACKED],
    "clients": list(client_gaps.WAIT_GOALS.values()),
}
NAMES = ("page-path", *EVALUATORS, *STANDALONE)
"""The names that `--only` accepts, in the default order."""


def run_benchmark(options: Options) -> PartResult:
    report = measure_goals(
        options.memory_bytes,
        options.rounds,
        options.folder,
        options.note,
        options.goals,
        on_goal=lambda so_far, share: options.save(_as_result(so_far), share),
    )
    return _as_result(report)


def _as_result(report: GoalReport) -> PartResult:
    return PartResult(
        report.as_data(), [report.table()], report.sections(), evidence_of(report.rows)
    )
