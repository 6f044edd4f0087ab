"""`python -m tests.rigs.storage_chaos`: the storage rounds, in a temporary home folder."""

import shutil
import tempfile
from pathlib import Path
from typing import Annotated, Literal

import typer

from cli.errors import EXIT_OK
from cli.io.runner import run
from cli.session import Json
from lab.commands.labs import print_json, progress_printer
from lab.commands.verify.chaos import lab_environment
from lab.deploy.fabrics import FABRICS
from lab.process.home import Home
from lab.process.interrupts import cancel_on_signals
from lab.verify.scenarios.results import EXIT_CODES
from tests.rigs.command import run_command
from tests.rigs.storage_chaos.rounds import run_storage_chaos, summary_lines


def main(
    rounds: Annotated[int, typer.Option(min=1, help="Number of rounds.")] = 200,
    seed: Annotated[int, typer.Option(min=0, help="Seed for the choice of faults.")] = 1,
    fabric: Annotated[
        Literal["loopback", "netns", "compose"], typer.Option(help="Where to run.")
    ] = "loopback",
    as_json: Json = False,
) -> None:
    """Inject storage faults, then check that the disks hold every acknowledged write."""
    note = progress_printer(as_json=False)  # progress goes to stderr, also with --json
    folder = Path(tempfile.mkdtemp(prefix="hvlab-chaos-"))
    code = None
    try:
        with lab_environment(Home(folder / "home"), FABRICS[fabric](), note) as environment:
            outcome = run(cancel_on_signals(run_storage_chaos(seed, rounds, environment)))
        code = EXIT_CODES[outcome.verdict]
    finally:
        if code == EXIT_OK:
            shutil.rmtree(folder, ignore_errors=True)
        else:
            note(f"logs: {folder}")
    if as_json:
        print_json(outcome.data)
    else:
        typer.echo("\n".join(summary_lines(outcome.data)))
    raise typer.Exit(code)


if __name__ == "__main__":
    run_command(main)
