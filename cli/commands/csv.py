"""`hvlab csv`: Cluster Shared Volumes."""

from typing import Annotated, Any

import typer

from cli.errors import DONE, FAILED, BadWords, Declined, ShellError
from cli.paths import path
from cli.render import storage as views
from cli.session import ApiUrl, Call, Data, Json, Lab, NoWait, Session, examples, get_runner
from cli.waiting import until_row

Volume = Annotated[
    str, typer.Argument(metavar="VOLUME", help="Name of the volume, such as Volume1.")
]
Switch = Annotated[str, typer.Argument(metavar="on|off", help="The new state.")]

csv = typer.Typer(no_args_is_help=True, help="Manage Cluster Shared Volumes (CSV).")


class NotAdded(ShellError):
    """The disk did not become a volume."""

    code = "not-added"


def switched(word: str) -> bool:
    if word.lower() not in ("on", "off"):
        raise BadWords(f"invalid value {word!r}: expected on or off")
    return word.lower() == "on"


async def settled(session: Session, name: str, no_wait: bool) -> Data:
    """Wait until the volume is online and not moving, unless `no_wait`. Return its row."""

    def is_so(row: Data) -> bool:
        return no_wait or (row["state"] != "offline" and not row["moving_to"])

    def what(row: Data) -> str:
        return f"{name} is still {views.state(row)}"

    return await until_row(session, path("volumes", name), is_so, what)


async def added(session: Session, name: str, disk: str, no_wait: bool) -> Data:
    """Wait for a new volume to come online.

    Raises NotAdded if its disk returns to Available Storage.
    """
    try:
        return await settled(session, name, no_wait)
    except Declined as error:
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
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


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
        if name is not None:
            row = await session.api.get(path("volumes", name))
            session.show(row, lambda: views.volume(row))
            return DONE
        rows = await session.api.get("/volumes")
        none = "There are no shared volumes. Create one from a disk with hvlab csv add."
        session.show(rows, lambda: [views.volumes(rows)] if rows else [none])
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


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
        made = await session.api.post("/volumes", {"disk": disk, "force": force})
        row = await added(session, made["name"], disk, no_wait)
        session.show(row, lambda: [f"{disk} is now {row['name']}, at {row['path']} on every node."])
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


@csv.command(epilog=examples("hvlab csv remove Volume1"))
def remove(
    ctx: typer.Context, name: Volume, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """Return a volume's disk to Available Storage. Refused while VMs have files on it."""

    async def command(session: Session) -> int:
        await session.api.delete(path("volumes", name))
        data = {"volume": name, "removed": True}
        session.show(data, lambda: [f"{name} was returned to Available Storage."])
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


@csv.command(epilog=examples("hvlab csv move Volume1 --to node2", "hvlab csv move Volume1"))
def move(
    ctx: typer.Context,
    name: Volume,
    to: Annotated[
        str | None, typer.Option(help="New owner node. Default: chosen automatically.")
    ] = None,
    no_wait: NoWait = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Move ownership of a volume to another node. Guests keep running."""

    async def command(session: Session) -> int:
        await session.api.post(path("volumes", name, "move"), {"to": to})
        row = await settled(session, name, no_wait)
        session.show(row, lambda: [f"{name} is owned by {row['owner'] or 'no node'}."])
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


def turn(ctx: typer.Context, call: Call, name: str, what: str, on: bool) -> None:
    """Turn redirected access or maintenance mode on or off."""

    async def command(session: Session) -> int:
        row = await session.api.post(path("volumes", name, what), {"on": on})
        session.show(row, lambda: views.volume(row))
        return DONE

    get_runner(ctx).run(call, command)


@csv.command(epilog=examples("hvlab csv redirect Volume1 on", "hvlab csv redirect Volume1 off"))
def redirect(
    ctx: typer.Context,
    name: Volume,
    state: Switch,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Turn redirected access on or off. When it is on, all I/O goes through the owner."""
    turn(ctx, Call(as_json, lab, api), name, "redirect", switched(state))


@csv.command(
    epilog=examples("hvlab csv maintenance Volume1 on", "hvlab csv maintenance Volume1 off")
)
def maintenance(
    ctx: typer.Context,
    name: Volume,
    state: Switch,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Turn maintenance mode on or off. VMs with files on the volume are turned off first."""
    turn(ctx, Call(as_json, lab, api), name, "maintenance", switched(state))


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
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


@csv.command(epilog=examples("hvlab csv check Volume1", "hvlab csv check Volume1 --json"))
def check(
    ctx: typer.Context, name: Volume, as_json: Json = False, lab: Lab = None, api: ApiUrl = None
) -> None:
    """Check a volume for errors. Exits with 1 if any are found."""

    async def command(session: Session) -> int:
        data = await session.api.post(path("volumes", name, "check"))
        session.show(data, lambda: views.checked(data))
        return DONE if data["sound"] else FAILED

    get_runner(ctx).run(Call(as_json, lab, api), command)


def add_to(app: typer.Typer) -> None:
    app.add_typer(csv, name="csv")
