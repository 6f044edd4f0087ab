"""`hvlab vm add-disk`, `hvlab vm remove-disk` and `hvlab vhd`: virtual disks."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated
from urllib.parse import urlencode

import rich.table
import typer

from cli.command import api_command
from cli.commands.vm.drives import NewSlot, slot_fields
from cli.errors import EXIT_FAILED, EXIT_OK, UsageError
from cli.listing import Limit, Listing
from cli.paths import path
from cli.render import tables
from cli.session import Command, Data, Session, examples
from protocol.units import SECTOR_BYTES, format_size, parse_size

if TYPE_CHECKING:
    from protocol.api.vms import Vhd, VhdDetails, Vm, VmDisk


Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")]
VhdPath = Annotated[
    str, typer.Argument(metavar="PATH", help="Volume and file, such as Volume1/data.vhd.")
]
NewPath = Annotated[str, typer.Argument(metavar="NEW_PATH", help="Volume and file to create.")]
Overwrite = Annotated[bool, typer.Option("--force", help="Overwrite a disk at NEW_PATH.")]
Dynamic = Annotated[
    bool,
    typer.Option("--dynamic", help="Make new disks take space only as they are written."),
]

vhd = typer.Typer(no_args_is_help=True, help="List, create, inspect and change virtual disks.")


def _parse_disk_size(size: str) -> int:
    try:
        return parse_size(size, SECTOR_BYTES)
    except ValueError as exc:
        raise UsageError(str(exc)) from exc


def _location(disk: "Vhd | VmDisk") -> str:
    return f"{disk['volume']}/{disk['path']}"


@api_command
def add_disk(
    name: Name,
    size: Annotated[
        str | None, typer.Argument(metavar="[SIZE]", help="Size of a new disk, such as 64MiB.")
    ] = None,
    volume: Annotated[
        str | None, typer.Option(help="Shared volume for a new disk. Default: the VM's.")
    ] = None,
    detached: Annotated[
        str | None,
        typer.Option(
            "--path", metavar="PATH", help="Attach this detached disk instead of a new one."
        ),
    ] = None,
    dynamic: Dynamic = False,
    slot: NewSlot = None,
) -> Command:
    """Add a virtual disk to a VM. A running one takes it on a SCSI controller."""
    body: Data
    if size is not None and detached is None:
        body = {"size": _parse_disk_size(size), **({} if volume is None else {"volume": volume})}
        body |= {"kind": "dynamic"} if dynamic else {}
    elif detached is not None and size is None and volume is None and not dynamic:
        body = {"path": detached}
    else:
        raise UsageError("pass either the SIZE of a new disk, or only --path for a detached one")

    async def command(session: Session) -> int:
        row: Vm = await session.api.post(path("vms", name, "disks"), body | slot_fields(slot))
        disk = row["disks"][-1]
        line = (
            f"{row['name']} has a disk {disk['number']}: {_location(disk)}, "
            f"{format_size(disk['size_bytes'])}."
        )
        session.show(row, lambda: [line])
        return EXIT_OK

    return command


@api_command
async def remove_disk(
    session: Session,
    name: Name,
    number: Annotated[
        int, typer.Argument(metavar="NUMBER", min=1, help="The disk's number in vm show.")
    ],
    delete_file: Annotated[
        bool, typer.Option("--delete-file", help="Also delete the disk's file and its data.")
    ] = False,
) -> int:
    """Detach a virtual disk from a VM.

    Its file stays on the volume, even if the VM is deleted, and can be attached to any VM. Later
    disks move up by one number.
    """
    disks = (await session.api.vm(name))["disks"]
    query = "?delete_file=true" if delete_file else ""
    row = await session.api.delete(path("vms", name, "disks", str(number)) + query)
    disk = _location(disks[number - 1]) if number <= len(disks) else f"Disk {number}"
    outcome = " and deleted." if delete_file else ". Its file was kept."
    session.show(row, lambda: [f"{disk} was detached from {row['name']}{outcome}"])
    return EXIT_OK


def _table(rows: "Sequence[Vhd]") -> rich.table.Table:
    cells = [
        [
            _location(r),
            format_size(r["size_bytes"]),
            *(tables.text(r.get(key)) for key in ("vm", "kind", "parent")),
        ]
        for r in rows
    ]
    return tables.table("Virtual disks", ("path", ">size", "VM", "kind", "parent"), cells)


@vhd.command("list", epilog=examples("hvlab vhd list", "hvlab vhd list --vm sql01"))
@api_command
async def list_all(
    session: Session,
    vm: Annotated[str | None, typer.Option(metavar="NAME", help="Only those of this VM.")] = None,
    volume: Annotated[
        str | None, typer.Option(metavar="NAME", help="Only those on this volume.")
    ] = None,
    limit: Limit = None,
    after: Annotated[
        str | None, typer.Option(metavar="PATH", help="Continue a list that ended with this disk.")
    ] = None,
) -> int:
    """List all virtual disks, attached or not."""
    listing = Listing("/vhds", "virtual disks", _table, key=_location)
    return await listing.show(session, limit=limit, vm=vm, volume=volume, after=after)


def _post(route: str, body: Data, line: str) -> Command:
    """Return the command that sends the values of `body` that are not None, and prints `line`."""

    async def command(session: Session) -> int:
        given = {key: value for key, value in body.items() if value is not None}
        session.show(await session.api.post(route, given), lambda: [line])
        return EXIT_OK

    return command


@vhd.command(
    epilog=examples(
        "hvlab vhd create Volume1/data.vhd 64MiB",
        "hvlab vhd create Volume1/base.vhdx 127GiB --dynamic",
        "hvlab vhd create Volume1/web.vhdx --parent Volume1/base.vhdx",
    )
)
@api_command
def create(
    location: VhdPath,
    size: Annotated[
        str | None, typer.Argument(metavar="[SIZE]", help="Size, such as 64MiB.")
    ] = None,
    dynamic: Dynamic = False,
    parent: Annotated[
        str | None, typer.Option(metavar="PATH", help="Create a differencing disk of this one.")
    ] = None,
) -> Command:
    """Create a detached virtual disk. By default it is fixed: it takes all its space at once."""
    if (dynamic and parent) or not (size or parent):
        raise UsageError("pass either a SIZE and perhaps --dynamic, or --parent")
    body = {"path": location, "size": size and _parse_disk_size(size), "parent": parent}
    body["kind"] = "dynamic" if dynamic else None
    return _post("/vhds", body, f"{location} was created.")


@vhd.command(
    epilog=examples("hvlab vhd show Volume1/web.vhdx", "hvlab vhd show Volume1/web.vhdx --check")
)
@api_command
async def show(
    session: Session,
    location: VhdPath,
    check: Annotated[
        bool, typer.Option("--check", help="Also verify the file's tables and all its parents.")
    ] = False,
) -> int:
    """Show what a virtual disk's file holds. Exits with 1 if it is unusable."""
    query = urlencode({"path": location, "check": "true" if check else "false"})
    row: VhdDetails = await session.api.get(f"/vhds/details?{query}")
    cells = [
        ["kind", f"{row['kind']} {row['format'].upper()}"],
        ["size", format_size(row["size_bytes"])],
        ["file size", "-" if row["file_bytes"] is None else format_size(row["file_bytes"])],
        ["children", ", ".join(row["children"]) or "-"],
        *([key, tables.text(row[key])] for key in ("parent", "vm", "identifier", "problem")),
    ]
    session.show(row, lambda: [tables.table(_location(row), ("property", "value"), cells)])
    return EXIT_FAILED if row["problem"] else EXIT_OK


@vhd.command(epilog=examples("hvlab vhd resize Volume1/data.vhd 128MiB"))
@api_command
def resize(
    location: VhdPath,
    size: Annotated[str, typer.Argument(metavar="SIZE", help="New size, such as 128MiB.")],
) -> Command:
    """Resize a virtual disk. That of a running VM must be a VHDX on a SCSI controller."""
    size_bytes = _parse_disk_size(size)
    line = f"{location} now has {format_size(size_bytes)}."
    return _post("/vhds/resize", {"path": location, "size": size_bytes}, line)


@vhd.command(epilog=examples("hvlab vhd compact Volume2/data.vhdx"))
@api_command
def compact(location: VhdPath) -> Command:
    """Free the blocks of a dynamic or differencing disk that hold only zeros."""
    return _post("/vhds/compact", {"path": location}, f"{location} was compacted.")


@vhd.command(epilog=examples("hvlab vhd merge Volume1/web.vhdx"))
@api_command
def merge(
    location: VhdPath,
    into: Annotated[
        str | None,
        typer.Option(metavar="PATH", help="A disk further down its chain. Default: its parent."),
    ] = None,
) -> Command:
    """Merge a differencing disk into its parent and delete it. Its VM gets the parent instead."""
    line = f"{location} was merged into {into or 'its parent'} and deleted."
    return _post("/vhds/merge", {"path": location, "into": into}, line)


@vhd.command(epilog=examples("hvlab vhd set-parent Volume1/web.vhdx Volume2/base.vhdx"))
@api_command
def set_parent(
    location: VhdPath,
    parent: Annotated[str, typer.Argument(metavar="PARENT", help="Where its parent is now.")],
) -> Command:
    """Reconnect a differencing disk to its parent. Any other disk is refused."""
    line = f"The parent of {location} is {parent}."
    return _post("/vhds/set-parent", {"path": location, "parent": parent}, line)


@vhd.command(epilog=examples("hvlab vhd convert Volume1/data.vhd Volume2/data.vhdx --dynamic"))
@api_command
def convert(
    location: VhdPath,
    to: NewPath,
    dynamic: Annotated[
        bool | None,
        typer.Option("--dynamic/--fixed", help="Kind of the copy. Default: the original's."),
    ] = None,
    base: Annotated[
        bool,
        typer.Option(
            "--base", help="Leave out all that was written since the VM's oldest checkpoint."
        ),
    ] = False,
) -> Command:
    """Copy a virtual disk, with the data of its parents, to a new detached one."""
    kind = None if dynamic is None else "dynamic" if dynamic else "fixed"
    body = {"path": location, "to": to, "kind": kind, **({"base": True} if base else {})}
    subject = f"The base of {location}" if base else location
    return _post("/vhds/convert", body, f"{subject} was copied to {to}.")


@vhd.command(epilog=examples("hvlab vhd copy Volume1/base.vhdx Volume2/base.vhdx"))
@api_command
def copy(location: VhdPath, to: NewPath, force: Overwrite = False) -> Command:
    """Copy a virtual disk's file. The copy has the same kind, parent and identifier."""
    body = {"path": location, "to": to, "replace": force}
    return _post("/vhds/copy", body, f"{location} was copied to {to}.")


@vhd.command(epilog=examples("hvlab vhd move Volume1/data.vhd node1:/VMs/data.vhd"))
@api_command
def move(location: VhdPath, to: NewPath, force: Overwrite = False) -> Command:
    """Move or rename a virtual disk's file. A VM that has it keeps the old path."""
    body = {"path": location, "to": to, "replace": force}
    return _post("/vhds/move", body, f"{location} was moved to {to}.")


@vhd.command(epilog=examples("hvlab vhd delete Volume1/data.vhd"))
@api_command
async def delete(
    session: Session,
    location: VhdPath,
    force: Annotated[
        bool, typer.Option("--force", help="Delete it even if a VM that is off has it.")
    ] = False,
) -> int:
    """Delete a detached virtual disk and its data."""
    if force:
        await session.api.post("/vhds/delete", {"path": location})
    else:
        await session.api.delete(f"/vhds?{urlencode({'path': location})}")
    session.show({"path": location, "deleted": True}, lambda: [f"{location} was deleted."])
    return EXIT_OK


def add_to(vm: typer.Typer) -> None:
    lines = "hvlab vm add-disk sql01 64MiB", "hvlab vm add-disk sql01 --path Volume1/data.vhd"
    vm.command("add-disk", epilog=examples(*lines))(add_disk)
    lines = "hvlab vm remove-disk sql01 2", "hvlab vm remove-disk sql01 2 --delete-file"
    vm.command("remove-disk", epilog=examples(*lines))(remove_disk)
