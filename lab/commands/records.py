"""`hvlab record` and `hvlab check`: what is seen of a lab, and what that proves."""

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
    file: Annotated[Path, typer.Argument(metavar="FILE", help="A new file, for hvlab check.")],
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Write down what a lab does, seen from outside, until Ctrl-C or until the lab ends.

    Hurt the lab meanwhile, then judge the file with hvlab check.
    """
    lab = go_to_lab(name)
    api = find_api(name)
    from lab.recording.file import new_record  # with the models of lines

    with new_record(file) as write:
        noting(as_json)(f"Recording {lab.name} into {file}: Ctrl-C ends it.")
        run(_record(lab, api, write))
    if as_json:
        print_data({"lab": lab.name, "file": str(file)})
    else:
        typer.echo(f"Recorded. Judge it with hvlab check {file}")


async def _record(lab: LabRecord, url: str, write: "Callable[[Line], None]") -> None:
    """Signals end it in order."""
    from lab.recording.live import Recorder

    api = Client(url)
    recorder = Recorder(lab, api, write)
    loop = asyncio.get_running_loop()
    for sig in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        loop.add_signal_handler(sig, recorder.stop.set)
    await recorder.record()


def check(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="What hvlab record has written.")],
    as_json: Json = False,
) -> None:
    """Judge a record of a lab: which promises it shows kept or broken, and by which of its lines.

    Exit code 0: none is broken; 1: one is; 4: it shows too little to say so.
    """
    from lab.checker.judge import judged  # with its models, which other commands need not load
    from lab.checker.record import NoRecord, read_record
    from lab.checker.report import as_data, told

    try:
        with file.open(encoding="utf-8") as lines:
            text = list(lines)
        judgement = judged(read_record(text))
    except (OSError, UnicodeDecodeError) as exc:
        reason = exc.strerror if isinstance(exc, OSError) else "it is not text in UTF-8"
        raise BadWords(f"cannot read {file}: {reason}") from exc
    except NoRecord as exc:
        raise BadWords(f"{file} is no record: {exc}") from exc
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
