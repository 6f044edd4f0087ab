"""Measurements on this machine, with their spread: A against B in turns, or against what may be."""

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
from lab.bench.migration import comparing, marking
from lab.bench.migration.comparisons import BY_NAME, COMPARISONS, MARKED
from lab.bench.migration.page_path import PIECE_BYTES
from lab.bench.migration.run_goals import NAMES
from lab.bench.parts import Came, Note, measured
from lab.bench.report import Machine, as_rich, brief, page, section_of
from lab.process.interrupts import ending_as_by_ctrl_c
from protocol.units import parse_size

TITLE = "What hvlab bench measured"
WIDTH = 150
"""Of tables that go to a file."""


def size_of(text: str) -> int:
    """Bytes from words like `1GiB` or `512MiB`."""
    try:
        size = parse_size(text)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None
    if size == 0 or size % PIECE_BYTES:
        raise typer.BadParameter(f"{text} is not a multiple of 1MiB greater than 0")
    return size


def chosen(names: Sequence[str]) -> list[str]:
    """What to measure, in the order that was asked for; if nothing was, all parts and the curves of
    marking.
    """
    known = {part.value for part in Part} | BY_NAME.keys()
    for name in names:
        if name not in known:
            raise typer.BadParameter(
                f"there is no {name!r}: hvlab bench --list names what there is"
            )
    return list(dict.fromkeys(names)) or [*(part.value for part in Part), MARKED.name]


def rows_of(only: str) -> list[str]:
    """What of the goals is to be measured; nothing means all."""
    rows = [name.strip() for name in only.split(",") if name.strip()]
    for name in rows:
        if name not in NAMES:
            raise typer.BadParameter(f"there is no goal {name!r}: choose of {', '.join(NAMES)}")
    return rows


def show_list() -> None:
    """Print what can be measured."""
    _console().print(listing())


def _console(*, quiet: bool = False) -> rich.console.Console:
    return rich.console.Console(quiet=quiet, width=None if sys.stdout.isatty() else WIDTH)


def listing() -> rich.table.Table:
    table = rich.table.Table(title="What hvlab bench can measure")
    table.add_column("name")
    table.add_column("what is compared, the first with each of the others")
    for part in Part:
        words = f"; with --only some of {', '.join(NAMES)}" if part is Part.GOALS else ""
        table.add_row(part.value, f"a part of make bench{words}")
    for comparison in COMPARISONS:
        cases = "; ".join(case.name for case in comparison.cases)
        table.add_row(comparison.name, f"{comparison.about}. {cases}")
    return table


def compare(name: str, memory_bytes: int, rounds: int, note: Note) -> Came:
    """One named comparison."""
    with tempfile.TemporaryDirectory(prefix="hvlab-bench-") as folder:
        work = comparing.compared(BY_NAME[name], memory_bytes, rounds, Path(folder), note)
        found = uvloop.run(work)
    data, tables = comparing.as_data(found), [as_rich(brief(found))]
    if name == MARKED.name:
        settled = marking.plateaus(found)
        data["plateaus"] = [dataclasses.asdict(one) for one in settled]
        tables.insert(0, as_rich(marking.table(settled)))
        return Came(name, data, tables, [marking.shown(found)])
    return Came(name, data, tables, [section_of(found)])


@ending_as_by_ctrl_c()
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
    """Pages and migrations are held against a bare send/recv loop and against QEMU, heartbeats
    against a control, failovers against the sum of their parts in docs/concepts/protocol.md, our
    iSCSI target and initiator against others, redirected I/O against direct, a large cluster at
    rest against what it may cost.
    """
    aloud, out = rich.console.Console(stderr=True), _console(quiet=as_json)
    memory_bytes, machine = size_of(memory), Machine.this()
    data: dict[str, object] = {"memory_bytes": memory_bytes, "rounds": rounds}
    data["machine"], data["command"] = str(machine), shlex.join(sys.argv)
    sections, rows = [], rows_of(only)
    asked = [*names, *([Part.GOALS.value] if rows else [])]
    for name in chosen(asked):
        if name in BY_NAME:
            came = compare(name, memory_bytes, rounds, aloud.print)
        else:
            came = measured(Part(name), memory_bytes, rounds, aloud.print, rows)
        data[came.key] = came.data
        sections += came.sections
        for table in came.tables:
            out.print(table)
        # Written again after each, so that a run that is broken off leaves what it has.
        if html_file is not None:
            html_file.write_text(page(TITLE, machine, shlex.join(sys.argv), sections))
        if json_file is not None:
            json_file.write_text(json.dumps(data, indent=2))
    if as_json:
        print(json.dumps(data, indent=2))
