"""Creating a VM, its Settings, renaming it, and moving its files."""

import asyncio
import itertools
from collections.abc import Mapping
from functools import partial
from typing import Any

from nicegui import ui

from cli.errors import UsageError
from cli.paths import path
from console.dialogs import migrate
from console.dialogs.drives import DvdList
from console.dialogs.general import rename
from console.frame.dialog import Dialog, button, confirm
from console.frame.fields import (
    check_field,
    choice_field,
    hint,
    number_of,
    required_text,
    size_of,
    text_field,
    text_of,
)
from console.frame.marks import sent_as
from console.frame.page import Page
from console.frame.registry import Command
from console.frame.widgets import Notice
from console.model.cells import MUTED, size_cell
from console.model.panes import Note
from console.model.settings import settings_pages
from console.model.state import ClusterState, Data
from console.model.targets import Target
from protocol.api.vms import Vm, VmDisk
from protocol.naming import name_key
from protocol.units import exact_size
from protocol.vm_files import on_drive_c
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.setting import Kind, VmSetting, When
from protocol.windows.personalities import Personality

MEMORY_PRESETS = ("16MiB", "64MiB", "256MiB", "512MiB", "1GiB", "8GiB")
LIGHT, WEB_SERVER = "hotspot:rate=1MB/s", "service"
WORKLOADS = {
    "idle": "Idle: changes nothing in its memory",
    LIGHT: "Light: changes a little of its memory (1 MB/s)",
    "uniform:rate=5MB/s": "Busy: keeps changing all of its memory (5 MB/s)",
    WEB_SERVER: "Web server: answers clients on the network",
}
GUESTS = {"synthetic": "None: a synthetic workload", "linux": "Linux (needs QEMU on the nodes)"}
LINUX_FILES = {"kernel": "Kernel", "initrd": "Initramfs", "disk_image": "Disk image"}
COMPATIBILITY = "Migrate to a physical computer with a different processor version"
LOCAL = ANY_NODE = NO_SWITCH = ""
LINE_CHARS_MAX = 256
"""A text that may be longer gets a field of several lines."""
DISK_KINDS = {"dynamic": "Dynamically expanding", "fixed": "Fixed size"}


def _unused_name(state: ClusterState) -> str:
    taken = {name_key(name) for name in (*state.groups, *state.unclustered)}
    return next(name for n in itertools.count(1) if name_key(name := f"vm{n}") not in taken)


def _switch_field(switches: list[Data], current: str = NO_SWITCH) -> ui.select:
    names = [*(row["name"] for row in switches), *filter(None, [current])]
    options = {NO_SWITCH: "Not connected"} | {name: name for name in names}
    return choice_field("Virtual network", options, current, api="switch")


class _GuestFields:
    """The fields that depend on the kind of guest: a workload, or what Linux boots."""

    def __init__(self, kind: ui.select, switch: ui.select) -> None:
        self._kind, self._switch = kind, switch
        with ui.element().classes("hv-columns") as synthetic:
            self._workload = choice_field("What the guest does", WORKLOADS, LIGHT)
            self._workload.style("flex: 2").on_value_change(self._connect)
            self._in_use = text_field(
                "In use", "32MiB", "RAM that it uses; empty for all", api="memory_in_use"
            )
        synthetic.bind_visibility_from(kind, "value", value="synthetic")
        with ui.element().classes("hv-columns").bind_visibility_from(kind, "value", value="linux"):
            self._files = {key: text_field(label, api=key) for key, label in LINUX_FILES.items()}
        self._from_disk = check_field("Boot from the disk image")
        note = hint("Leave empty for the built-in Linux, or give absolute paths on the nodes.")
        for element in (self._from_disk, note):
            element.bind_visibility_from(kind, "value", value="linux")

    def _connect(self) -> None:
        """Connect a web server to the first virtual network, because it needs one."""
        if self._workload.value == WEB_SERVER and not self._switch.value:
            self._switch.value = next(filter(None, self._switch.options), NO_SWITCH)

    @property
    def body(self) -> Data:
        """The request's fields. Raises UsageError."""
        if self._kind.value != "linux":
            if self._workload.value == WEB_SERVER and not self._switch.value:
                raise UsageError(
                    "Virtual network: a web server needs one. Choose one, or create one in the "
                    "Virtual Switch Manager of each node."
                )
            return {
                "workload": self._workload.value,
                "memory_in_use": size_of(self._in_use, is_optional=True) or 0,
            }
        files = {key: text_of(field) for key, field in self._files.items() if text_of(field)}
        return {"guest": "linux", "boot": "disk" if self._from_disk.value else "kernel", **files}


async def create(page: Page, on_node: str) -> None:
    state, switches = page.state, await page.api.get("/switches")
    locations = {name: on_drive_c(row["path"]) for name, row in state.volumes.items()}
    locations[LOCAL] = "The node's local disk" if locations else "Default (no shared volume)"

    async def submit() -> None:
        body = {
            "name": required_text(name),
            "memory": size_of(memory),
            "node": node.value or None,
            "volume": location.value or None,
            # Without shared volumes, the lab's VMs without disks can migrate.
            "local": location.value == LOCAL and bool(state.volumes or text_of(disk)),
            "disks": [size_of(disk)] if text_of(disk) else [],
            "disk_kind": disk_kind.value,
            "parents": [text_of(parent)] if text_of(parent) else [],
            "switch": switch.value or None,
            **guest.body,
            "generation": int(generation.value),
            "ha": available.value,
            "start": start.value,
        }
        if body["local"] and body["ha"]:
            raise UsageError(
                "Location: a VM on a node's local disk cannot be highly available. Choose a "
                "shared volume, or do not make it highly available now."
            )
        created = await page.api.post("/vms", body)
        await page.feed.wait_until(lambda now: now.vm(created["name"]) is not None)
        page.go(Target("vm", created["name"]))

    with Dialog(page, "New Virtual Machine", submit, "Create", style="hv-wide"):
        with ui.element().classes("hv-columns"):
            name = text_field("Name", _unused_name(state), api="name").props("autofocus")
            up = {
                node_name: node_name
                for node_name, row in state.nodes.items()
                if row["state"] == "Up"
            }
            chosen = on_node if on_node in up else ANY_NODE
            node = choice_field("Node", {ANY_NODE: "Best possible node"} | up, chosen, api="node")
        with ui.element().classes("hv-columns"):
            with ui.element().classes("hv-stack").style("flex: 2"):
                memory = text_field(
                    "Memory", "256MiB", presets=MEMORY_PRESETS, api="memory memory_bytes"
                )
            generation = choice_field(
                "Generation", {"1": "1", "2": "2 (UEFI)"}, "1", api="generation"
            )
            generation.visible = state.supports("generation_2")
        with ui.element().classes("hv-columns"):
            location = choice_field("Location", locations, next(iter(locations)), api="volume")
            disk = text_field(
                "Virtual hard disk", "", "A size such as 64MiB, or empty for none", api="disks"
            )
        with ui.element().classes("hv-columns"):
            disk_kind = choice_field("Disk type", DISK_KINDS, "dynamic")
            parent = text_field(
                "Differencing disk of", "", "A parent such as Volume1/base.vhd", api="parents"
            )
        with ui.element().classes("hv-columns"):
            switch = _switch_field(switches)
            kind = choice_field("Operating system", GUESTS, "synthetic")
        guest = _GuestFields(kind, switch)
        available = check_field("Make it highly available now")
        start = check_field("Start it after it is created")


class _DiskList:
    """A VM's virtual disks. Adding and removing one takes effect at once."""

    def __init__(self, dialog: Dialog, row: Vm, is_editable: bool) -> None:
        self._dialog, self._vm, self._is_editable = dialog, row["name"], is_editable
        self._list = ui.element().classes("hv-list")
        with ui.element().classes("hv-columns"):
            self._size = text_field("Size of a new disk", "64MiB", api="size")
            self._kind = choice_field("Type", DISK_KINDS, "dynamic")
            add = button("Add disk", lambda: dialog.act("Add disk", self._add))
        self._size.on("keydown.enter.stop", lambda: dialog.act("Add disk", self._add))
        self._size.enabled = self._kind.enabled = add.enabled = is_editable
        hint("Disks are added and removed at once. A removed disk's file stays on the volume.")
        self._show(row)

    def _show(self, row: Vm) -> None:
        disks, slots = row["disks"], {drive["disk"]: drive["slot"] for drive in row["drives"]}
        with self._list.clear():
            for disk in disks:
                with ui.element().classes("hv-list-row"):
                    ui.label(disk["path"])
                    size, slot = size_cell(disk["size_bytes"]).text, slots[disk["number"]]
                    hint(f"{size} on {disk['volume']}, {disk['kind']}, {slot}")
                    label, edit = (
                        ("Merge", self._merge) if disk["parent"] else ("Resize", self._resize)
                    )
                    button(label, partial(edit, disk), "hv-small").enabled = self._is_editable
                    remove = button("Remove", lambda disk=disk: self._ask(disk), "hv-small")  # type: ignore[misc]
                    remove.enabled = self._is_editable
            if not disks:
                ui.label("It has no virtual hard disk.").classes("hv-list-row hv-muted")

    async def _add(self) -> None:
        body = {"size": size_of(self._size), "kind": self._kind.value}
        self._show(await self._dialog.page.api.post(path("vms", self._vm, "disks"), body))

    async def _change(self, action: str, disk: VmDisk, **body: str) -> None:
        api = self._dialog.page.api
        await api.post(path("vhds", action), {"path": f"{disk['volume']}/{disk['path']}", **body})
        self._show(await api.vm(self._vm))

    def _resize(self, disk: VmDisk) -> None:
        async def submit() -> None:
            await self._change("resize", disk, size=size_of(size))

        with Dialog(self._dialog.page, "Resize Disk", submit, "Resize"):
            size = text_field("New size", "", "A size such as 200GiB", api="size")
            size.props("autofocus")

    def _merge(self, disk: VmDisk) -> None:
        text = (
            f"Merge {disk['path']} into {disk['parent']}? {self._vm} gets that disk in its place."
        )
        confirm(
            self._dialog.page, "Merge Disk", text, "Merge", partial(self._change, "merge", disk)
        )

    def _ask(self, disk: VmDisk) -> None:
        page = self._dialog.page

        async def remove() -> None:
            # Disks are addressed by slot, which another user may have changed.
            now = await page.api.vm(self._vm)
            for drive in now["drives"]:
                if drive["path"] == disk["full_path"]:
                    now = await page.api.delete(path("vms", self._vm, "drives", drive["slot"]))
            self._show(now)

        confirm(page, "Remove Disk", f"Remove {disk['path']} from {self._vm}?", "Remove", remove)


class SettingField:
    """The field for one setting, which is read-only if the VM's state does not allow a change."""

    def __init__(
        self, setting: VmSetting, row: Mapping[str, Any], switches: list[Data], now: When
    ) -> None:
        self.setting, self._stored = setting, row[setting.key]
        is_editable = setting.changes >= now
        help_text = setting.help
        self._field: ui.input | ui.textarea | ui.select | ui.checkbox
        if setting.name == "switch":
            self._field = _switch_field(switches, self._stored)
            help_text = "The virtual switch that the adapter is connected to."
        elif setting.name == "compatible":
            ui.label("Processor Compatibility").classes("hv-label")
            self._field = check_field(COMPATIBILITY, self._stored)
            help_text = (
                "The guest gets only the features that all processors of one manufacturer "
                "have. This does not allow migration between manufacturers."
            )
        elif setting.kind is Kind.FLAG:
            self._field = check_field(setting.label, self._stored)
        elif setting.kind is Kind.CHOICE:
            options = {choice: choice for choice in setting.choices}
            self._field = choice_field(setting.label, options, self._stored)
        elif setting.kind is Kind.MEMORY:
            self._stored = exact_size(self._stored)
            presets = MEMORY_PRESETS if is_editable and setting.name == "memory" else ()
            self._field = text_field(setting.label, self._stored, presets=presets)
        elif setting.kind is Kind.TEXT and setting.maximum > LINE_CHARS_MAX:
            self._field = ui.textarea(setting.label, value=self._stored)
            self._field.props("outlined stack-label")
        else:
            self._field = text_field(setting.label, str(self._stored))
        self._field.enabled = is_editable
        sent_as(self._field, f"{setting.name} {setting.key}")
        with ui.element().classes("hv-setting-help"):
            hint(help_text)
            if setting.caveat:
                ui.label(setting.caveat).classes("hv-only-stored")

    def change(self) -> Data:
        """Return the request field, or nothing if the value is kept. Raises UsageError."""
        field, kind = self._field, self.setting.kind
        value: object = (field.value or "") if kind is Kind.TEXT else field.value
        if isinstance(field, ui.input) and kind is Kind.MEMORY:
            value = size_of(field)
        elif isinstance(field, ui.input) and kind is not Kind.TEXT:
            value = number_of(field) if kind is Kind.NUMBER else text_of(field)
        return {} if value == self._stored else {self.setting.name: value}


async def settings(page: Page, vm: str) -> None:
    where = path("vms", vm)
    row, switches = await asyncio.gather(page.api.vm(vm), page.api.get("/switches"))
    is_stopped = row["wish"] == "off" and not page.read_only
    is_off = is_stopped and not row["saved"]
    now = When.OFF if is_off else When.OFF_OR_SAVED if is_stopped else When.ALWAYS
    fields: list[SettingField] = []

    async def submit() -> None:
        if changes := {key: value for field in fields for key, value in field.change().items()}:
            await page.api.patch(where, changes)

    title, on_ok = f"Settings for {vm}", None if page.read_only else submit
    sections = settings_pages(row, Personality(page.state.identity.get("personality", "2008r2")))
    with Dialog(page, title, on_ok, style="hv-paged") as dialog:
        tabs = dialog.add_page_list(sections)
        if not is_off and not page.read_only:
            remedy = "Delete its saved state" if is_stopped else "Turn it off"
            Notice(page).show(Note(MUTED, f"{remedy} to change the hardware of {vm}."))
        with ui.tab_panels(tabs, value="Memory", animated=False):
            for label, on_page in (sections["Hardware"] | sections["Management"]).items():
                with ui.tab_panel(label):
                    if label == "Hard Drives":
                        _DiskList(dialog, row, is_off)
                    elif label == "DVD Drives":
                        DvdList(dialog, row, is_off)
                    fields.extend(SettingField(setting, row, switches, now) for setting in on_page)


async def host_settings(page: Page, node: str) -> None:
    row = await page.api.node(node)

    async def submit() -> None:
        changes = {key: value for field in fields for key, value in field.change().items()}
        if changes:
            await page.api.patch(path("nodes", node, "settings"), changes)

    with Dialog(page, f"Hyper-V Settings for {node}", None if page.read_only else submit):
        fields = [SettingField(setting, row, [], When.ALWAYS) for setting in HOST_SETTINGS.values()]


async def rename_vm(page: Page, vm: str) -> None:
    async def apply(name: str) -> None:
        name = (await page.api.post(path("vms", vm, "rename"), {"name": name}))["name"]
        if page.target == Target("vm", vm):
            await page.feed.wait_until(lambda now: now.vm(name) is not None)
            page.go(Target("vm", name))

    rename(page, f"Rename {vm}", vm, "Its folder on the volume keeps its name.", apply)


class _DestinationFields:
    """A shared volume other than `home`, or a folder on a node's drive C:."""

    def __init__(self, state: ClusterState, home: str, api: str) -> None:
        places = {
            name: on_drive_c(row["path"]) for name, row in state.volumes.items() if name != home
        }
        places[LOCAL] = "A folder on the node's local disk"
        self._place = choice_field("Destination", places, next(iter(places)), api=api)
        self._folder = text_field(
            "Folder", r"C:\VMs", "The VM is not highly available there", api=api
        )
        self._folder.bind_visibility_from(self._place, "value", value=LOCAL)

    @property
    def value(self) -> str:
        return self._place.value or required_text(self._folder)


def _show_home(row: Vm) -> None:
    place = row["home"] if row["shared_storage"] else f"the local disk of {row['node']}"
    ui.label(f"Its files are on {place}.")


async def move_storage(page: Page, vm: str) -> None:
    row = await page.api.vm(vm)

    async def submit() -> None:
        await page.api.post(path("vms", vm, "move-storage"), {"to": destination.value})
        page.go(Target("vm", vm))

    with Dialog(page, f"Move the Storage of {vm}", submit, "Move"):
        _show_home(row)
        destination = _DestinationFields(page.state, row["home"], api="to")


async def move_with_storage(page: Page, vm: str) -> None:
    row = await page.api.vm(vm)
    up = [name for name, node_row in page.state.nodes.items() if node_row["state"] == "Up"]
    others = {name: name for name in up if name != row["node"]}

    async def submit() -> None:
        if node.value is None:
            raise UsageError("Destination node: no other node is up.")
        await migrate.start(page, vm, {"to": node.value, "storage": destination.value})
        page.go(Target("vm", vm))

    with Dialog(page, f"Move {vm} with Its Storage", submit, "Move"):
        _show_home(row)
        node = choice_field("Destination node", others, next(iter(others), None), api="to")
        destination = _DestinationFields(page.state, row["home"], api="storage")
        hint(f"{vm} keeps running while its disks are copied, and is then live migrated.")


COMMANDS: dict[str, Command] = {
    "new-vm": create,
    "vm-settings": settings,
    "host-settings": host_settings,
    "rename-vm": rename_vm,
    "move-storage": move_storage,
    "move-with-storage": move_with_storage,
}
