"""`hvlab why`: what explains how long something took, how it ended, or where a VM is."""

from typing import Annotated

import typer

from cli.errors import DONE
from cli.paths import path
from cli.render.why import reasons
from cli.session import ApiUrl, Call, Json, Lab, Session, examples, get_runner


def why(
    ctx: typer.Context,
    name: Annotated[
        str, typer.Argument(metavar="NAME", help="A VM, or the number of a migration attempt.")
    ],
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Say why a migration was slow, stopped its guest for long or failed; or why a VM is where it
    is, does not run, or did not run for a while.

    Causes come with their share of the time and with what the records say. What no record tells is
    not guessed.
    """
    where = path("attempts" if name.isdecimal() else "vms", name, "why")

    async def command(session: Session) -> int:
        data = await session.api.get(where)
        session.show(data, lambda: reasons(data))
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab why 7", "hvlab why sql01", "hvlab why sql01 --json"))(why)
