"""`hvlab record` and `hvlab check`: record a lab from outside, and check the record's
invariants.
"""

import asyncio
import re
import signal
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cli.errors import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_OK, UsageError
from cli.io.client import Client
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.labs import LabName, find_api, print_json, progress_printer, reach_lab
from lab.process.home import LabRecord
from protocol.advice import advise
from protocol.io.text_file import read_text_file

if TYPE_CHECKING:
    from lab.verify.checker.record import Line


def record(
    file: Annotated[
        Path, typer.Argument(metavar="FILE", help="File to write. It must not exist yet.")
    ],
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Record a lab's behaviour from outside, until Ctrl-C or until the lab stops.

    Inject faults meanwhile, then check the file with hvlab check.
    """
    lab = reach_lab(name)
    api = find_api(name)
    from lab.verify.recording.file import new_record  # deferred: slow to import

    with new_record(file) as write:
        progress_printer(as_json)(f"Recording {lab.name} to {file}. Press Ctrl-C to stop.")
        run(_record(lab, api, write))
    if as_json:
        print_json({"lab": lab.name, "file": str(file)})
    else:
        typer.echo(f"Recorded. Check it with {advise('check', file)}")


async def _record(lab: LabRecord, url: str, write: "Callable[[Line], None]") -> None:
    """Record until the lab stops or a SIGINT, SIGTERM or SIGHUP arrives."""
    from lab.verify.recording.live import LiveRecorder

    api = Client(url)
    recorder = LiveRecorder(lab, api, write)
    loop = asyncio.get_running_loop()
    for sig in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        loop.add_signal_handler(sig, recorder.stop.set)
    await recorder.record()


def check(
    file: Annotated[
        Path,
        typer.Argument(
            metavar="FILE",
            help="A record written by hvlab record, or by hvlab play --record.",
        ),
    ],
    as_json: Json = False,
) -> None:
    """Check a record against the cluster's invariants, citing the lines that show a violation.

    Exit codes: 0 no invariant is violated, 1 one is violated, 4 the record shows too little to
    decide.
    """
    from lab.verify.checker.disruptions import account_as_data
    from lab.verify.checker.invariants import check_record  # deferred: slow to import
    from lab.verify.checker.record import RECORD_BYTES_MAX, InvalidRecord, read_record
    from lab.verify.checker.report import as_data, format_report

    try:
        text = re.findall(r"[^\n]*\n|[^\n]+", read_text_file(file, RECORD_BYTES_MAX))
        run_record = read_record(text)
        result = check_record(run_record)
    except OSError as exc:
        raise UsageError(f"cannot read {file}: {exc.strerror}") from exc
    except InvalidRecord as exc:
        raise UsageError(f"{file} is not a valid record: {exc}") from exc
    if as_json:
        print_json(as_data(result, text) | account_as_data(run_record))
    else:
        typer.echo("\n".join(format_report(result, text)))
    code_if_valid = EXIT_INCONCLUSIVE if result.inconclusive_reason else EXIT_OK
    raise typer.Exit(EXIT_FAILED if result.is_violated else code_if_valid)


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab record run.jsonl", "hvlab record run.jsonl --name demo"))(
        record
    )
    app.command(epilog=examples("hvlab check run.jsonl", "hvlab check run.jsonl --json"))(check)
