"""`hvlab status`: a summary of the cluster."""

import typer

from cli.errors import EXIT_OK
from cli.render import tables
from cli.session import ApiUrl, CommonOptions, Json, Lab, Session, examples, get_runner


async def show_status(session: Session) -> int:
    data = await session.api.get("/status")
    session.show(data, lambda: tables.status(data))
    return EXIT_OK


def status(ctx: typer.Context, as_json: Json = False, lab: Lab = None, api: ApiUrl = None) -> None:
    """Show the cluster's quorum, nodes, networks and groups."""
    get_runner(ctx).run(CommonOptions(as_json, lab, api), show_status)


def add_to(app: typer.Typer) -> None:
    app.command(epilog=examples("hvlab status", "hvlab status --json"))(status)
