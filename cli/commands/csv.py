"""`hvlab csv`: Cluster Shared Volumes."""

from typing import Annotated, Any

import typer

from cli.errors import EXIT_FAILED, EXIT_OK, CliError, RequestRefused, UsageError
from cli.paths import path
from cli.render import storage as views
from cli.results import watch_memory
from cli.session import (
    ApiUrl,
    CommonOptions,
    Data,
    Json,
    Lab,
    NoWait,
    Session,
    examples,
    get_runner,
)
from cli.waiting import check_owner, wait_for_row

Volume = Annotated[
    str, typer.Argument(metavar="VOLUME", help="Name of the volume, such as Volume1.")
]
OnOff = Annotated[str, typer.Argument(metavar="on|off", help="The new state.")]

csv = typer.Typer(no_args_is_help=True, help="Manage Cluster Shared Volumes (CSV).")


class NotAdded(CliError):
    """The disk did not become a volume."""

    code = "not-added"


def parse_on_off(text: str) -> bool:
    if text.lower() not in ("on", "off"):
        raise UsageError(f"invalid value {text!r}: expected on or off")
    return text.lower() == "on"


async def wait_until_settled(session: Session, name: str, no_wait: bool) -> Data:
    """Wait until the volume is online and not moving, unless `no_wait`. Return its row."""

    def is_done(row: Data) -> bool:
        is_online = row["state"] != "offline" and row.get("resource_state", "Online") == "Online"
        return no_wait or (is_online and not row["moving_to"])

    def describe(row: Data) -> str:
        return f"{name} is still {views.state(row)}"

    return await wait_for_row(session, path("volumes", name), is_done, describe)


async def wait_until_added(session: Session, name: str, disk: str, no_wait: bool) -> Data:
    """Wait for a new volume to come online.

    Raises NotAdded if its disk returns to Available Storage.
    """
    try:
        return await wait_until_settled(session, name, no_wait)
    except RequestRefused as error:
        row = await session.api.get(path("disks", disk))
        if error.code != "unknown-volume" or not row.get("reason"):
            raise
        raise NotAdded(f"{disk} did not become a volume: {row['reason'].rstrip('.')}") from None


@csv.command(epilog=examples("hvlab csv enable"))
def enable(
    ctx: typer.Context,
    root: Annotated[
        str | None,
        typer.Option(
            help="Folder in which every node mounts the volumes. Default: the SharedVolumesRoot "
            "property."
        ),
    ] = None,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Enable Cluster Shared Volumes. This cannot be undone; repeating it is harmless."""

    async def command(session: Session) -> int:
        body: dict[str, Any] = {"EnableSharedVolumes": "Enabled"}
        if root is not None:
            body["SharedVolumesRoot"] = root
        rows = await session.api.patch("/cluster/properties", body)
        found = {row["name"]: row["value"] for row in rows}
        data = {"enabled": True, "root": found["SharedVolumesRoot"]}
        text = f"Cluster Shared Volumes are enabled, under {data['root']} on every node."
        session.show(data, lambda: [text])
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


async def list_volumes(session: Session) -> int:
    rows = await session.api.get("/volumes")
    empty_message = "There are no shared volumes. Create one from a disk with hvlab csv add."
    session.show(rows, lambda: [views.volumes(rows)] if rows else [empty_message])
    return EXIT_OK


@csv.command("list", epilog=examples("hvlab csv list", "hvlab csv list --json"))
def list_all(
    ctx: typer.Context, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """List the volumes with their owners, free space and VMs."""
    get_runner(ctx).run(CommonOptions(as_json, lab, api), list_volumes)


@csv.command(epilog=examples("hvlab csv show", "hvlab csv show Volume1 --json"))
def show(
    ctx: typer.Context,
    name: Annotated[
        str | None,
        typer.Argument(metavar="[VOLUME]", help="Name of the volume. Default: list all volumes."),
    ] = None,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """List all volumes, or show one and how each node accesses it."""

    async def command(session: Session) -> int:
        if name is None:
            return await list_volumes(session)
        row = await session.api.get(path("volumes", name))
        session.show(row, lambda: views.volume(row))
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


@csv.command(
    epilog=examples('hvlab csv add "Cluster Disk 1"', 'hvlab csv add "Cluster Disk 2" --force')
)
def add(
    ctx: typer.Context,
    disk: Annotated[str, typer.Argument(metavar="DISK", help="A disk in Available Storage.")],
    force: Annotated[
        bool,
        typer.Option("--force", help="Format the disk even if it holds data, which is then lost."),
    ] = False,
    no_wait: NoWait = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Turn a disk in Available Storage into a volume that all nodes share."""

    async def command(session: Session) -> int:
        created = await session.api.post("/volumes", {"disk": disk, "force": force})
        row = await wait_until_added(session, created["name"], disk, no_wait)
        session.show(row, lambda: [f"{disk} is now {row['name']}, at {row['path']} on every node."])
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


@csv.command(epilog=examples("hvlab csv remove Volume1"))
def remove(
    ctx: typer.Context, name: Volume, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """Return a volume's disk to Available Storage. Refused while VMs have files on it."""

    async def command(session: Session) -> int:
        await session.api.delete(path("volumes", name))
        data = {"volume": name, "removed": True}
        session.show(data, lambda: [f"{name} was returned to Available Storage."])
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


@csv.command(epilog=examples("hvlab csv move Volume1 --to node2", "hvlab csv move Volume1"))
def move(
    ctx: typer.Context,
    name: Volume,
    to: Annotated[
        str | None,
        typer.Option(metavar="NODE", help="New owner node. Default: chosen automatically."),
    ] = None,
    no_wait: NoWait = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Move ownership of a volume to another node. Guests keep running."""

    async def command(session: Session) -> int:
        reply = await session.api.post(path("volumes", name, "move"), {"to": to})
        row = await wait_until_settled(session, name, no_wait)
        if not no_wait:
            check_owner(name, row, reply.get("moving_to") or to)
        moving = f", and is moving to {row['moving_to']}" if row["moving_to"] else ""
        session.show(row, lambda: [f"{name} is owned by {row['owner'] or 'no node'}{moving}."])
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


def set_mode(ctx: typer.Context, call: CommonOptions, name: str, what: str, on: bool) -> None:
    """Turn redirected access or maintenance mode on or off."""

    async def command(session: Session) -> int:
        stops_vms = what == "maintenance" and on
        async with watch_memory(session, not stops_vms) as watch:
            row = await session.api.post(path("volumes", name, what), {"on": on})
            watch.vms = row["vms"] if stops_vms else ()
            for vm in watch.vms:
                await wait_for_row(
                    session,
                    path("vms", vm),
                    lambda now: now["state"] != "OfflinePending",
                    lambda now: f"{now['name']} is still being turned off",
                )
            return await watch.show(row, lambda: views.volume(row))

    get_runner(ctx).run(call, command)


@csv.command(epilog=examples("hvlab csv redirect Volume1 on", "hvlab csv redirect Volume1 off"))
def redirect(
    ctx: typer.Context,
    name: Volume,
    state: OnOff,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Turn redirected access on or off. When it is on, all I/O goes through the owner."""
    set_mode(ctx, CommonOptions(as_json, lab, api), name, "redirect", parse_on_off(state))


@csv.command(
    epilog=examples("hvlab csv maintenance Volume1 on", "hvlab csv maintenance Volume1 off")
)
def maintenance(
    ctx: typer.Context,
    name: Volume,
    state: OnOff,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Turn maintenance mode on or off. VMs with files on the volume are turned off first."""
    set_mode(ctx, CommonOptions(as_json, lab, api), name, "maintenance", parse_on_off(state))


@csv.command(epilog=examples("hvlab csv rename Volume1 Data"))
def rename(
    ctx: typer.Context,
    name: Volume,
    new_name: Annotated[str, typer.Argument(metavar="NEW", help="New name of the volume.")],
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Rename a volume's folder on every node."""

    async def command(session: Session) -> int:
        row = await session.api.post(path("volumes", name, "rename"), {"name": new_name})
        session.show(row, lambda: [f"{name} is now at {row['path']}."])
        return EXIT_OK

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


@csv.command(epilog=examples("hvlab csv check Volume1", "hvlab csv check Volume1 --json"))
def check(
    ctx: typer.Context, name: Volume, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """Check a volume for errors. Exits with 1 if any are found."""

    async def command(session: Session) -> int:
        data = await session.api.post(path("volumes", name, "check"))
        session.show(data, lambda: views.check_result(data))
        return EXIT_OK if data["sound"] else EXIT_FAILED

    get_runner(ctx).run(CommonOptions(as_json, lab, api), command)


def add_to(app: typer.Typer) -> None:
    app.add_typer(csv, name="csv")
