"""Enabling Cluster Shared Volumes, adding disks and volumes, and renaming."""

from functools import partial

from nicegui import ui

from cli.errors import RequestRefused, UsageError
from cli.paths import path
from console.dialogs.general import rename
from console.frame.dialog import Dialog
from console.frame.fields import CheckList, check_field, hint
from console.frame.page import Page
from console.frame.registry import Command
from console.model import disks, targets
from console.model.state import PROPERTIES, Data
from console.model.targets import Target
from console.server.changes import Change, in_turn
from protocol.disks import VOLUME_BYTES_MIN
from protocol.error_codes import ErrorCode
from protocol.units import exact_size

TERMS = (
    "Shared volumes are only for the files of this cluster's virtual machines.",
    "They are enabled for all nodes at once, and cannot be disabled again.",
    "A blank disk is formatted when it becomes a shared volume.",
)
NEED_FORMATTING = ("foreign", "damaged")
CONTENTS = {"blank": "blank", "ours": "has a volume", "foreign": "has other data"}


async def enable_csv(page: Page) -> None:
    async def submit() -> None:
        if not accepted.value:
            raise UsageError("Accept the terms and restrictions to continue.")
        await page.api.patch(PROPERTIES, {"EnableSharedVolumes": "Enabled"})
        page.notify("Cluster Shared Volumes are enabled.")

    with Dialog(page, "Enable Cluster Shared Volumes", submit):
        ui.label("Terms and restrictions").classes("hv-label")
        with ui.element("ul").classes("hv-terms"):
            for term in TERMS:
                with ui.element("li"):
                    ui.label(term)
        accepted = check_field("I have read and accept these terms and restrictions")


def _disk_list(rows: list[Data]) -> CheckList:
    labels = {disks.key(row): disks.label(row) for row in rows}
    remarks = {
        disks.key(row): f"{CONTENTS.get(row['content'], row['content'])}, ID {row['id']}"
        for row in rows
    }
    empty = "There is no free disk that all nodes reach."
    return CheckList("Available disks", remarks, (), empty, labels, api="disk")


async def _current(page: Page, name_or_id: str) -> Data:
    row: Data = await page.api.get(path("disks", name_or_id))
    return row


async def _add(page: Page, disk: str) -> None:
    if not (await _current(page, disk))["clustered"]:  # an earlier try may have added it
        await page.api.post("/disks", {"disk": disk})


def _adding(page: Page, disk: str, row: Data) -> Change:
    return Change(f"add {disks.name(row)} to the cluster", partial(_add, page, disk))


async def add_disk(page: Page) -> None:
    rows = [row for row in await page.api.get("/disks") if not row["clustered"]]

    async def submit() -> None:
        by_key = {disks.key(row): row for row in rows}
        changes = [_adding(page, disk, by_key[disk]) for disk in picker.require("disk")]
        await in_turn(page.api, changes)

    with Dialog(page, "Add Disks to a Cluster", submit, style="hv-wide"):
        ui.label("Select the disks to add to Available Storage.")
        picker = _disk_list(rows)


async def _share(page: Page, disk: str, force: bool) -> None:
    """Make a disk of the cluster a shared volume, once it is online."""
    if (await _current(page, disk))["volume"]:  # by an earlier try
        return
    await page.api.post("/volumes", {"disk": disk, "force": force})


async def add_storage(page: Page) -> None:
    rows = [row for row in await page.api.get("/disks") if row["role"] in ("", "Available Storage")]

    async def submit() -> None:
        changes = []
        for disk in picker.require("disk"):
            row = await _current(page, disk)
            # The cluster would refuse these two only after the disk has been added.
            if row["size_bytes"] < VOLUME_BYTES_MIN:
                raise UsageError(
                    f"Available disks: {disks.name(row)} is too small, because a shared volume "
                    f"needs {exact_size(VOLUME_BYTES_MIN)}. Untick it."
                )
            if row["content"] in NEED_FORMATTING and not force.value:
                force.visible = True
                raise UsageError(
                    f"Available disks: {disks.name(row)} holds data that formatting would "
                    "destroy. Untick it, or agree to format it."
                )
            sharing = Change(
                f"make {disks.name(row)} a shared volume",
                partial(_share, page, disk, bool(force.value)),
                needs_previous=not row["clustered"],
            )
            changes += [_adding(page, disk, row), sharing]
        try:
            await in_turn(page.api, changes)
        except RequestRefused as exc:
            force.visible |= exc.code == ErrorCode.DISK_NOT_BLANK
            raise
        page.go(targets.VOLUMES)

    with Dialog(page, "Add Storage", submit, style="hv-wide"):
        ui.label("Select the disks to add to Cluster Shared Volumes.")
        picker = _disk_list(rows)
        if any(not row["clustered"] for row in rows):
            hint("A disk that is not yet a Cluster Disk is added to the cluster first.")
        force = check_field("Format the selected disks, and lose the data on them")
        force.visible = False


async def rename_volume(page: Page, volume: str) -> None:
    async def apply(name: str) -> None:
        renamed = await page.api.post(path("volumes", volume, "rename"), {"name": name})
        if page.target == Target("volume", volume):
            page.go(Target("volume", renamed["name"]))

    rename(page, f"Rename {volume}", volume, "The volume's folder is renamed on all nodes.", apply)


async def rename_root(page: Page) -> None:
    async def apply(name: str) -> None:
        await page.api.patch(PROPERTIES, {"SharedVolumesRoot": name})

    values = {row["name"]: row["value"] for row in await page.api.get(PROPERTIES)}
    remark = "On every node, this folder contains a folder for each volume."
    rename(page, "Rename the Root Folder", values["SharedVolumesRoot"], remark, apply)


COMMANDS: dict[str, Command] = {
    "enable-csv": enable_csv,
    "add-disk": add_disk,
    "add-storage": add_storage,
    "rename-volume": rename_volume,
    "rename-volumes-root": rename_root,
}
