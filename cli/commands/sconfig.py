"""`hvlab sconfig`: the menu by which a node is set up."""

import typer

from cli.commands.drain import Node
from cli.errors import DONE
from cli.paths import path
from cli.sconfig import Menu, menu
from cli.session import ApiUrl, Call, Json, Lab, Session, examples, get_runner


def sconfig(
    ctx: typer.Context, node: Node, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """Set up a node: its Failover Clustering feature, and how it is managed from elsewhere.

    A script types the answers through a pipe. With --json it only tells how the node is set up.
    """

    async def command(session: Session) -> int:
        if not as_json:
            return await Menu(session, node).run()
        row = await session.api.get(path("nodes", node, "installation"))
        session.show(row, lambda: [menu(row)])
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab sconfig node1",
            "printf '11\\ny\\n' | hvlab sconfig node1",
            "hvlab sconfig node1 --json",
        )
    )(sconfig)
