"""`hvlab group`: groups, the units of failover."""

import contextlib
import enum
from http import HTTPStatus
from typing import TYPE_CHECKING, Annotated

import typer

from cli.command import api_command
from cli.errors import EXIT_OK, RequestRefused
from cli.listing import After, InState, Limit, Listing, OnNode, Pattern
from cli.paths import path
from cli.render import cluster
from cli.results import MemoryWatch, watch_memory
from cli.session import Command, NoWait, Session, examples
from cli.settings import parse_settings
from cli.waiting import wait_for_group, wait_for_move

if TYPE_CHECKING:
    from protocol.api.groups import Group, Moved


Name = Annotated[
    str, typer.Argument(metavar="GROUP", help="Name of the group. A VM's group has the VM's name.")
]
LIST_SETTINGS = ("PreferredOwners", "AntiAffinityClassNames")
WithCore = Annotated[
    bool, typer.Option("--core", help="Include Cluster Group and Available Storage.")
]


class MoveType(enum.Enum):
    QUICK = "Quick"
    TURN_OFF = "TurnOff"
    SHUTDOWN = "Shutdown"
    SHUTDOWN_FORCE = "ShutdownForce"


group = typer.Typer(
    no_args_is_help=True, help="Manage groups: a VM and its resources, which fail over together."
)


@group.command(
    "list",
    epilog=examples(
        "hvlab group list", "hvlab group list --state Failed", "hvlab group list --json"
    ),
)
@api_command
async def list_all(
    session: Session,
    pattern: Pattern = None,
    on_node: OnNode = None,
    state: InState = None,
    limit: Limit = None,
    after: After = None,
    core: WithCore = False,
) -> int:
    """List the groups of all VMs."""
    return await Listing("/groups", "groups", cluster.groups).show(
        session, limit=limit, core=core, name=pattern, node=on_node, state=state, after=after
    )


@group.command(epilog=examples("hvlab group show sql01", "hvlab group show sql01 --json"))
@api_command
async def show(session: Session, name: Name) -> int:
    """Show one group with its resources and settings."""
    row = await session.api.group(name)
    session.show(row, lambda: cluster.group(row))
    return EXIT_OK


@group.command(
    "set",
    epilog=examples(
        "hvlab group set sql01 FailoverThreshold=2 FailoverPeriod=6",
        "hvlab group set sql01 PreferredOwners=node1,node2 AutoFailbackType=1",
    ),
)
@api_command
def set_group(
    name: Name,
    words: Annotated[
        list[str],
        typer.Argument(
            metavar="NAME=VALUE...",
            help="Settings and their new values. Separate list items with commas.",
        ),
    ],
) -> Command:
    """Change a group's settings atomically: if one value is invalid, nothing changes."""
    body = {"settings": parse_settings(words, LIST_SETTINGS)}

    async def command(session: Session) -> int:
        row = await session.api.patch(path("groups", name), body)
        session.show(row, lambda: cluster.group(row))
        return EXIT_OK

    return command


@group.command(
    epilog=examples("hvlab group move sql01 --to node2", "hvlab group move sql01 --json")
)
@api_command
async def move(
    session: Session,
    name: Name,
    to: Annotated[
        str | None, typer.Option(metavar="NODE", help="Target node. Default: chosen automatically.")
    ] = None,
    move_type: Annotated[
        MoveType | None,
        typer.Option(
            "--type",
            case_sensitive=False,
            help="How the VM stops; Quick saves it. Default: by its OfflineAction.",
        ),
    ] = None,
    no_wait: NoWait = False,
) -> int:
    """Move a group by taking it offline and bringing it online on another node.

    If its OfflineAction saves the VM, this is a quick migration. To move a VM while it runs, use
    hvlab migrate.
    """
    before = await session.api.group(name)
    body = {"to": to, "type": None if move_type is None else move_type.value}
    given = {key: value for key, value in body.items() if value is not None}
    async with watch_memory(session, no_wait, group=name) as watch:
        moved: Moved = await session.api.post(path("groups", name, "move"), given)
        row = moved if no_wait else await wait_for_move(session, before, moved["node"])
        return await report(watch, row, "was moved")


async def report(watch: MemoryWatch, row: "Group", done: str) -> int:
    line = f"{row['name']} {done}: {row['state']} on {row['owner']}."
    return await watch.show(row, lambda: [line])


async def start_or_stop(session: Session, name: str, action: str, no_wait: bool) -> int:
    state, done = ("Online", "was started") if action == "start" else ("Offline", "was stopped")
    async with watch_memory(session, no_wait, group=name) as watch:
        row: Group = await session.api.post(path("groups", name, action))
        if not no_wait:
            row = await wait_for_group(session, name, state)
        return await report(watch, row, done)


@group.command(epilog=examples("hvlab group start sql01"))
@api_command
async def start(session: Session, name: Name, no_wait: NoWait = False) -> int:
    """Bring a group's resources online in dependency order."""
    return await start_or_stop(session, name, "start", no_wait)


@group.command(epilog=examples("hvlab group stop sql01"))
@api_command
async def stop(session: Session, name: Name, no_wait: NoWait = False) -> int:
    """Take a group offline. Its OfflineAction saves the VM, shuts it down or turns it off."""
    return await start_or_stop(session, name, "stop", no_wait)


@group.command(
    epilog=examples(
        "hvlab group fail sql01",
        'hvlab group fail sql01 --resource "Virtual Machine Configuration sql01"',
    )
)
@api_command
async def fail(
    session: Session,
    name: Name,
    resource: Annotated[
        str | None,
        typer.Option(metavar="RESOURCE", help="Resource to fail. Default: the group's VM."),
    ] = None,
) -> int:
    """Simulate one failure of a group's resource, to test its restart and failover policy."""
    chosen = resource or f"Virtual Machine {name}"
    try:
        row = await session.api.post(path("resources", chosen, "fail"))
    except RequestRefused as error:
        may_be_renamed = resource is None and error.status == HTTPStatus.NOT_FOUND
        if not (may_be_renamed and (renamed := await _renamed_vm_resource(session, name))):
            raise
        chosen, row = renamed, await session.api.post(path("resources", renamed, "fail"))
    session.show(
        row,
        lambda: [f"Simulated a failure of {chosen}. See hvlab events for the cluster's response."],
    )
    return EXIT_OK


@group.command(epilog=examples("hvlab group refresh sql01"))
@api_command
async def refresh(session: Session, name: Name) -> int:
    """Check that every possible owner has the VM's switch, volumes and processor features."""
    row = await session.api.post(path("groups", name, "refresh"))
    session.show(row, lambda: row["warnings"] or [f"Every possible owner can run {name}."])
    return EXIT_OK


@group.command(epilog=examples("hvlab group reset-failures sql01"))
@api_command
async def reset_failures(session: Session, name: Name) -> int:
    """Set a group's restart and failover counts to 0, without starting or stopping it."""
    row: Group = await session.api.post(path("groups", name, "reset-failures"))
    session.show(row, lambda: [f"The restart and failover counts of {row['name']} are 0."])
    return EXIT_OK


async def _renamed_vm_resource(session: Session, group: str) -> str | None:
    """Return the name of the resource of a group's VM, if there is such a group."""
    with contextlib.suppress(RequestRefused):
        for row in (await session.api.group(group))["resources"]:
            if row["type"] == "Virtual Machine":
                return str(row["name"])
    return None


def add_to(app: typer.Typer) -> None:
    app.add_typer(group, name="group")
