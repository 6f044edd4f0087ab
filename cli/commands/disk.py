"""`hvlab disk`: clustered disks and disks that can be added."""

from http import HTTPStatus
from typing import Annotated

import typer

from cli.command import Prompter, api_command
from cli.commands.resources import NewName
from cli.confirmation import DISK_PHRASE, UNFENCED_WARNING, confirm, confirm_phrase
from cli.errors import EXIT_OK, RequestRefused
from cli.paths import path
from cli.render import storage as views
from cli.session import Command, Data, NoWait, Session, examples
from cli.waiting import check_owner, wait_for_row

Name = Annotated[str, typer.Argument(metavar="DISK", help="Name or ID of the disk.")]

disk = typer.Typer(no_args_is_help=True, help="Manage clustered disks.")


async def wait_until_online(session: Session, name: str, no_wait: bool) -> Data:
    """Wait until the disk is Online, unless `no_wait`. Return its row."""

    def describe(row: Data) -> str:
        return f"{name} is still {views.state(row)}"

    return await wait_for_row(
        session, path("disks", name), lambda row: no_wait or row["state"] == "Online", describe
    )


async def wait_until_removed(session: Session, name: str) -> None:
    """Wait until the disk's owner has released it, and it is no longer clustered."""
    try:
        await wait_for_row(
            session,
            path("disks", name),
            lambda row: not row["clustered"],
            lambda row: f"{name} is still {views.state(row)}",
        )
    except RequestRefused as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise


@disk.command(
    "list",
    epilog=examples("hvlab disk list", "hvlab disk list --available", "hvlab disk list --json"),
)
@api_command
async def list_all(
    session: Session,
    available: Annotated[
        bool, typer.Option("--available", help="List only disks that can be added to the cluster.")
    ] = False,
) -> int:
    """List clustered disks, and other disks that all nodes can see."""
    disks = await session.api.get("/disks")
    rows = [row for row in disks if not (available and row["clustered"])]
    session.show(rows, lambda: [views.disks(rows)] if rows else ["There are no disks."])
    return EXIT_OK


@disk.command(epilog=examples('hvlab disk show "Cluster Disk 1"'))
@api_command
async def show(session: Session, name: Name) -> int:
    """Show a disk's owner, the nodes that may write to it, and each node's paths."""
    row = await session.api.get(path("disks", name))
    session.show(row, lambda: views.disk(row))
    return EXIT_OK


@disk.command(epilog=examples("hvlab disk add", "hvlab disk add 3e4bf1d063219e77"))
@api_command
async def add(
    session: Session,
    ids: Annotated[
        list[str] | None,
        typer.Argument(metavar="[ID]...", help="Disk IDs. Default: all available disks."),
    ] = None,
    no_wait: NoWait = False,
) -> int:
    """Add disks to Available Storage and wait until they are Online. All nodes must see them."""
    wanted = ids
    if not wanted:
        disks = await session.api.get("/disks")
        wanted = [row["id"] for row in disks if not row["clustered"]]
    for disk_id in wanted:
        await session.api.post("/disks", {"disk": disk_id})
    rows = [await wait_until_online(session, added, no_wait) for added in wanted]
    empty_message = "No disks to add: every disk that all nodes see is already in the cluster."
    session.show(rows, lambda: [views.disks(rows)] if rows else [empty_message])
    return EXIT_OK


@disk.command(epilog=examples('hvlab disk rename "Cluster Disk 1" "SQL data"'))
@api_command
async def rename(session: Session, name: Name, new_name: NewName) -> int:
    """Rename a clustered disk or shared volume. Its folder stays: see hvlab csv rename."""
    await session.api.post(path("resources", name, "rename"), {"name": new_name})
    row = await session.api.get(path("disks", new_name))
    session.show(row, lambda: [f"{name} was renamed to {row['name']}."])
    return EXIT_OK


@disk.command(epilog=examples('hvlab disk remove "Cluster Disk 3"'))
@api_command
async def remove(session: Session, name: Name, no_wait: NoWait = False) -> int:
    """Remove a disk in Available Storage from the cluster. Its data is kept."""
    await session.api.delete(path("disks", name))
    if not no_wait:
        await wait_until_removed(session, name)
    data, verb = {"disk": name, "removed": True}, "is being" if no_wait else "was"
    session.show(data, lambda: [f"{name} {verb} removed from the cluster."])
    return EXIT_OK


@disk.command(
    epilog=examples('hvlab disk owner "Cluster Disk 1"', 'hvlab disk owner "Cluster Disk 3" node2')
)
@api_command
async def owner(
    session: Session,
    name: Name,
    node: Annotated[
        str | None,
        typer.Argument(metavar="[NODE]", help="New owner node. Default: show the current owner."),
    ] = None,
    no_wait: NoWait = False,
) -> int:
    """Show a disk's owner, or move the disk to another node."""
    if node is not None:
        await session.api.post(path("disks", name, "owner"), {"to": node})
        row = await wait_until_online(session, name, no_wait)
        if not no_wait:
            check_owner(name, row, node)
    else:
        row = await session.api.get(path("disks", name))
    owner_name = row["owner"] or "no node"
    session.show(row, lambda: [f"{name}: {row['state']}, owned by {owner_name}."])
    return EXIT_OK


@disk.command(
    epilog=examples(
        'hvlab disk force "Cluster Disk 1"', f'hvlab disk force Volume1 --confirm "{DISK_PHRASE}"'
    )
)
@api_command
def force(
    prompter: Prompter,
    name: Name,
    confirm: Annotated[
        str | None,
        typer.Option(
            "--confirm",
            metavar="PHRASE",
            help=f'Confirm with "{DISK_PHRASE}", after checking that they are. Default: prompt. '
            "Required in scripts and with --json.",
        ),
    ] = None,
) -> Command:
    """Let a disk fail over even though the nodes that left cannot be fenced.

    If one of those nodes is still writing, data is destroyed. You must confirm that they are off.
    """
    confirm_phrase(prompter, confirm, DISK_PHRASE, UNFENCED_WARNING)

    async def command(session: Session) -> int:
        row = await session.api.post(path("disks", name, "force"), {"confirm": True})
        session.show(row, lambda: views.disk(row))
        return EXIT_OK

    return command


@disk.command(epilog=examples("hvlab disk clear-reservation 3 --yes"))
@api_command
def clear_reservation(
    prompter: Prompter,
    name: Annotated[str, typer.Argument(metavar="DISK", help="Id or number of the disk.")],
    node: Annotated[
        str | None, typer.Option("--node", metavar="NODE", help="Node that does it. Default: any.")
    ] = None,
    yes: Annotated[
        bool,
        typer.Option("--yes", help="Skip the confirmation. Required in scripts and with --json."),
    ] = False,
) -> Command:
    """Remove the persistent reservation and all keys from a disk that is in no cluster."""
    url_path = path("disks", name, "clear-reservation")
    consequence = f"Afterwards any initiator can write to disk {name}."
    confirm(prompter, yes, consequence, name)

    async def command(session: Session) -> int:
        data = await session.api.post(url_path, None if node is None else {"node": node})
        session.show(data, lambda: [f"{data['node']} cleared the reservation of {data['disk']}."])
        return EXIT_OK

    return command


def add_to(app: typer.Typer) -> None:
    app.add_typer(disk, name="disk")
