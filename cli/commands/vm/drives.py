"""`hvlab vm insert`, `eject`, `add-dvd`, `move-drive` and `remove-drive`: a VM's drives."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cli.command import api_command
from cli.errors import EXIT_OK, UsageError
from cli.paths import path
from cli.session import Data, Session, examples
from protocol.vm_settings.drives import is_windows_path, parse_slot

if TYPE_CHECKING:
    from protocol.api.vms import Vm


ISO_HELP = r"An ISO file: a path on the nodes such as C:\ISO\a.iso, or a file of this machine."

Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")]
DriveSlot = Annotated[
    str, typer.Argument(metavar="SLOT", help="The drive's slot in vm show, such as IDE:1:0.")
]
NewSlot = Annotated[
    str | None,
    typer.Option(
        "--slot",
        metavar="SLOT",
        help="A slot such as SCSI:0:5, or its beginning, such as SCSI. Default: the next free one.",
    ),
]


def slot_fields(slot: str | None) -> Data:
    """Return the request fields for a slot, or for its beginning. Raises UsageError."""
    if slot is None:
        return {}
    try:
        choice = parse_slot(slot)
    except ValueError as exc:
        raise UsageError(str(exc)) from exc
    return {
        "controller_type": choice.bus and choice.bus.value,
        "controller_number": choice.controller,
        "controller_location": choice.location,
    }


def iso_path(text: str) -> str:
    """Make the path of a file of this machine absolute."""
    return text if not text or is_windows_path(text) else str(Path(text).resolve())


def _show(session: Session, row: "Vm") -> int:
    lines = [f"{drive['slot']}: {drive['path'] or 'empty DVD drive'}" for drive in row["drives"]]
    session.show(row, lambda: lines or [f"{row['name']} has no drives."])
    return EXIT_OK


@api_command
async def insert(
    session: Session,
    name: Name,
    iso: Annotated[str, typer.Argument(metavar="ISO", help=ISO_HELP)],
    slot: Annotated[
        str, typer.Option("--slot", metavar="SLOT", help="The DVD drive. Default: the first.")
    ] = "",
) -> int:
    """Insert an ISO into a VM's DVD drive, also while it runs. A VM that has no drive gets one.

    The VM can then run only on nodes that can open the file.
    """
    where = path("vms", name, "drives", slot or "dvd")
    return _show(session, await session.api.patch(where, {"path": iso_path(iso)}))


@api_command
async def eject(
    session: Session,
    name: Name,
    slot: Annotated[
        str, typer.Option("--slot", metavar="SLOT", help="The DVD drive. Default: all.")
    ] = "",
) -> int:
    """Eject the ISOs from a VM's DVD drives, also while it runs."""
    row = await session.api.vm(name)
    filled = [drive["slot"] for drive in row["drives"] if drive["kind"] == "dvd" and drive["path"]]
    for drive_slot in [slot] if slot else filled:
        row = await session.api.patch(path("vms", name, "drives", drive_slot), {"path": ""})
    return _show(session, row)


@api_command
async def add_dvd(
    session: Session,
    name: Name,
    iso: Annotated[str, typer.Argument(metavar="[ISO]", help=ISO_HELP, show_default=False)] = "",
    slot: NewSlot = None,
) -> int:
    """Add a DVD drive to a VM that is off."""
    body = {"path": iso_path(iso), **slot_fields(slot)}
    return _show(session, await session.api.post(path("vms", name, "dvd-drives"), body))


@api_command
async def move_drive(
    session: Session,
    name: Name,
    slot: DriveSlot,
    to: Annotated[
        str, typer.Argument(metavar="TO", help="A free slot, or its beginning, such as SCSI:1.")
    ],
) -> int:
    """Move a hard drive or a DVD drive of a VM that is off to another slot."""
    where = path("vms", name, "drives", slot)
    return _show(session, await session.api.patch(where, slot_fields(to)))


@api_command
async def remove_drive(session: Session, name: Name, slot: DriveSlot) -> int:
    """Remove a hard drive or a DVD drive from a VM. A disk's file is kept."""
    return _show(session, await session.api.delete(path("vms", name, "drives", slot)))


def add_to(vm: typer.Typer) -> None:
    for command, example in (
        (insert, r"insert web01 'C:\ClusterStorage\Volume1\setup.iso'"),
        (eject, "eject web01"),
        (add_dvd, "add-dvd web01 --slot IDE:1:1"),
        (move_drive, "move-drive sql01 SCSI:0:0 SCSI:0:5"),
        (remove_drive, "remove-drive web01 IDE:1:1"),
    ):
        vm.command(example.split()[0], epilog=examples(f"hvlab vm {example}"))(command)
