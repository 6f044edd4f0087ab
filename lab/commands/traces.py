"""`hvlab trace`: record, import and describe traces of a guest's memory writes."""

import os
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any

import typer

from cli.errors import CliError, UsageError
from cli.session import Json, examples
from lab.commands.labs import print_json
from protocol.errors import Refused
from protocol.traces.csv_import import InUse, import_csv
from protocol.traces.io.files import load_trace, read_text, save_trace
from protocol.traces.trace import MICROSECONDS, Trace, parse_memory, summarize
from protocol.units import format_duration, format_rate, format_size, parse_seconds, plural
from protocol.workload import BUILTIN_TRACES

group = typer.Typer(
    no_args_is_help=True,
    help="Record and import which pages a guest writes over time. The workload trace:FILE replays "
    "such a trace.",
)
Output = Annotated[
    Path,
    typer.Argument(metavar="FILE", help="Trace file to write. .gz or .xz compresses it."),
]
Force = Annotated[bool, typer.Option("--force", help="Replace FILE if it exists.")]
Interval = Annotated[
    str, typer.Option(metavar="TIME", help="Time resolution. A page counts once in each interval.")
]


class BadTrace(CliError):
    """A trace or CSV file cannot be read or written."""


@group.command(
    "import",
    epilog=examples(
        "hvlab trace import writes.csv app.json",
        "hvlab trace import writes.csv app.json.xz --memory 1GiB --in-use written",
    ),
)
def import_table(
    table: Annotated[
        Path,
        typer.Argument(metavar="CSV", help="Table with the columns time, and page or address."),
    ],
    file: Output,
    interval: Interval = "10ms",
    memory: Annotated[
        str | None,
        typer.Option(metavar="SIZE", help="The guest's memory. Default: up to the highest page."),
    ] = None,
    in_use: Annotated[
        InUse, typer.Option(help="The pages that are not zero at the start.")
    ] = InUse.ALL,
    force: Force = False,
    as_json: Json = False,
) -> None:
    """Convert a CSV file of memory writes into a trace."""
    try:
        memory_bytes = 0 if memory is None else parse_memory(memory)
        if not (interval_us := round(parse_seconds(interval) * MICROSECONDS)):
            raise ValueError(f"invalid interval {interval!r}: must be at least 1us")
    except ValueError as invalid:
        raise UsageError(str(invalid)) from None
    _check_output(file, force)
    try:
        trace = import_csv(read_text(table), interval_us, in_use, memory_bytes)
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise BadTrace(f"cannot import {table}: {reason}") from None
    _print(_save(replace(trace, about="Imported from a CSV file."), file), as_json)


@group.command(epilog=examples("hvlab trace show redis", "hvlab trace show app.json --json"))
def show(
    name: Annotated[
        str,
        typer.Argument(
            metavar="TRACE", help=f"A trace file, or a built-in trace: {', '.join(BUILTIN_TRACES)}."
        ),
    ],
    as_json: Json = False,
) -> None:
    """Validate a trace, and print its size and write rate."""
    try:
        _print({"trace": name, **summarize(load_trace(name))}, as_json)
    except Refused as refused:
        raise BadTrace(refused.message) from None


def _check_output(file: Path, force: bool) -> None:
    if os.path.isdir(file) or not os.access(file.parent, os.W_OK):  # noqa: PTH112 - Path's may raise
        raise UsageError(f"cannot write {file}: expected a file name in a writable folder")
    if os.path.isfile(file) and not force:  # noqa: PTH113
        raise UsageError(f"{file} exists: choose another name, or add --force")


def _save(trace: Trace, file: Path) -> dict[str, Any]:
    try:
        save_trace(trace, file)
    except OSError as error:
        raise BadTrace(f"cannot write {file}: {error.strerror}") from None
    return {"trace": str(file), **summarize(trace)}


def _describe(row: dict[str, Any]) -> str:
    about = "".join(char if char.isprintable() else " " for char in row["about"][:200])
    return (
        f"{row['trace']}: {format_duration(row['duration_s'])} in "
        f"{plural(row['intervals'], 'interval')}. {about}\n"
        f"{format_size(row['in_use_bytes'])} of {format_size(row['memory_bytes'])} are in use at "
        f"the start. It writes {format_size(row['written_bytes'])} of distinct pages, at "
        f"{format_rate(row['write_bytes_per_s'])}."
    )


def _print(row: dict[str, Any], as_json: bool) -> None:
    if as_json:
        print_json(row)
    else:
        typer.echo(_describe(row))


def add_to(app: typer.Typer) -> None:
    app.add_typer(group, name="trace")
