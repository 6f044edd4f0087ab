"""`hvlab secret create`: a cluster secret for programs that are started without a lab."""

from pathlib import Path
from typing import Annotated

import typer

from cli.session import Json, examples
from lab.commands.labs import print_json
from lab.errors import LabError
from protocol.auth.io.secret_file import create_secret_file

secret = typer.Typer(
    no_args_is_help=True, help="Create the secret with which a cluster's programs authenticate."
)


@secret.command(epilog=examples("hvlab secret create cluster.secret"))
def create(
    file: Annotated[Path, typer.Argument(help="Path of the new file.")], as_json: Json = False
) -> None:
    """Write a random cluster secret to a new file that only you can read.

    Pass a copy to every agent and coordinator as --secret-file. Labs create their own.
    """
    try:
        is_created = create_secret_file(file)
    except OSError as exc:
        raise LabError(f"cannot create {file} ({exc.strerror}): choose another path") from exc
    if not is_created:
        raise LabError(f"{file} already exists: use that secret, or choose another path")
    if as_json:
        print_json({"file": str(file)})
    else:
        typer.echo(f"Created {file}. Pass a copy to every agent and coordinator as --secret-file.")


def add_to(app: typer.Typer) -> None:
    app.add_typer(secret, name="secret")
