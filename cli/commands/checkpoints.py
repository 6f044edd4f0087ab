"""`hvlab checkpoint`: take, list, apply, rename, delete and export the checkpoints of a VM."""

from collections.abc import Awaitable, Iterator
from datetime import UTC, datetime
from typing import Annotated

import typer

from cli.command import api_command
from cli.commands.vm.transfer import absolute_path
from cli.errors import EXIT_OK, UsageError
from cli.paths import path
from cli.results import OperationFailed, show_result
from cli.session import Command, Data, NoWait, Session, examples
from cli.waiting import check_latest, wait_for_checkpoint_job, wait_for_vm
from protocol.units import format_size

Vm = Annotated[str, typer.Argument(metavar="VM", help="Name of the VM.")]
Checkpoint = Annotated[str, typer.Argument(metavar="CHECKPOINT", help="Its name or id.")]

checkpoint = typer.Typer(help="Take checkpoints of a VM, and return to them.", no_args_is_help=True)


def _branches(tree: Data, parent: str | None = None, depth: int = 0) -> Iterator[str]:
    """Yield a line for each descendant of `parent`, and one for the VM's present state."""
    for checkpoint in tree["checkpoints"]:
        if checkpoint["parent"] == parent:
            taken = datetime.fromtimestamp(checkpoint["created_at"], UTC).astimezone()
            memory = (
                f"{format_size(checkpoint['memory_bytes'])} memory"
                if checkpoint["has_memory"]
                else "off"
            )
            yield (
                f"{'  ' * depth}{checkpoint['name']}  "
                f"({taken:%Y-%m-%d %H:%M:%S}, {memory}, {checkpoint['id']})"
            )
            yield from _branches(tree, checkpoint["id"], depth + 1)
    if parent is not None and parent == tree["current"]:
        yield f"{'  ' * depth}Now"


def _merge_note(tree: Data) -> list[str]:
    if tree.get("problem"):
        return [f"The files of {tree['vm']} could not be read or merged: {tree['problem']}"]
    if not tree["merge_pending"]:
        return []
    if tree["job"] is not None:
        return [f"The disks of {tree['vm']} are being merged."]
    return [f"Disks of {tree['vm']} await their merge. Under 2008r2 that needs the VM to be off."]


async def _follow(session: Session, asking: Awaitable[Data], done: str, no_wait: bool) -> int:
    """Wait for the job that a request has opened. `done` completes "The checkpoint was"."""
    asked = await asking
    vm, number = asked["vm"], asked["job"]
    if no_wait:
        session.show(asked, lambda: [f"The checkpoint of {vm} is being {done}."])
        return EXIT_OK
    tree = await wait_for_checkpoint_job(session, vm, number, done)
    job = tree["last_job"]
    check_latest(f"checkpoint job of {vm}", number, job["job"])
    names = [
        checkpoint["name"]
        for checkpoint in tree["checkpoints"]
        if checkpoint["id"] == job["checkpoint"]
    ]
    subject = f"Checkpoint {names[0]!r} of {vm}" if names else f"The checkpoint of {vm}"
    if job["kind"] == "delete" and job["checkpoint"] is None:
        subject = f"Every checkpoint of {vm}"
    if job["reason"]:
        outcome = "was only partly" if job.get("partly_done") else "could not be"
        code = "partly-done" if job.get("partly_done") else "checkpoint-failed"
        line = f"{subject} {outcome} {done}: {job['reason'].rstrip('.')}."
        return show_result(session, tree, lambda: [line], OperationFailed(code, line))
    lines = [f"{subject} was {done}.", *_merge_note(tree)]
    if job["kind"] == "apply":
        row = await session.api.vm(vm)
        row = await wait_for_vm(session, vm, "Online") if row["wish"] == "on" else row
        lines.append(f"{vm} is {row['power_state']} on {row['node']}.")
    return show_result(session, tree, lambda: lines)


@checkpoint.command("list", epilog=examples("hvlab checkpoint list sql01"))
@api_command
async def list_all(session: Session, vm: Vm) -> int:
    """Show a VM's tree of checkpoints. Now is its present state."""
    tree = await session.api.get(path("vms", vm, "checkpoints"))
    lines = [*_branches(tree)] or [f"{tree['vm']} has no checkpoints."]
    return show_result(session, tree, lambda: [*lines, *_merge_note(tree)])


@checkpoint.command(
    epilog=examples(
        "hvlab checkpoint create sql01 before-upgrade", "hvlab checkpoint create sql01 --no-memory"
    )
)
@api_command
async def create(
    session: Session,
    vm: Vm,
    name: Annotated[
        str | None, typer.Argument(metavar="[NAME]", help="Default: the VM's name and the time.")
    ] = None,
    memory: Annotated[
        bool | None,
        typer.Option(help="Include the guest's memory. Default: as its checkpoint type says."),
    ] = None,
    no_wait: NoWait = False,
) -> int:
    """Take a checkpoint of a VM's disks, configuration and memory.

    A running guest is paused until its memory is written. For a production checkpoint it flushes
    its disks instead. With --no-memory it does neither, so they are as after a power cut.
    """
    body = {
        key: value for key, value in {"name": name, "memory": memory}.items() if value is not None
    }
    asking = session.api.post(path("vms", vm, "checkpoints"), body)
    return await _follow(session, asking, "taken", no_wait)


@checkpoint.command(epilog=examples("hvlab checkpoint apply sql01 before-upgrade"))
@api_command
async def apply(session: Session, vm: Vm, name: Checkpoint, no_wait: NoWait = False) -> int:
    """Return a VM to a checkpoint. All that it has done since its last one is discarded.

    With memory in the checkpoint, a running VM resumes and any other is saved. Without, it is off.
    """
    asking = session.api.post(path("vms", vm, "checkpoints", name, "apply"))
    return await _follow(session, asking, "applied", no_wait)


@checkpoint.command(epilog=examples("hvlab checkpoint rename sql01 before-upgrade good"))
@api_command
async def rename(
    session: Session,
    vm: Vm,
    name: Checkpoint,
    new_name: Annotated[str, typer.Argument(metavar="NAME", help="Its new name.")],
) -> int:
    """Rename a checkpoint."""
    asking = session.api.post(path("vms", vm, "checkpoints", name, "rename"), {"name": new_name})
    return await _follow(session, asking, "renamed", False)


@checkpoint.command(
    epilog=examples("hvlab checkpoint delete sql01 good", "hvlab checkpoint delete sql01 --all")
)
@api_command
def delete(
    vm: Vm,
    name: Annotated[
        str | None, typer.Argument(metavar="[CHECKPOINT]", help="Its name or id.")
    ] = None,
    subtree: Annotated[bool, typer.Option("--subtree", help="Also its descendants.")] = False,
    every: Annotated[bool, typer.Option("--all", help="All checkpoints of the VM.")] = False,
    no_wait: NoWait = False,
) -> Command:
    """Delete a checkpoint and merge its disks. The VM's present state does not change.

    Under 2008r2 the disks of a running VM are merged once it is off.
    """
    if every == (name is not None):
        raise UsageError("name either a checkpoint or --all")
    url = path("vms", vm, "checkpoints", *([] if name is None else [name]))

    async def command(session: Session) -> int:
        asking = session.api.delete(f"{url}?subtree=true" if subtree and not every else url)
        return await _follow(session, asking, "deleted", no_wait)

    return command


@checkpoint.command(epilog=examples("hvlab checkpoint export sql01 good $PWD/backup"))
@api_command
def export(
    vm: Vm,
    name: Checkpoint,
    folder: Annotated[
        str, typer.Argument(metavar="DIR", help="Absolute path of the folder to export into.")
    ],
    no_wait: NoWait = False,
) -> Command:
    """Copy a VM as it was at a checkpoint into DIR/VM, for hvlab vm import. The VM may run."""
    url, body = path("vms", vm, "checkpoints", name, "export"), {"folder": absolute_path(folder)}

    async def command(session: Session) -> int:
        return await _follow(session, session.api.post(url, body), "exported", no_wait)

    return command


def add_to(app: typer.Typer) -> None:
    app.add_typer(checkpoint, name="checkpoint")
