"""`hvlab vm pause`, `resume` and `shut-down`."""

from typing import TYPE_CHECKING, Annotated

import typer

from cli.command import api_command
from cli.errors import EXIT_OK, RequestRefused
from cli.paths import path
from cli.session import NoWait, Session, examples
from cli.waiting import WAIT_TIMEOUT_S, VmFailed, wait_for_row, wait_for_vm

if TYPE_CHECKING:
    from protocol.api.vms import Vm


Name = Annotated[str, typer.Argument(metavar="NAME", help="Name of the VM.")]


@api_command
async def pause(session: Session, name: Name, no_wait: NoWait = False) -> int:
    """Pause a running VM. It keeps its memory and stays Online.

    It stays paused through a live migration. After a save or a failover it runs.
    """
    return await _change(session, name, "pause", "vm-paused", None if no_wait else "Paused")


@api_command
async def resume(session: Session, name: Name, no_wait: NoWait = False) -> int:
    """Resume a paused VM. Does nothing if it is running."""
    return await _change(session, name, "resume", "not-paused", None if no_wait else "Running")


async def _request(session: Session, name: str, action: str, done_code: str, **body: int) -> "Vm":
    """Post the action and return the VM. The error code `done_code` counts as success."""
    try:
        row: Vm = await session.api.post(path("vms", name, action), body or None)
    except RequestRefused as exc:
        if exc.code != done_code:
            raise
        row = await session.api.vm(name)
    return row


async def _change(
    session: Session, name: str, action: str, done_code: str, wanted: str | None
) -> int:
    row = await _request(session, name, action, done_code)
    if wanted is not None:
        row = await wait_for_row(
            session,
            path("vms", name),
            lambda now: now["power_state"] not in ("Pausing", "Resuming", "Unknown"),
            lambda now: f"{name} is still {now['power_state']}",
            WAIT_TIMEOUT_S,
        )
        # A guest is also shown as Paused while its node has no lease.
        if row["power_state"] != wanted or row["paused"] != (wanted == "Paused"):
            raise VmFailed(f"{name} did not {action} and is {row['power_state']}: see hvlab events")
    return _show(session, row)


@api_command
async def shut_down(
    session: Session,
    name: Name,
    timeout: Annotated[
        int,
        typer.Option(min=1, max=3600, metavar="SECONDS", help="When to turn it off instead."),
    ] = 60,
    no_wait: NoWait = False,
) -> int:
    """Have a VM's guest shut down, and wait until it is off.

    The built-in Linux ends its programs and unmounts its disks. A synthetic guest stops at once. A
    guest that does not shut down in time is turned off, and the command fails.
    """
    row = await _request(session, name, "shut-down", "vm-off", timeout_s=timeout)
    if not no_wait and row["state"] != "Offline":
        row = await wait_for_vm(session, name, "Offline", timeout + WAIT_TIMEOUT_S)
        if row["shutdown_failure"]:
            raise VmFailed(
                f"{name} did not shut down and was turned off: {row['shutdown_failure']}"
            )
    return _show(session, row)


def _show(session: Session, row: "Vm") -> int:
    session.show(row, lambda: [f"{row['name']} is {row['power_state']} on {row['node']}."])
    return EXIT_OK


def add_to(vm: typer.Typer) -> None:
    vm.command("pause", epilog=examples("hvlab vm pause sql01", "hvlab vm resume sql01"))(pause)
    vm.command("resume", epilog=examples("hvlab vm resume sql01"))(resume)
    vm.command("shut-down", epilog=examples("hvlab vm shut-down web03 --timeout 30"))(shut_down)
