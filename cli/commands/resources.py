"""`hvlab resource`: the resources of groups and their failure policies."""

from operator import itemgetter
from typing import TYPE_CHECKING, Annotated

import typer

from cli.command import api_command
from cli.commands.groups import WithCore
from cli.errors import EXIT_OK
from cli.listing import InState, Listing, OnNode, Pattern
from cli.paths import path
from cli.render import cluster
from cli.results import OperationFailed, watch_memory
from cli.session import Command, NoWait, Session, examples
from cli.settings import parse_settings
from cli.waiting import check_desired_state, get_after_request, reason_suffix, wait_for_row

if TYPE_CHECKING:
    from protocol.api.groups import Resource


Name = Annotated[
    str,
    typer.Argument(metavar="RESOURCE", help="Name of the resource, in quotes if it has spaces."),
]
NewName = Annotated[str, typer.Argument(metavar="NEW_NAME", help="The new name.")]
LIST_SETTINGS = ("PossibleOwners",)

resource = typer.Typer(no_args_is_help=True, help="Manage the resources that make up groups.")


@resource.command(
    "list",
    epilog=examples(
        "hvlab resource list", "hvlab resource list --group sql01", "hvlab resource list --json"
    ),
)
@api_command
async def list_all(
    session: Session,
    pattern: Pattern = None,
    on_node: OnNode = None,
    state: InState = None,
    group: Annotated[
        str | None, typer.Option(metavar="NAME", help="Only those of this group.")
    ] = None,
    limit: Annotated[
        int | None,
        typer.Option(metavar="N", min=1, help="Those of at most this many groups. Default: all."),
    ] = None,
    after: Annotated[
        str | None,
        typer.Option(metavar="GROUP", help="Continue a list that ended with this group."),
    ] = None,
    core: WithCore = False,
) -> int:
    """List the resources of all VMs."""
    return await Listing(
        "/resources", "resources", cluster.resources, key=itemgetter("group")
    ).show(
        session,
        limit=limit,
        core=core,
        name=pattern,
        node=on_node,
        state=state,
        group=group,
        after=after,
    )


@resource.command(epilog=examples('hvlab resource show "Virtual Machine sql01"'))
@api_command
async def show(session: Session, name: Name) -> int:
    """Show one resource with its settings."""
    row = await session.api.get(path("resources", name))
    session.show(row, lambda: cluster.resource(row))
    return EXIT_OK


@resource.command(
    "set",
    epilog=examples(
        'hvlab resource set "Virtual Machine sql01" RestartAction=1 RestartThreshold=3',
        'hvlab resource set "Virtual Machine sql01" PossibleOwners=node1,node2',
    ),
)
@api_command
def set_resource(
    name: Name,
    words: Annotated[
        list[str],
        typer.Argument(
            metavar="NAME=VALUE...",
            help="Settings and their new values. Separate list items with commas.",
        ),
    ],
) -> Command:
    """Change a resource's settings atomically: if one value is invalid, nothing changes."""
    body = {"settings": parse_settings(words, LIST_SETTINGS)}

    async def command(session: Session) -> int:
        row = await session.api.patch(path("resources", name), body)
        session.show(row, lambda: cluster.resource(row))
        return EXIT_OK

    return command


@resource.command(epilog=examples('hvlab resource rename "Virtual Machine sql01" "SQL server"'))
@api_command
async def rename(session: Session, name: Name, new_name: NewName) -> int:
    """Rename a resource. Its Id, settings and state stay as they are."""
    row = await session.api.post(path("resources", name, "rename"), {"name": new_name})
    session.show(row, lambda: [f"{name} was renamed to {row['name']}."])
    return EXIT_OK


@resource.command(epilog=examples('hvlab resource fail "Virtual Machine sql01"'))
@api_command
async def fail(session: Session, name: Name) -> int:
    """Simulate one failure of a resource, to test its restart and failover policy."""
    row = await session.api.post(path("resources", name, "fail"))
    session.show(
        row,
        lambda: [f"Simulated a failure of {name}. See hvlab events for the cluster's response."],
    )
    return EXIT_OK


async def switch(session: Session, name: str, action: str, state: str | None) -> int:
    """Start or stop a resource, and wait until it is in `state`, if given, or has failed."""

    def is_over(now: "Resource") -> bool:
        check_desired_state(now, str(state))
        return now["state"] in (state, "Failed")

    async with watch_memory(session, state is None) as watch:
        row = await session.api.post(path("resources", name, action))
        if state is not None:
            watch.vms = await _dependent_vms(session, row)
            row = await wait_for_row(
                session,
                path("resources", name),
                is_over,
                lambda now: f"{name} is still {now['state']}",
            )
        has_failed = row["state"] == "Failed"
        line = f"{row['name']}: {row['state']}{reason_suffix(row) if has_failed else ''}."
        error = OperationFailed("resource-failed", line) if has_failed else None
        return await watch.show(row, lambda: [line], error)


async def _dependent_vms(session: Session, row: "Resource") -> list[str]:
    """Return the VM of the resource's group. A resource without a group is a shared volume."""
    if row.get("group") != "":
        return [row.get("group", "")]
    return list((await get_after_request(session, path("volumes", row["name"])))["vms"])


@resource.command(epilog=examples('hvlab resource start "Cluster Disk 3"'))
@api_command
async def start(session: Session, name: Name, no_wait: NoWait = False) -> int:
    """Bring a resource online, after the resources that it depends on."""
    return await switch(session, name, "start", None if no_wait else "Online")


@resource.command(epilog=examples('hvlab resource stop "Cluster Disk 3"'))
@api_command
async def stop(session: Session, name: Name, no_wait: NoWait = False) -> int:
    """Take a resource offline, after those that depend on it and the VMs that have files on it."""
    return await switch(session, name, "stop", None if no_wait else "Offline")


def add_to(app: typer.Typer) -> None:
    app.add_typer(resource, name="resource")
