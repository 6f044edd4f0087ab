"""`hvlab vm save` and `discard-state`: a VM's saved state."""

from typing import TYPE_CHECKING, Annotated

import typer

from cli.command import api_command
from cli.errors import EXIT_OK
from cli.paths import path
from cli.results import read_save_failure, watch_memory
from cli.session import NoWait, Session, examples
from cli.waiting import VmFailed, transfers_memory, wait_for_row

if TYPE_CHECKING:
    from protocol.api.vms import Vm


Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")]
SAVE_TIMEOUT_S = 600.0


@api_command
async def save(session: Session, name: Name, no_wait: NoWait = False) -> int:
    """Save a running VM's memory to a file. hvlab vm start resumes from it.

    The file is in the VM's folder on its volume, where every node can read it. A VM without a
    volume is saved on its node and resumes there. Clients wait or time out while the VM is saved.
    """
    async with watch_memory(session, no_wait, group=name) as watch:
        row: Vm = await session.api.post(path("vms", name, "save"))
        if not no_wait:
            row = await wait_for_row(
                session,
                path("vms", name),
                _is_over,
                _describe_pending,
                SAVE_TIMEOUT_S,
                is_working=lambda now: transfers_memory(session, now),
            )
            if row["wish"] == "on" or not row["saved"]:
                failure = await read_save_failure(session.api.get, name, watch.after or 0)
                if failure and not await watch.given_up():  # else the watch adds that sentence
                    raise VmFailed(failure)
                state = "still running" if row["state"] == "Online" else row["state"]
                raise VmFailed(f"{name} is not saved and is {state}: see hvlab events")
    outcome = "was saved" if row["saved"] else "is being saved"
    session.show(row, lambda: [f"{name} {outcome}: {row['state']} on {row['node']}."])
    return EXIT_OK


def _is_over(row: "Vm") -> bool:
    """Return whether the save has finished, or has failed so that the VM's desired state is on
    again.
    """
    return bool(row["state"] == "Offline" or row["wish"] == "on")


def _describe_pending(row: "Vm") -> str:
    return f"{row['name']} is still being saved"


@api_command
async def discard(session: Session, name: Name) -> int:
    """Discard the saved state of a VM that is off. Its next start is a cold start."""
    row: Vm = await session.api.post(path("vms", name, "discard-state"))
    session.show(row, lambda: [f"The saved state of {name} was discarded."])
    return EXIT_OK


def add_to(vm: typer.Typer) -> None:
    vm.command("save", epilog=examples("hvlab vm save sql01", "hvlab vm start sql01"))(save)
    vm.command("discard-state", epilog=examples("hvlab vm discard-state sql01"))(discard)
