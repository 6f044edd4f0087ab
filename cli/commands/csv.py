"""`hvlab csv`: Cluster Shared Volumes."""

from collections.abc import Collection
from typing import Annotated, Any

import typer

from cli.command import api_command
from cli.errors import EXIT_FAILED, EXIT_OK, CliError, RequestRefused, UsageError
from cli.paths import path
from cli.render import storage as views
from cli.results import watch_memory
from cli.session import Command, Data, NoWait, Session, examples
from cli.waiting import check_owner, require_applied, wait_for_row
from protocol.advice import advise
from protocol.disks import VolumeAccess
from protocol.error_codes import ErrorCode
from protocol.vm_files import on_drive_c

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
        if error.code != ErrorCode.UNKNOWN_VOLUME or not row.get("reason"):
            raise
        raise NotAdded(f"{disk} did not become a volume: {row['reason'].rstrip('.')}") from None


@csv.command(epilog=examples("hvlab csv enable"))
@api_command
async def enable(
    session: Session,
    root: Annotated[
        str | None,
        typer.Option(
            help="Folder in which every node mounts the volumes. Default: the SharedVolumesRoot "
            "property."
        ),
    ] = None,
) -> int:
    """Enable Cluster Shared Volumes. This cannot be undone; repeating it is harmless."""
    body: dict[str, Any] = {"EnableSharedVolumes": "Enabled"}
    if root is not None:
        body["SharedVolumesRoot"] = root
    rows = await session.api.patch("/cluster/properties", body)
    properties = {row["name"]: row["value"] for row in rows}
    data = {"enabled": True, "root": properties["SharedVolumesRoot"]}
    folder = on_drive_c(properties["SharedVolumesRoot"])
    text = f"Cluster Shared Volumes are enabled, under {folder} on every node."
    session.show(data, lambda: [text])
    return EXIT_OK


async def list_volumes(session: Session) -> int:
    rows = await session.api.get("/volumes")
    command = advise("csv add", "DISK")
    empty_message = f"There are no shared volumes. Create one from a disk with {command}."
    session.show(rows, lambda: [views.volumes(rows)] if rows else [empty_message])
    return EXIT_OK


@csv.command("list", epilog=examples("hvlab csv list", "hvlab csv list --json"))
@api_command
async def list_all(session: Session) -> int:
    """List the volumes with their owners, free space and VMs."""
    return await list_volumes(session)


@csv.command(epilog=examples("hvlab csv show", "hvlab csv show Volume1 --json"))
@api_command
async def show(
    session: Session,
    name: Annotated[
        str | None,
        typer.Argument(metavar="[VOLUME]", help="Name of the volume. Default: list all volumes."),
    ] = None,
) -> int:
    """List all volumes, or show one and how each node accesses it."""
    if name is None:
        return await list_volumes(session)
    row = await session.api.get(path("volumes", name))
    session.show(row, lambda: views.volume(row))
    return EXIT_OK


@csv.command(
    epilog=examples('hvlab csv add "Cluster Disk 3"', 'hvlab csv add "Cluster Disk 2" --force')
)
@api_command
async def add(
    session: Session,
    disk: Annotated[str, typer.Argument(metavar="DISK", help="A disk in Available Storage.")],
    force: Annotated[
        bool,
        typer.Option("--force", help="Format the disk even if it holds data, which is then lost."),
    ] = False,
    no_wait: NoWait = False,
) -> int:
    """Turn a disk in Available Storage into a volume that all nodes share."""
    created = await session.api.post("/volumes", {"disk": disk, "force": force})
    row = await wait_until_added(session, created["name"], disk, no_wait)
    folder = on_drive_c(row["path"])
    session.show(row, lambda: [f"{disk} is now {row['name']}, at {folder} on every node."])
    return EXIT_OK


@csv.command(epilog=examples("hvlab csv remove Volume2"))
@api_command
async def remove(session: Session, name: Volume) -> int:
    """Return a volume's disk to Available Storage. Refused while VMs have files on it."""
    await session.api.delete(path("volumes", name))
    data = {"volume": name, "removed": True}
    session.show(data, lambda: [f"{name} was returned to Available Storage."])
    return EXIT_OK


@csv.command(epilog=examples("hvlab csv move Volume1 --to node2", "hvlab csv move Volume1"))
@api_command
async def move(
    session: Session,
    name: Volume,
    to: Annotated[
        str | None,
        typer.Option(metavar="NODE", help="New owner node. Default: chosen automatically."),
    ] = None,
    no_wait: NoWait = False,
) -> int:
    """Move ownership of a volume to another node. Guests keep running."""
    reply = await session.api.post(path("volumes", name, "move"), {"to": to})
    row = await wait_until_settled(session, name, no_wait)
    if not no_wait:
        check_owner(name, row, reply.get("moving_to") or to)
    moving = f", and is moving to {row['moving_to']}" if row["moving_to"] else ""
    session.show(row, lambda: [f"{name} is owned by {row['owner'] or 'no node'}{moving}."])
    return EXIT_OK


def describe_rest(row: Data, old_mode: str = "", unaffected: Collection[str] = ()) -> str:
    """Return what keeps a volume from being in its new state on every node, or ""."""
    if row.get("resource_state") == "OnlinePending":
        return f"{row['name']} is still being mounted"
    late = [
        each["node"]
        for each in row["nodes"]
        if each["access"] == old_mode and each["node"] not in unaffected
    ]
    return f"the access of {', '.join(late)} to {row['name']} is still {old_mode}" if late else ""


async def require_mode(session: Session, reply: Data, what: str, on: bool) -> Data:
    """Return the volume's row once no node has the mode that was left."""
    old_modes = [VolumeAccess.DIRECT] if on else [VolumeAccess.REDIRECTED]
    unaffected = [reply["owner"]]
    if what == "maintenance":
        old_modes = [*old_modes, VolumeAccess.REDIRECTED] if on else [VolumeAccess.MAINTENANCE]
        unaffected = []
    elif not on and any(each["access"] == old_modes[0].value for each in reply["nodes"]):
        disk = await session.api.get(path("disks", reply["disk"]))
        unaffected = [each["node"] for each in disk["paths"] if not each["up"]]

    def describe(row: Data) -> str:
        rests = (describe_rest(row, mode.value, unaffected) for mode in old_modes)
        return next(filter(None, rests), "")

    return await require_applied(session, reply, path("volumes", reply["name"]), describe)


def set_mode(name: str, what: str, on: bool) -> Command:
    """Return the command that turns redirected access or maintenance mode on or off."""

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
                    lambda now: f"{now['name']} is still being stopped",
                )
            row = await require_mode(session, row, what, on)
            return await watch.show(row, lambda: views.volume(row))

    return command


@csv.command(epilog=examples("hvlab csv redirect Volume1 on", "hvlab csv redirect Volume1 off"))
@api_command
def redirect(name: Volume, state: OnOff) -> Command:
    """Turn redirected access on or off. When it is on, all I/O goes through the owner."""
    return set_mode(name, "redirect", parse_on_off(state))


@csv.command(
    epilog=examples("hvlab csv maintenance Volume1 on", "hvlab csv maintenance Volume1 off")
)
@api_command
def maintenance(name: Volume, state: OnOff) -> Command:
    """Turn maintenance mode on or off. VMs with files on the volume are stopped first."""
    return set_mode(name, "maintenance", parse_on_off(state))


@csv.command(epilog=examples("hvlab csv rename Volume2 Data"))
@api_command
async def rename(
    session: Session,
    name: Volume,
    new_name: Annotated[str, typer.Argument(metavar="NEW", help="New name of the volume.")],
) -> int:
    """Rename a volume's folder on every node."""
    row = await session.api.post(path("volumes", name, "rename"), {"name": new_name})
    row = await require_applied(session, row, path("volumes", new_name), describe_rest)
    session.show(row, lambda: [f"{name} is now at {on_drive_c(row['path'])}."])
    return EXIT_OK


@csv.command(epilog=examples("hvlab csv check Volume1", "hvlab csv check Volume1 --json"))
@api_command
async def check(session: Session, name: Volume) -> int:
    """Check a volume for errors. Exits with 1 if any are found."""
    data = await session.api.post(path("volumes", name, "check"))
    session.show(data, lambda: views.check_result(data))
    return EXIT_OK if data["sound"] else EXIT_FAILED


def add_to(app: typer.Typer) -> None:
    app.add_typer(csv, name="csv")
