"""Taking, applying, renaming, exporting and deleting a VM's checkpoints."""

import asyncio

from nicegui import ui

from cli.errors import Inconclusive
from cli.paths import path
from cli.results import OperationFailed
from console.dialogs.general import rename
from console.frame.dialog import Dialog, confirm
from console.frame.fields import check_field, hint, required_text, text_field, text_of
from console.frame.page import Page
from console.frame.registry import Command
from console.model.state import Data

POLL_INTERVAL_S = 0.2


async def _run(page: Page, vm: str, method: str, tail: str, body: Data | None = None) -> None:
    """Send a request about the VM's checkpoints, and wait for its job. Raises CliError."""
    where = path("vms", vm, "checkpoints")
    number = (await page.api.send(method, where + tail, body))["job"]
    while True:
        job = (await page.api.get(where))["last_job"]
        if job is not None and job["job"] >= number:
            break
        await asyncio.sleep(POLL_INTERVAL_S)
    page.feed.fetch_soon()
    if job["job"] != number:
        raise Inconclusive("a later request replaced the result: see the events")
    if job["reason"]:
        code = "partly-done" if job.get("partly_done") else "checkpoint-failed"
        raise OperationFailed(code, job["reason"])


async def create(page: Page, vm: str) -> None:
    row = await page.api.vm(vm)
    has_memory = row["wish"] == "on" or row["saved"]
    is_usual = has_memory and (row["saved"] or row["checkpoint_type"] == "Standard")

    async def submit() -> None:
        # A production checkpoint is taken only if the request leaves the choice to the VM's type.
        wanted = None if memory.value == is_usual else memory.value
        await _run(page, vm, "POST", "", {"name": text_of(name) or None, "memory": wanted})

    with Dialog(page, f"Take a Checkpoint of {vm}", submit, "Take"):
        name = text_field("Name", "", "Empty for the VM's name and the time", api="name")
        name.props("autofocus")
        memory = check_field("Include its memory", is_usual)
        memory.enabled = has_memory
        hint("A running guest is paused until the checkpoint is written.")
        if is_usual:
            hint("Without its memory, the disks are as after a power cut.")


async def apply(page: Page, vm: str, id: str, name: str) -> None:
    text = f"Return {vm} to {name}? Its present state is lost, unless you take a checkpoint first."
    confirm(page, "Apply Checkpoint", text, "Apply", lambda: _run(page, vm, "POST", f"/{id}/apply"))


async def rename_checkpoint(page: Page, vm: str, id: str, name: str) -> None:
    async def change(new: str) -> None:
        await _run(page, vm, "POST", f"/{id}/rename", {"name": new})

    rename(page, "Rename Checkpoint", name, f"It is a checkpoint of {vm}.", change)


async def export(page: Page, vm: str, id: str, name: str) -> None:
    async def submit() -> None:
        await _run(page, vm, "POST", f"/{id}/export", {"folder": required_text(folder)})

    with Dialog(page, "Export Checkpoint", submit, "Export"):
        ui.label(f"{vm} is exported as it was at {name}.")
        folder = text_field("Folder", "", "An absolute path on its node", api="folder")
        folder.props("autofocus")


async def delete(page: Page, vm: str, id: str, name: str, subtree: bool) -> None:
    tail, more = ("?subtree=true", " and all checkpoints below it") if subtree else ("", "")
    text = f"Delete {name}{more}? The present state of {vm} does not change."
    confirm(
        page, "Delete Checkpoint", text, "Delete", lambda: _run(page, vm, "DELETE", f"/{id}{tail}")
    )


COMMANDS: dict[str, Command] = {
    "take-checkpoint": create,
    "apply-checkpoint": apply,
    "rename-checkpoint": rename_checkpoint,
    "export-checkpoint": export,
    "delete-checkpoint": delete,
}
