"""The DVD drives of a VM, as a page of its Settings."""

from functools import partial

from nicegui import ui

from cli.paths import path
from console.frame.dialog import Dialog, button
from console.frame.fields import hint, required_text, text_field, text_of
from protocol.api.vms import Vm


class DvdList:
    """Every change takes effect at once. Discs can be changed while the VM runs."""

    def __init__(self, dialog: Dialog, row: Vm, is_off: bool) -> None:
        self._dialog, self._vm, self._is_off = dialog, row["name"], is_off
        self._api, self._is_editable = dialog.page.api, not dialog.page.read_only
        self._list = ui.element().classes("hv-list")
        self._iso = text_field(
            "Image file", "", r"Such as C:\ClusterStorage\Volume1\setup.iso", api="path"
        )
        add = button("Add DVD drive", lambda: dialog.act("Add DVD drive", self._add))
        self._iso.enabled, add.enabled = self._is_editable, is_off
        hint("Changes take effect at once. A VM runs only on nodes that can open its image files.")
        self._show(row)

    def _show(self, row: Vm) -> None:
        drives = [drive for drive in row["drives"] if drive["kind"] == "dvd"]
        with self._list.clear():
            for drive in drives:
                with ui.element().classes("hv-list-row"):
                    ui.label(drive["path"] or "Empty")
                    hint(drive["slot"])
                    where = path("vms", self._vm, "drives", drive["slot"])
                    label = "Eject" if drive["path"] else "Insert"
                    change = partial(self._change, where, is_insert=not drive["path"])
                    for text, action, is_enabled in (
                        (label, change, self._is_editable),
                        ("Remove", partial(self._remove, where), self._is_off),
                    ):
                        attempt = partial(self._dialog.act, text, action)
                        button(text, attempt, "hv-small").enabled = is_enabled
            if not drives:
                ui.label("It has no DVD drive.").classes("hv-list-row hv-muted")

    async def _add(self) -> None:
        where = path("vms", self._vm, "dvd-drives")
        self._show(await self._api.post(where, {"path": text_of(self._iso)}))

    async def _change(self, where: str, *, is_insert: bool) -> None:
        self._show(
            await self._api.patch(where, {"path": required_text(self._iso) if is_insert else ""})
        )

    async def _remove(self, where: str) -> None:
        self._show(await self._api.delete(where))
