"""Measure all or selected migration goals."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import uvloop

from cli.errors import ShellError
from lab.bench.figures import Spread
from lab.bench.iperf import iperf_bytes_per_s
from lab.bench.migration import client_gaps, comparing, growth, page_path, tracking
from lab.bench.migration.comparing import Compared, compared
from lab.bench.migration.goals import COMPARISONS, Goal, Row
from lab.bench.migration.verdicts import ROWS_OF, Book
from lab.bench.report import Section, Table, section_of
from lab.errors import LabError
from protocol.io.clock import boottime

Note = Callable[[str], None]
HEADS = ("goal", "limit", "measured", "samples", "verdict", "notes")
PATHS = (
    ("pages, 1 stream", 0.9),
    ("checked, 1 stream", 0.75),
    ("pages, 2 streams", 1.1),
    ("checked, 2 streams", 0.95),
    ("10 %, 2 streams", 0.6),
)
"""Page transfer methods and the minimum throughput of each, relative to the bare loop."""


@dataclass(slots=True)
class Judged:
    """The goal results and the comparisons behind them."""

    rows: list[Row] = field(default_factory=list)
    compared: list[Compared] = field(default_factory=list)

    def table(self, title: str = "Migration goals") -> Table:
        caption = (
            "Median (min to max). Verdicts use the median, except for memory and for 1,000 "
            "clients, which use the maximum."
        )
        return Table(title, HEADS, [row.cells for row in self.rows], caption)

    def sections(self) -> list[Section]:
        held = sum(row.is_held for row in self.rows)
        about = f"Goals met: {held} of {len(self.rows)}."
        behind = [section_of(one) for one in self.compared]
        named = [replace(section, title=f"goals: {section.title}") for section in behind]
        return [Section("goals", about, [self.table()]), *named]

    def as_data(self) -> dict[str, Any]:
        found = {one.comparison.name: comparing.as_data(one) for one in self.compared}
        return {"rows": [row.as_data() for row in self.rows], "comparisons": found}


def judged(
    memory_bytes: int, rounds: int, folder: Path, note: Note, only: Sequence[str] = ()
) -> Judged:
    """Measure the goals in `only`, or all of them. Each gets a fresh lab if it needs one."""
    result = Judged()
    comparisons = {comparison.name: comparison for comparison in COMPARISONS}
    for name in only or NAMES:
        began = boottime()
        if name in comparisons:
            work = compared(comparisons[name], memory_bytes, rounds, folder / name, note)
            found = uvloop.run(work)
            result.compared.append(found)
            rows = ROWS_OF[name](Book(found))
        else:
            rows = ALONE[name](memory_bytes, rounds, folder, note)
        result.rows += rows
        # Report at once, so that an interrupted run still shows its results.
        for row in rows:
            note(": ".join(word for word in row.cells if word))
        note(f"{name} took {boottime() - began:.0f} s")
    return result


TRACKED = Goal("steps of an unpaced guest, tracked beside untracked", 0.9, at_least=True)


def _tried(goal: Goal, measure: Callable[[], list[Row]]) -> list[Row]:
    try:
        return measure()
    except (LabError, ShellError, OSError) as error:
        return [Row(goal, missing=str(error))]


def path_rows(memory_bytes: int, rounds: int, _folder: Path, note: Note) -> list[Row]:
    """Compare page transfer with the bare loop, noting the iperf3 throughput."""
    results = {one.way.name: one for one in page_path.page_path(memory_bytes, rounds, note)}
    try:
        wire = f"iperf3: {Spread.of(iperf_bytes_per_s() for _ in range(3)).times(1e-9)} GB/s"
    except LabError as error:
        wire = str(error)
    rows = []
    for name, limit in PATHS:
        goal = Goal(f"{name}, beside the bare loop", limit, at_least=True)
        if name in results:
            rate = Spread.of(results[name].bytes_per_s).times(1e-9)
            rows.append(Row(goal, results[name].ratios, beside=f"{rate} GB/s; {wire}"))
        else:
            rows.append(Row(goal, missing="unknown transfer method"))
    return rows


def _lag_rows(memory_bytes: int, rounds: int, folder: Path, note: Note) -> list[Row]:
    moved = growth.in_turns(growth.WRITING, memory_bytes, rounds, folder / "writing", note)
    return _tried(growth.LAG, lambda: growth.lag_rows(*uvloop.run(moved)))


def _large_rows(memory_bytes: int, rounds: int, folder: Path, note: Note) -> list[Row]:
    moved = growth.in_turns(growth.IDLE, memory_bytes, rounds, folder / "idle", note)
    return _tried(growth.GOODPUT, lambda: growth.goodput_rows(*uvloop.run(moved)))


def _tracked_rows(_memory_bytes: int, rounds: int, _folder: Path, note: Note) -> list[Row]:
    return _tried(TRACKED, lambda: [Row(TRACKED, tracking.tracked_to_untracked(rounds, note))])


def _client_rows(_memory_bytes: int, rounds: int, folder: Path, note: Note) -> list[Row]:
    try:
        return uvloop.run(client_gaps.measured(rounds, folder / "clients", note))
    except (LabError, OSError) as error:
        return [Row(goal, missing=str(error)) for goal in client_gaps.OVER.values()]


ALONE: dict[str, Callable[[int, int, Path, Note], list[Row]]] = {
    "page-path": path_rows,
    "event-loop": _lag_rows,
    "large": _large_rows,
    "tracking": _tracked_rows,
    "clients": _client_rows,
}
"""The goals that are not based on a comparison."""

NAMES = ("page-path", *ROWS_OF, "event-loop", "large", "tracking", "clients")
"""The names that `--only` accepts, in the default order."""
