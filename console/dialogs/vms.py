"""Creating a VM, its Settings, renaming it, and moving its files."""

import asyncio
import itertools

from nicegui import ui

from cli.paths import path
from console.dialogs.general import rename
from console.frame.dialog import Dialog, button, confirm
from console.frame.fields import check_field, choice_field, hint, text_field, text_of
from console.frame.page import Page
from console.frame.registry import Command
from console.frame.widgets import Notice
from console.model.cells import MUTED, size_cell
from console.model.panes import Note
from console.model.state import ClusterState, Data
from console.model.targets import Target
from protocol.naming import name_key
from protocol.units import exact_size

MEMORY_PRESETS = ("16MiB", "64MiB", "256MiB", "512MiB", "1GiB")
WORKLOADS = {
    "idle": "Idle",
    "hotspot:rate=1MB/s": "Light: writes 1 MB/s to its memory",
    "hotspot:rate=20MB/s": "Busy: writes 20 MB/s to its memory",
    "service": "Service: answers clients (needs a virtual network)",
}
GUESTS = {"synthetic": "None: a synthetic workload", "linux": "Linux (needs QEMU on the nodes)"}
LINUX_FILES = {"kernel": "Kernel", "initrd": "Initramfs", "disk_image": "Disk image"}
COMPATIBILITY = "Migrate to a physical computer with a different processor version"
LOCAL = ANY_NODE = NO_SWITCH = ""


def _unused_name(state: ClusterState) -> str:
    taken = {name_key(name) for name in (*state.groups, *state.unclustered)}
    return next(name for n in itertools.count(1) if name_key(name := f"vm{n}") not in taken)


def _switch_field(switches: list[Data], current: str = NO_SWITCH) -> ui.select:
    names = [*(row["name"] for row in switches), *filter(None, [current])]
    options = {NO_SWITCH: "Not connected"} | {name: name for name in names}
    return choice_field("Virtual network", options, current)


class _GuestFields:
    """The fields that depend on the kind of guest: a workload, or what Linux boots."""

    def __init__(self, kind: ui.select) -> None:
        self._kind = kind
        self._workload = choice_field("Guest workload", WORKLOADS, "idle")
        self._workload.bind_visibility_from(kind, "value", value="synthetic")
        with ui.element().classes("hv-columns").bind_visibility_from(kind, "value", value="linux"):
            self._files = {key: text_field(label) for key, label in LINUX_FILES.items()}
        self._from_disk = check_field("Boot from the disk image")
        note = hint("Leave empty for the built-in Linux, or give absolute paths on the nodes.")
        for element in (self._from_disk, note):
            element.bind_visibility_from(kind, "value", value="linux")

    @property
    def body(self) -> Data:
        if self._kind.value != "linux":
            return {"workload": self._workload.value}
        files = {key: text_of(field) for key, field in self._files.items() if text_of(field)}
        return {"guest": "linux", "boot": "disk" if self._from_disk.value else "kernel", **files}


async def create(page: Page, on_node: str) -> None:
    state, switches = page.state, await page.api.get("/switches")
    locations = {name: row["path"] for name, row in state.volumes.items()}
    locations[LOCAL] = "The node's local disk" if locations else "Default (no shared volume)"

    async def submit() -> None:
        body = {
            "name": text_of(name),
            "memory": text_of(memory),
            "node": node.value or None,
            "volume": location.value or None,
            # Without shared volumes, the lab's VMs need no shared storage to migrate.
            "local": location.value == LOCAL and bool(state.volumes),
            "disks": [text_of(disk)] if text_of(disk) else [],
            "switch": switch.value or None,
            **guest.body,
            "ha": available.value,
            "start": start.value,
        }
        created = await page.api.post("/vms", body)
        await page.feed.wait_until(lambda now: now.vm(created["name"]) is not None)
        page.go(Target("vm", created["name"]))

    with Dialog(page, "New Virtual Machine", submit, "Create", style="hv-wide"):
        with ui.element().classes("hv-columns"):
            name = text_field("Name", _unused_name(state)).props("autofocus")
            up = {one: one for one, row in state.nodes.items() if row["state"] == "Up"}
            chosen = on_node if on_node in up else ANY_NODE
            node = choice_field("Node", {ANY_NODE: "Best possible node"} | up, chosen)
        memory = text_field("Memory", "256MiB", presets=MEMORY_PRESETS)
        with ui.element().classes("hv-columns"):
            location = choice_field("Location", locations, next(iter(locations)))
            disk = text_field("Virtual hard disk", "", "A size such as 64MiB, or empty for none")
        with ui.element().classes("hv-columns"):
            switch = _switch_field(switches)
            kind = choice_field("Operating system", GUESTS, "synthetic")
        guest = _GuestFields(kind)
        available = check_field("Make it highly available now")
        start = check_field("Start it after it is created")


class _DiskList:
    """A VM's virtual disks. Adding and removing one takes effect at once."""

    def __init__(self, dialog: Dialog, row: Data, is_editable: bool) -> None:
        self._dialog, self._vm, self._is_editable = dialog, row["name"], is_editable
        self._list = ui.element().classes("hv-list")
        with ui.element().classes("hv-columns"):
            self._size = text_field("Size of a new disk", "64MiB")
            add = button("Add disk", lambda: dialog.attempt(self._add))
        self._size.enabled = add.enabled = is_editable
        hint("Disks are added and removed at once. A removed disk's file stays on the volume.")
        self._show(row["disks"])

    def _show(self, disks: list[Data]) -> None:
        with self._list.clear():
            for disk in disks:
                with ui.element().classes("hv-list-row"):
                    ui.label(disk["path"])
                    hint(f"{size_cell(disk['size_bytes']).text} on {disk['volume']}")
                    remove = button("Remove", lambda disk=disk: self._ask(disk), "hv-small")  # type: ignore[misc]
                    remove.enabled = self._is_editable
            if not disks:
                ui.label("It has no virtual hard disk.").classes("hv-list-row hv-muted")

    async def _add(self) -> None:
        where, body = path("vms", self._vm, "disks"), {"size": text_of(self._size)}
        self._show((await self._dialog.page.api.post(where, body))["disks"])

    def _ask(self, disk: Data) -> None:
        page = self._dialog.page

        async def remove() -> None:
            # Disks are addressed by position, which another user's change may have shifted.
            now = (await page.api.get(path("vms", self._vm)))["disks"]
            for one in now:
                if one["full_path"] == disk["full_path"]:
                    where = path("vms", self._vm, "disks", str(one["number"]))
                    now = (await page.api.delete(where))["disks"]
            self._show(now)

        confirm(page, "Remove Disk", f"Remove {disk['path']} from {self._vm}?", "Remove", remove)


async def settings(page: Page, vm: str) -> None:
    where = path("vms", vm)
    row, switches = await asyncio.gather(page.api.get(where), page.api.get("/switches"))
    is_stopped = row["wish"] == "off" and not page.read_only
    is_off = is_stopped and not row["saved"]
    before = {"memory": exact_size(row["memory_bytes"])}
    before |= {key: row[key] for key in ("compatible", "switch", "notes")}

    async def submit() -> None:
        wanted = {
            "compatible": compatible.value,
            "memory": text_of(memory),
            "switch": switch.value,
            "notes": notes.value or "",
        }
        if changes := {key: value for key, value in wanted.items() if value != before[key]}:
            await page.api.patch(where, changes)

    title, on_ok = f"Settings for {vm}", None if page.read_only else submit
    with Dialog(page, title, on_ok, style="hv-wide") as dialog:
        with ui.tabs().props("dense no-caps align=left") as tabs:
            labels = ("Memory", "Processor", "Hard Drives", "Network Adapter", "Notes")
            pages = [ui.tab(label) for label in labels]
        if not is_off and not page.read_only:
            remedy = "Delete its saved state" if is_stopped else "Turn it off"
            Notice(page).show(Note(MUTED, f"{remedy} to change the hardware of {vm}."))
        with ui.tab_panels(tabs, value=pages[0], animated=False).classes("hv-short"):
            with ui.tab_panel(pages[0]):
                presets = MEMORY_PRESETS if is_off else ()
                memory = text_field("Memory", before["memory"], presets=presets)
            with ui.tab_panel(pages[1]):
                ui.label("Processor Compatibility").classes("hv-label")
                compatible = check_field(COMPATIBILITY, row["compatible"])
                hint(
                    "The guest gets only the features that all processors of one manufacturer "
                    "have. This does not allow migration between manufacturers."
                )
            with ui.tab_panel(pages[2]):
                _DiskList(dialog, row, is_off)
            with ui.tab_panel(pages[3]):
                switch = _switch_field(switches, row["switch"])
            with ui.tab_panel(pages[4]):
                notes = ui.textarea("Notes", value=row["notes"]).props("outlined stack-label")
        memory.enabled = compatible.enabled = is_off
        switch.enabled = is_stopped


async def rename_vm(page: Page, vm: str) -> None:
    async def apply(name: str) -> None:
        name = (await page.api.post(path("vms", vm, "rename"), {"name": name}))["name"]
        if page.target == Target("vm", vm):
            await page.feed.wait_until(lambda now: now.vm(name) is not None)
            page.go(Target("vm", name))

    rename(page, f"Rename {vm}", vm, "Its folder on the volume keeps its name.", apply)


async def move_storage(page: Page, vm: str) -> None:
    home = (await page.api.get(path("vms", vm)))["home"]
    others = {name: row["path"] for name, row in page.state.volumes.items() if name != home}
    if not others:
        with Dialog(page, f"Move the Storage of {vm}"):
            ui.label("There is no shared volume to move to. Add storage to Cluster Shared Volumes.")
        return

    async def submit() -> None:
        await page.api.post(path("vms", vm, "move-storage"), {"to": volume.value})
        page.go(Target("vm", vm))

    with Dialog(page, f"Move the Storage of {vm}", submit, "Move"):
        ui.label(f"Its files are on {home or 'the local disk of its node'}.")
        volume = choice_field("Destination", others, next(iter(others)))


COMMANDS: dict[str, Command] = {
    "new-vm": create,
    "vm-settings": settings,
    "rename-vm": rename_vm,
    "move-storage": move_storage,
}
