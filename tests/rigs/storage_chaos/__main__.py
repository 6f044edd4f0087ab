"""`python -m lab.chaos_storage`: `hvlab chaos --storage` with seed 1 and a temporary home."""

import shutil
import tempfile
from pathlib import Path
from typing import Annotated

import typer

from cli.errors import EXIT_FAILED, EXIT_OK, Inconclusive, Interrupted
from cli.io.runner import INTERRUPTED
from lab.commands.labs import progress_printer
from lab.commands.verify.chaos import STORAGE_ROUNDS, run_storage
from lab.common.errors import LabError
from lab.deploy.cluster import ANY_PORT
from lab.process.home import Home


def main(
    rounds: Annotated[int, typer.Option(min=1, help="Number of rounds.")] = STORAGE_ROUNDS,
    seed: Annotated[int, typer.Option(min=0, help="Seed for the choice of faults.")] = 1,
    as_json: Annotated[bool, typer.Option("--json", help="Print the result as JSON.")] = False,
) -> None:
    """Inject storage faults, then check that the disks hold every acknowledged write."""
    note = progress_printer(as_json=False)  # progress goes to stderr, also with --json
    folder = Path(tempfile.mkdtemp(prefix="hvlab-chaos-"))
    try:
        code = run_storage(seed, rounds, Home(folder / "home"), ANY_PORT, note, as_json)
    except LabError as exc:
        note(f"hvlab: {exc}")
        code = INTERRUPTED if isinstance(exc, Interrupted) else EXIT_FAILED
        if isinstance(exc, Inconclusive):
            code = exc.exit_code
    if code == EXIT_OK:
        shutil.rmtree(folder, ignore_errors=True)
    else:
        note(f"logs: {folder}")
    raise typer.Exit(code)
