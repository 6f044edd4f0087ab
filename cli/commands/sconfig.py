"""`hvlab sconfig`: the node configuration menu."""

import typer

from cli.command import api_command
from cli.commands.drain import Node
from cli.errors import EXIT_OK
from cli.paths import path
from cli.sconfig import Menu, menu
from cli.session import Session, examples


@api_command
async def sconfig(session: Session, node: Node) -> int:
    """Configure a node's Failover Clustering feature and remote management from a menu.

    Scripts can pipe in the answers. With --json, only prints the current configuration.
    """
    if not session.options.as_json:
        return await Menu(session, node).run()
    row = await session.api.get(path("nodes", node, "installation"))
    session.show(row, lambda: [menu(row)])
    return EXIT_OK


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab sconfig node1",
            "printf '11\\ny\\n' | hvlab sconfig node4",
            "hvlab sconfig node1 --json",
        )
    )(sconfig)
