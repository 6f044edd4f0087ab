"""`hvlab trace`: record, import and describe traces of a guest's memory writes.

The modules of traces are imported on demand, because they load numpy.
"""

import os
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.text import Text

from cli.command import api_command
from cli.errors import EXIT_FAILED, EXIT_OK, CliError, RequestRefused, UsageError
from cli.paths import path
from cli.session import Command, Json, Session, examples
from lab.commands.labs import print_json
from protocol.error_codes import ErrorCode
from protocol.errors import Refused
from protocol.naming import file_name
from protocol.traces.in_use import InUse
from protocol.units import format_duration, format_rate, format_size, parse_seconds, plural
from protocol.workload import BUILTIN_TRACES

if TYPE_CHECKING:
    from protocol.traces.trace import Trace

RETRY_S = 15.0
"""How long a recording waits for a coordinator or a node that does not answer."""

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
    epilog=examples(
        "hvlab trace record web01",
        "hvlab trace record web01 web.json.xz --duration 1min --interval 20ms",
    )
)
@api_command
def record(
    vm: Annotated[str, typer.Argument(metavar="VM", help="Name of a running VM.")],
    file: Annotated[
        Path | None,
        typer.Argument(
            metavar="[FILE]",
            help="Trace file to write. .gz or .xz compresses it. Default: VM.trace.json.",
        ),
    ] = None,
    duration: Annotated[
        str, typer.Option(metavar="TIME", help="How long to record. Ctrl-C ends it earlier.")
    ] = "10s",
    interval: Interval = "50ms",
    about: Annotated[str, typer.Option(metavar="TEXT", help="A description to store.")] = "",
    force: Force = False,
) -> Command:
    """Record which pages a running VM writes over time, without their contents.

    A migration of the VM ends the recording. What it has by then is saved, and the exit code is 1.
    """
    from protocol.traces.recording import read_recording

    url, output = path("vms", vm, "recordings"), file or Path(f"{file_name(vm)}.trace.json")
    _check_output(output, force)

    async def run(session: Session) -> int:
        started = await session.api.post(url, {"duration": duration, "interval": interval})
        if not session.options.as_json:
            session.stderr.print(Text(f"Recording {vm} for {duration}. Ctrl-C ends it earlier."))
        text, reason = await _fetch(session, started["node"], started["recording"])
        if (trace := read_recording(text)) is None:
            raise BadTrace(f"Nothing was recorded. {reason or 'No interval had ended yet.'}")
        row = _save(replace(trace, about=about), output) | {"reason": reason}
        session.show(row, lambda: [Text(f"{_describe(row)}\n{reason}".strip())])
        return EXIT_FAILED if reason else EXIT_OK

    return run


async def _fetch(session: Session, node: str, recording: str) -> tuple[str, str]:
    """Read a recording as it grows. Return its text, and why it ended early if it did."""
    url, offset = path("nodes", node, "recordings", "read"), 0
    parts: list[str] = []
    answered_at = session.now()
    with session.interrupts() as presses:
        while presses.count < 2:
            body = {"recording": recording, "offset": offset, "stop": presses.count > 0}
            try:
                part = await session.api.post(url, body)
            except CliError as error:
                is_lost = isinstance(error, RequestRefused) and error.code == ErrorCode.NOT_RECORDED
                if is_lost or session.now() > answered_at + RETRY_S:
                    return "".join(parts), f"The rest of the recording is lost: {error}"
                await session.sleep()
                continue
            if part["complete"]:
                return "".join(parts), part["reason"]
            parts.append(part["text"])
            offset, answered_at = offset + len(part["text"]), session.now()
            if not part["text"]:
                await session.sleep()
    return "".join(parts), "The rest of the recording was not read."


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
    from protocol.traces.csv_import import import_csv
    from protocol.traces.io.files import read_text
    from protocol.traces.trace import MICROSECONDS, parse_memory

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
    from protocol.traces.io.files import load_trace
    from protocol.traces.trace import summarize

    try:
        _print({"trace": name, **summarize(load_trace(name))}, as_json)
    except Refused as refused:
        raise BadTrace(refused.message) from None


def _check_output(file: Path, force: bool) -> None:
    if os.path.isdir(file) or not os.access(file.parent, os.W_OK):  # noqa: PTH112 - Path's may raise
        raise UsageError(f"cannot write {file}: expected a file name in a writable folder")
    if os.path.isfile(file) and not force:  # noqa: PTH113
        raise UsageError(f"{file} exists: choose another name, or add --force")


def _save(trace: "Trace", file: Path) -> dict[str, Any]:
    from protocol.traces.io.files import save_trace
    from protocol.traces.trace import summarize

    try:
        save_trace(trace, file)
    except OSError as error:
        raise BadTrace(f"cannot write {file}: {error.strerror}") from None
    return {"trace": str(file), **summarize(trace)}


def _describe(row: dict[str, Any]) -> str:
    about = "".join(char if char.isprintable() else " " for char in row["about"][:200])
    return (
        f"{row['trace']}: {format_duration(row['duration_s'])} in "
        f"{plural(row['intervals'], 'interval')}.\n"
        f"{format_size(row['in_use_bytes'])} of {format_size(row['memory_bytes'])} are in use at "
        f"the start.\nIt writes {format_size(row['written_bytes'])} of distinct pages, at "
        f"{format_rate(row['write_bytes_per_s'])}.\n{about}"
    ).strip()


def _print(row: dict[str, Any], as_json: bool) -> None:
    if as_json:
        print_json(row)
    else:
        typer.echo(_describe(row))


def add_to(app: typer.Typer) -> None:
    app.add_typer(group, name="trace")
