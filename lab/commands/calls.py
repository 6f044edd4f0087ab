"""`hvlab calls`: show the cmdlet calls that scripts made on a lab."""

import dataclasses
import time
from typing import Annotated

import typer

from cli.session import Json, examples
from lab.commands.labs import LabName, find_lab, print_json
from protocol.client.io.calls import read_calls


def calls(
    changes: Annotated[
        bool, typer.Option("--changes", help="Only the calls that asked for a change.")
    ] = False,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """List the cmdlet calls of all scripts, also over WinRM, with their lines and results."""
    listed = [call for call in read_calls(find_lab(name).state_dir) if call.changes or not changes]
    if as_json:
        rows = [{**dataclasses.asdict(call), "changes": call.changes} for call in listed]
        print_json({"calls": rows})
        return
    lines = [f"{time.strftime('%T', time.localtime(call.at))} {call}" for call in listed]
    typer.echo("\n".join(lines) or "There are no calls to show.")


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab calls", "hvlab calls --changes --json"))(calls)
