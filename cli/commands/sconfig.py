"""`hvlab sconfig`: the node configuration menu."""

import typer

from cli.commands.drain import Node
from cli.errors import EXIT_OK
from cli.paths import path
from cli.sconfig import Menu, menu
from cli.session import ApiUrl, CommonOptions, Json, Lab, Session, examples, get_runner


def sconfig(
    ctx: typer.Context, node: Node, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """Configure a node's Failover Clustering feature and remote management from a menu.

    Scripts can pipe in the answers. With --json, only prints the current configuration.
    """

    async def command(session: Session) -> int:
        if not as_json:
            return await Menu(session, node).run()
        row = await session.api.get(path("nodes", node, "installation"))
        session.show(row, lambda: [menu(row)])
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab sconfig node1",
            "printf '11\\ny\\n' | hvlab sconfig node1",
            "hvlab sconfig node1 --json",
        )
    )(sconfig)
