"""`hvlab token` and `hvlab secret create`: the credentials for the API and between programs."""

import os
from pathlib import Path
from typing import Annotated

import typer

from cli.session import Json, examples
from lab.commands.labs import LabName, enclosing_compose_project, find_lab, print_json
from lab.common.errors import LabError
from lab.deploy.shared_folder import shared_lab
from lab.deploy.tokens import token_path
from protocol.auth.io.secret_file import create_secret_file
from protocol.tokens import TOKEN_FILE_VARIABLE, TOKEN_VARIABLE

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


def token(
    read_only: Annotated[
        bool, typer.Option("--read-only", help="Print the token that allows only GET requests.")
    ] = False,
    name: LabName = None,
    as_json: Json = False,
) -> None:
    """Print the token that other users need to call the lab's API.

    Clients read it from HVLAB_TOKEN. The lab's owner needs none, except for a client such as curl
    with a Compose lab.
    """
    if enclosing_compose_project() and (record := shared_lab()):
        folder = Path(os.environ[TOKEN_FILE_VARIABLE]).parent
        given = "" if read_only else os.environ.get(TOKEN_VARIABLE, "").strip()
    else:
        record = find_lab(name)
        folder = record.state_dir
        given = ""
    path = token_path(folder, read_only=read_only)
    value = given or _read_token(path, record.name)
    if as_json:
        access = "read-only" if read_only else "full"
        file = None if given else str(path)
        print_json({"lab": record.name, "access": access, "token": value, "file": file})
    else:
        typer.echo(value)


def _read_token(path: Path, lab: str) -> str:
    try:
        return path.read_text(encoding="utf-8-sig", errors="replace").strip()
    except FileNotFoundError:
        remedy = "stop it with hvlab down --keep, and hvlab up will create one"
        raise LabError(f"lab {lab!r} has no token file: {remedy}") from None
    except OSError as exc:
        raise LabError(f"cannot read {path} ({exc.strerror}): run this as the lab's owner") from exc


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab token", "hvlab token --read-only"))(token)
    app.add_typer(secret, name="secret")
