"""`hvlab record` and `hvlab check`: record a lab from outside, and check the record's
invariants.
"""

import asyncio
import signal
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cli.errors import DONE, FAILED, INCONCLUSIVE, BadWords
from cli.io.client import Client
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.labs import LabName, find_api, go_to_lab, noting, print_data
from lab.home import LabRecord

if TYPE_CHECKING:
    from lab.checker.record import Line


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
    lab = go_to_lab(name)
    api = find_api(name)
    from lab.recording.file import new_record  # deferred: slow to import

    with new_record(file) as write:
        noting(as_json)(f"Recording {lab.name} to {file}. Press Ctrl-C to stop.")
        run(_record(lab, api, write))
    if as_json:
        print_data({"lab": lab.name, "file": str(file)})
    else:
        typer.echo(f"Recorded. Check it with hvlab check {file}")


async def _record(lab: LabRecord, url: str, write: "Callable[[Line], None]") -> None:
    """Record until the lab stops or a SIGINT, SIGTERM or SIGHUP arrives."""
    from lab.recording.live import Recorder

    api = Client(url)
    recorder = Recorder(lab, api, write)
    loop = asyncio.get_running_loop()
    for sig in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        loop.add_signal_handler(sig, recorder.stop.set)
    await recorder.record()


def check(
    file: Annotated[
        Path,
        typer.Argument(
            metavar="FILE",
            help="A record written by hvlab record, or by --record of hvlab play or hvlab sim.",
        ),
    ],
    as_json: Json = False,
) -> None:
    """Check a record against the cluster's invariants, citing the lines that show a violation.

    Exit codes: 0 no invariant is violated, 1 one is violated, 4 the record shows too little to
    decide.
    """
    from lab.checker.judge import judged  # deferred: slow to import
    from lab.checker.record import NoRecord, read_record
    from lab.checker.report import as_data, told

    try:
        with file.open(encoding="utf-8") as lines:
            text = list(lines)
        judgement = judged(read_record(text))
    except (OSError, UnicodeDecodeError) as exc:
        reason = exc.strerror if isinstance(exc, OSError) else "not UTF-8 text"
        raise BadWords(f"cannot read {file}: {reason}") from exc
    except NoRecord as exc:
        raise BadWords(f"{file} is not a valid record: {exc}") from exc
    if as_json:
        print_data(as_data(judgement, text))
    else:
        typer.echo("\n".join(told(judgement, text)))
    doubtful = INCONCLUSIVE if judgement.doubt else DONE
    raise typer.Exit(FAILED if judgement.is_broken else doubtful)


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab record run.jsonl", "hvlab record run.jsonl --name demo"))(
        record
    )
    app.command(epilog=examples("hvlab check run.jsonl", "hvlab check run.jsonl --json"))(check)
