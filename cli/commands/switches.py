"""`hvlab switch`: the virtual switches of nodes, and their ranges of MAC addresses."""

from typing import Annotated

import typer

from cli.command import api_command
from cli.commands.vm.setting_options import Given, parse_settings, setting_options
from cli.errors import EXIT_OK, UsageError
from cli.paths import path
from cli.render.tables import table, text
from cli.session import Command, Data, Session, examples
from protocol.vm_settings.switches import SWITCH_SETTINGS

Node = Annotated[str, typer.Argument(metavar="NODE", help="Name of the node.")]
Name = Annotated[str, typer.Argument(metavar="SWITCH", help="Name of the virtual switch.")]
OPTIONS = {name: setting for name, setting in SWITCH_SETTINGS.items() if name != "name"}
COLUMNS = {"node": "node", "name": "switch", "type": "type", "net_adapter": "network"}

switch = typer.Typer(no_args_is_help=True, help="Manage the virtual switches of nodes.")


def _show(session: Session, data: Data | list[Data]) -> int:
    rows = data if isinstance(data, list) else [data]
    cells = [[text(row[key] or None) for key in COLUMNS] for row in rows]
    shown = table("Virtual switches", tuple(COLUMNS.values()), cells)
    session.show(data, lambda: [shown if rows else "There are no virtual switches."])
    return EXIT_OK


@switch.command("list", epilog=examples("hvlab switch list", "hvlab switch list node2 --json"))
@api_command
async def list_all(
    session: Session,
    node: Annotated[
        str | None, typer.Argument(metavar="[NODE]", help="Name of a node. Default: all.")
    ] = None,
) -> int:
    """List the virtual switches of the connected nodes."""
    nodes = [node] if node else [row["name"] for row in await session.api.nodes()]
    rows_per_node = [
        await session.api.get(path("nodes", node_name, "switches")) for node_name in nodes
    ]
    return _show(session, [row for rows in rows_per_node for row in rows])


@switch.command(
    epilog=examples(
        "hvlab switch create node3 external", "hvlab switch create node1 lab --type private"
    )
)
@api_command
@setting_options(OPTIONS.values(), is_of_vm=False)
def create(node: Node, name: Name, **settings: Given) -> Command:
    """Create a virtual switch on a node. By default it leads to the client network."""
    body = {"name": name, **parse_settings(settings, OPTIONS)}

    async def command(session: Session) -> int:
        return _show(session, await session.api.post(path("nodes", node, "switches"), body))

    return command


@switch.command("set", epilog=examples("hvlab switch set node1 lab --net-adapter management"))
@api_command
@setting_options(OPTIONS.values(), is_of_vm=False)
def change(node: Node, name: Name, **settings: Given) -> Command:
    """Change a virtual switch."""
    if not (body := parse_settings(settings, OPTIONS)):
        raise UsageError("nothing to change: pass an option such as --type")

    async def command(session: Session) -> int:
        return _show(session, await session.api.patch(path("nodes", node, "switches", name), body))

    return command


@switch.command(epilog=examples("hvlab switch rename node3 external External2"))
@api_command
async def rename(
    session: Session,
    node: Node,
    name: Name,
    new_name: Annotated[str, typer.Argument(metavar="NEW_NAME", help="Its new name.")],
) -> int:
    """Rename a virtual switch. The VMs on its node stay connected to it."""
    where = path("nodes", node, "switches", name)
    return _show(session, await session.api.patch(where, {"name": new_name}))


@switch.command(epilog=examples("hvlab switch remove node3 external"))
@api_command
async def remove(session: Session, node: Node, name: Name) -> int:
    """Remove a virtual switch that no running VM of its node uses."""
    row = await session.api.delete(path("nodes", node, "switches", name))
    session.show(row, lambda: [f"The virtual switch {name} was removed from {row['node']}."])
    return EXIT_OK


@switch.command(
    epilog=examples("hvlab switch mac-range node1 --minimum 00155D0A0100 --maximum 00155D0A01FF")
)
@api_command
async def mac_range(
    session: Session,
    node: Node,
    minimum: Annotated[str | None, typer.Option(metavar="MAC", help="First address.")] = None,
    maximum: Annotated[str | None, typer.Option(metavar="MAC", help="Last address.")] = None,
) -> int:
    """Show or set the range from which a node assigns dynamic MAC addresses."""
    if (minimum, maximum) == (None, None):
        row = await session.api.node(node)
    else:
        body = {"mac_minimum": minimum, "mac_maximum": maximum}
        row = await session.api.patch(path("nodes", node, "mac-range"), body)
    ends = {key: row[key] for key in ("mac_minimum", "mac_maximum")}
    session.show(ends, lambda: [" to ".join(ends.values())])
    return EXIT_OK


def add_to(app: typer.Typer) -> None:
    app.add_typer(switch, name="switch")
