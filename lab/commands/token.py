"""`hvlab token`: print a lab's API token."""

from typing import Annotated

import typer

from cli.session import Json, examples
from lab.commands.labs import LabName, find_lab, print_json
from lab.deploy.tokens import token_path
from lab.errors import LabError
from lab.fabric.layout import COMPOSE


def token(
    read_only: Annotated[
        bool, typer.Option("--read-only", help="Print the token that allows only GET requests.")
    ] = False,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Print the token that other users need to call the lab's API.

    Clients read it from HVLAB_TOKEN. The lab's owner needs none.
    """
    record = find_lab(name)
    path = token_path(record.state_dir, read_only=read_only)
    try:
        value = path.read_text(encoding="utf-8-sig", errors="replace").strip()
    except FileNotFoundError:
        remedy = (
            "a lab in containers uses the HVLAB_TOKEN that it was started with, if any"
            if record.fabric == COMPOSE
            else "stop it with hvlab down --keep, and hvlab up will create one"
        )
        raise LabError(f"lab {record.name!r} has no token file: {remedy}") from None
    except OSError as exc:
        raise LabError(f"cannot read {path} ({exc.strerror}): run this as the lab's owner") from exc
    if as_json:
        access = "read-only" if read_only else "full"
        print_json({"lab": record.name, "access": access, "token": value, "file": str(path)})
    else:
        typer.echo(value)


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab token", "hvlab token --read-only"))(token)
