"""`hvlab why`: explain a migration's duration or outcome, or a VM's state."""

from typing import Annotated

import typer

from cli.command import api_command
from cli.errors import EXIT_OK
from cli.paths import path
from cli.render.why import reasons
from cli.session import Command, Session, examples


@api_command
def why(
    name: Annotated[
        str, typer.Argument(metavar="NAME", help="Name of a VM, or number of a migration attempt.")
    ],
) -> Command:
    """Explain a slow or failed migration, or a VM's placement and downtime.

    For a migration: why it was slow, paused its guest for long, or failed. For a VM: why it is on
    its node, is not running, or was down. Each cause is listed with its share of the time and the
    recorded evidence. Nothing is guessed where no record exists.
    """
    url_path = path("attempts" if name.isdecimal() else "vms", name, "why")

    async def command(session: Session) -> int:
        data = await session.api.get(url_path)
        session.show(data, lambda: reasons(data))
        return EXIT_OK

    return command


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab why 1", "hvlab why sql01", "hvlab why sql01 --json"))(why)
