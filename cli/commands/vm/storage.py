"""`hvlab vm move-storage`: storage migration of a running VM."""

from typing import Annotated

import typer

from cli.errors import DONE, FAILED, BadWords
from cli.paths import path
from cli.session import ApiUrl, Call, Data, Json, Lab, Session, examples, get_runner
from cli.waiting import follow
from protocol.units import exact_size


def _far(row: Data) -> str:
    copied, total = int(row["copied_bytes"]), int(row["total_bytes"])
    share = 100 * copied // total if total else 100
    return f"{share} % of {exact_size(total)} copied"


async def _ended(session: Session, name: str, number: int) -> Data:
    """Show the progress of storage migration `number` and return its final row."""
    said = ""

    def is_over(vm: Data) -> bool:
        nonlocal said
        row = vm["storage_move"]
        if row["move"] != number or row["state"] == "Closed":
            return True
        if (far := _far(row)) != said and not session.call.as_json:
            said = far
            session.aloud.print(f"{name}: {far}", markup=False, highlight=False)
        return False

    where, stop = path("vms", name), path("vms", name, "cancel-storage-move")
    row: Data = await follow(session, where, is_over, stop, f"the storage migration of {name}")
    moved: Data = row["storage_move"]
    return moved


def _told(name: str, row: Data) -> str:
    match row["outcome"]:
        case "completed":
            return f"Moved the files of {name} to {row['to']} in {row['seconds']:.1f} s."
        case None:
            return f"The files of {name} are being moved to {row['to']}."
        case how:
            return f"Storage migration of {name} to {row['to']} {how}: {row['reason'].rstrip('.')}."


def move_storage(
    ctx: typer.Context,
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")],
    to: Annotated[str | None, typer.Option(help="Target volume, such as Volume2.")] = None,
    cancel: Annotated[
        bool,
        typer.Option(
            "--cancel", help="Cancel the running storage migration, unless it has committed."
        ),
    ] = False,
    no_wait: Annotated[bool, typer.Option("--no-wait", help="Do not wait for completion.")] = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Move a running VM's virtual disks and configuration to another volume.

    The VM keeps running. Ctrl-C cancels the move.
    """
    if (to is None) != cancel:
        raise BadWords("pass either --to VOLUME or --cancel")

    async def command(session: Session) -> int:
        if cancel:
            asked = await session.api.post(path("vms", name, "cancel-storage-move"))
        else:
            asked = await session.api.post(path("vms", name, "move-storage"), {"to": to})
        if no_wait:
            row: Data = (await session.api.get(path("vms", name)))["storage_move"]
        else:
            row = await _ended(session, name, asked["move"])
        session.show({"vm": name, **row}, lambda: [_told(name, row)])
        wanted = ("cancelled",) if cancel else ("completed", None) if no_wait else ("completed",)
        return DONE if row["outcome"] in wanted else FAILED

    get_runner(ctx).run(Call(as_json, lab, api), command)


def add_to(vm: typer.Typer) -> None:
    words = (
        "hvlab vm move-storage sql01 --to Volume2",
        "hvlab vm move-storage sql01 --cancel",
    )
    vm.command("move-storage", epilog=examples(*words))(move_storage)
