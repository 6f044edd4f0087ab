"""`hvlab resource`: the resources of groups and their failure policies."""

from typing import Annotated

import typer

from cli.errors import EXIT_OK
from cli.paths import path
from cli.render import cluster
from cli.session import ApiUrl, CommonOptions, Json, Lab, Session, examples, get_runner
from cli.settings import parse_settings

Name = Annotated[
    str,
    typer.Argument(metavar="RESOURCE", help="Name of the resource, in quotes if it has spaces."),
]
LIST_SETTINGS = ("PossibleOwners",)

resource = typer.Typer(no_args_is_help=True, help="Manage the resources that make up groups.")


@resource.command("list", epilog=examples("hvlab resource list", "hvlab resource list --json"))
def list_all(
    ctx: typer.Context, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """List the resources of all groups."""

    async def command(session: Session) -> int:
        rows = await session.api.get("/resources")
        output = [cluster.resources(rows)] if rows else ["There are no resources."]
        session.show(rows, lambda: output)
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


@resource.command(epilog=examples('hvlab resource show "Virtual Machine sql01"'))
def show(
    ctx: typer.Context, name: Name, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """Show one resource with its settings."""

    async def command(session: Session) -> int:
        row = await session.api.get(path("resources", name))
        session.show(row, lambda: cluster.resource(row))
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


@resource.command(
    "set",
    epilog=examples(
        'hvlab resource set "Virtual Machine sql01" RestartAction=1 RestartThreshold=3',
        'hvlab resource set "Virtual Machine sql01" PossibleOwners=node1,node2',
    ),
)
def set_resource(
    ctx: typer.Context,
    name: Name,
    words: Annotated[
        list[str],
        typer.Argument(
            metavar="NAME=VALUE...",
            help="Settings and their new values. Separate list items with commas.",
        ),
    ],
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Change a resource's settings atomically: if one value is invalid, nothing changes."""
    body = {"settings": parse_settings(words, LIST_SETTINGS)}

    async def command(session: Session) -> int:
        row = await session.api.patch(path("resources", name), body)
        session.show(row, lambda: cluster.resource(row))
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


@resource.command(epilog=examples('hvlab resource fail "Virtual Machine sql01"'))
def fail(
    ctx: typer.Context, name: Name, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """Simulate one failure of a resource, to test its restart and failover policy."""

    async def command(session: Session) -> int:
        row = await session.api.post(path("resources", name, "fail"))
        session.show(
            row,
            lambda: [
                f"Simulated a failure of {name}. See hvlab events for the cluster's response."
            ],
        )
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


def add_to(app: typer.Typer) -> None:
    app.add_typer(resource, name="resource")
