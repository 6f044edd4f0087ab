"""`hvlab vm save` and `discard-state`: the memory of a VM in a file, and what becomes of it."""

from typing import Annotated

import typer

from cli.errors import DONE
from cli.paths import path
from cli.session import ApiUrl, Call, Data, Json, Lab, NoWait, Session, examples, get_runner
from cli.waiting import VmFailed, until_row

Name = Annotated[str, typer.Argument(metavar="NAME", help="The VM.")]
SAVE_S = 600.0


def save(
    ctx: typer.Context,
    name: Name,
    no_wait: NoWait = False,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Save a running VM: its memory goes into a file, and hvlab vm start goes on with that.

    The file is in the VM's folder on its volume, where every node can read it. A VM without a
    volume has it on its node, and goes on there. Its clients wait or give up meanwhile.
    """

    async def command(session: Session) -> int:
        row: Data = await session.api.post(path("vms", name, "save"))
        if not no_wait:
            row = await until_row(session, path("vms", name), _is_over, _so_far, SAVE_S)
            if row["state"] != "Offline":
                raise VmFailed(f"{name} was not saved and runs on: hvlab events tells why")
        word = "was saved" if row["saved"] else "is being saved" if no_wait else "was not saved"
        session.show(row, lambda: [f"{name} {word}: {row['state']} on {row['node']}."])
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


def _is_over(row: Data) -> bool:
    """It is in its file; or it could not be saved, and is wanted on again."""
    return bool(row["state"] == "Offline" or row["wish"] == "on")


def _so_far(row: Data) -> str:
    return f"{row['name']} is still being saved"


def discard(
    ctx: typer.Context,
    name: Name,
    as_json: Json = False,
    lab: Lab = None,
    api: ApiUrl = None,
) -> None:
    """Give up the saved memory of a VM that is off: it starts anew the next time."""

    async def command(session: Session) -> int:
        row: Data = await session.api.post(path("vms", name, "discard-state"))
        session.show(row, lambda: [f"The saved state of {name} was discarded."])
        return DONE

    get_runner(ctx).run(Call(as_json, lab, api), command)


def add_to(vm: typer.Typer) -> None:
    vm.command("save", epilog=examples("hvlab vm save sql01", "hvlab vm start sql01"))(save)
    vm.command("discard-state", epilog=examples("hvlab vm discard-state sql01"))(discard)
