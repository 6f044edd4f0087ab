"""The entry point of `hvlab bench`: select benchmarks, run them and write the results."""

import dataclasses
import json
import shlex
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import rich.console
import rich.table
import typer
import uvloop

from lab.bench import Part
from lab.bench.labels import label
from lab.bench.migration import comparison_runner, marking
from lab.bench.migration.comparisons import BY_NAME, COMPARISONS, MARKING_COMPARISON
from lab.bench.migration.page_path import CHUNK_BYTES
from lab.bench.migration.run_goals import NAMES
from lab.bench.parts import Note, PartResult, run_part
from lab.bench.report import brief_table, comparison_section
from lab.process.interrupts import interrupt_on_termination
from lab.report.page import Machine, as_rich, render_page
from protocol.units import parse_size

TITLE = "hvlab benchmark results"
WIDTH = 150
"""The table width when output is not a terminal."""


def parse_memory(text: str) -> int:
    """Parse a memory size such as `1GiB`, which must be a positive multiple of 1 MiB."""
    try:
        size = parse_size(text)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None
    if size == 0 or size % CHUNK_BYTES:
        raise typer.BadParameter(f"{text} is not a positive multiple of 1MiB")
    return size


def select_benchmarks(names: Sequence[str]) -> list[str]:
    """Validate and deduplicate benchmark names. Default: all parts and the `marking` comparison."""
    known = {part.value for part in Part} | BY_NAME.keys()
    for name in names:
        if name not in known:
            raise typer.BadParameter(f"unknown benchmark {name!r}: see hvlab bench --list")
    return list(dict.fromkeys(names)) or [*(part.value for part in Part), MARKING_COMPARISON.name]


def parse_goals(only: str) -> list[str]:
    """Parse the goal names of `--only`. An empty list means all goals."""
    rows = [name.strip() for name in only.split(",") if name.strip()]
    for name in rows:
        if name not in NAMES:
            raise typer.BadParameter(f"unknown goal {name!r}: choose from {', '.join(NAMES)}")
    return rows


def show_list() -> None:
    """Print the available benchmarks."""
    _console().print(listing())


def _console(*, quiet: bool = False) -> rich.console.Console:
    return rich.console.Console(quiet=quiet, width=None if sys.stdout.isatty() else WIDTH)


def listing() -> rich.table.Table:
    table = rich.table.Table(title="Available benchmarks")
    table.add_column("name")
    table.add_column("description and cases (the first case is the baseline)")
    for part in Part:
        suffix = f"; --only selects from {', '.join(NAMES)}" if part is Part.GOALS else ""
        table.add_row(part.value, f"part of make bench{suffix}")
    for comparison in COMPARISONS:
        cases = "; ".join(label(case.name) for case in comparison.cases)
        table.add_row(comparison.name, f"{comparison.about}. {cases}")
    return table


def compare(name: str, memory_bytes: int, rounds: int, note: Note) -> PartResult:
    """Run one named comparison."""
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        work = comparison_runner.run_comparison(
            BY_NAME[name], memory_bytes, rounds, Path(folder), note
        )
        found = uvloop.run(work)
    data, tables = comparison_runner.as_data(found), [as_rich(brief_table(found))]
    if name == MARKING_COMPARISON.name:
        settled = marking.plateaus(found)
        data["plateaus"] = [dataclasses.asdict(one) for one in settled]
        tables.insert(0, as_rich(marking.table(settled)))
        return PartResult(name, data, tables, [marking.report_section(found)])
    return PartResult(name, data, tables, [comparison_section(found)])


@interrupt_on_termination()
def run(
    names: Sequence[str],
    rounds: int,
    memory: str,
    html_file: Path | None,
    json_file: Path | None,
    *,
    as_json: bool,
    only: str = "",
) -> None:
    """Run the named benchmarks, print their tables and write the requested files.

    Page transfer and migrations are compared with a bare send/recv loop and QEMU, heartbeats with a
    control, failovers with the bounds in docs/concepts/protocol.md, the iSCSI target and initiator
    with third-party ones, redirected I/O with direct I/O, and a large idle cluster with a CPU
    budget.
    """
    progress, out = rich.console.Console(stderr=True), _console(quiet=as_json)
    memory_bytes, machine = parse_memory(memory), Machine.current()
    data: dict[str, object] = {"memory_bytes": memory_bytes, "rounds": rounds}
    data["machine"], data["command"] = str(machine), shlex.join(sys.argv)
    sections, rows = [], parse_goals(only)
    requested = [*names, *([Part.GOALS.value] if rows else [])]
    for name in select_benchmarks(requested):
        if name in BY_NAME:
            result = compare(name, memory_bytes, rounds, progress.print)
        else:
            result = run_part(Part(name), memory_bytes, rounds, progress.print, rows)
        data[result.key] = result.data
        sections += result.sections
        for table in result.tables:
            out.print(table)
        # Rewrite after each benchmark so that an interrupted run keeps its results.
        if html_file is not None:
            html_file.write_text(render_page(TITLE, machine, shlex.join(sys.argv), sections))
        if json_file is not None:
            json_file.write_text(json.dumps(data, indent=2))
    if as_json:
        print(json.dumps(data, indent=2))
