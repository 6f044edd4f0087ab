"""The networks for live migration, and the properties of a network."""

from collections.abc import Sequence

from nicegui import ui

from cli.errors import UsageError
from cli.paths import path
from console.frame.dialog import Dialog
from console.frame.fields import (
    OrderedCheckList,
    check_field,
    hint,
    number_of,
    radio_field,
    text_field,
)
from console.frame.marks import sent_as
from console.frame.page import Page
from console.frame.registry import Command
from console.frame.widgets import Notice
from console.model.cells import WARN
from console.model.ordering import Ordering, csv_warning, migration_networks_body
from console.model.panes import Note
from console.model.state import Data

ROLES = {
    3: "Allow cluster communication and client connections",
    1: "Allow cluster communication only",
    0: "Do not allow cluster communication",
}


def _remark(network: Data) -> str:
    traits = (
        network["subnet"],
        network["state"],
        "CSV traffic" if network["csv"] else "",
        "default gateway" if network["gateway"] else "",
    )
    return ", ".join(filter(None, traits))


class MigrationNetworks:
    """The contents of the tab Network for live migration."""

    def __init__(self, page: Page, networks: list[Data], setting: Data) -> None:
        self._page, self._networks = page, networks
        self._initial = Ordering.of(setting["configured"], (row["name"] for row in networks))
        ui.label("Select one or more networks for live migration, the most preferred first.")
        remarks = {row["name"]: _remark(row) for row in networks}
        self._list = OrderedCheckList("Cluster networks", self._initial, remarks, self._warn)
        self._default = check_field("Use the default order instead")
        self._default.visible = bool(setting["order"] or setting["exclude"])
        hint("This setting is global: it applies to all virtual machines of the cluster.")
        self._warning = Notice(page)
        self._warn(self._initial.chosen)

    def _warn(self, chosen: Sequence[str]) -> None:
        text = csv_warning(chosen, self._networks)
        self._warning.show(Note(WARN, text))
        self._warning.visible = bool(text)

    async def save(self) -> None:
        """Store the order if it was changed. Otherwise an automatic order stays automatic."""
        ordering = self._list.ordering
        body = migration_networks_body(ordering)
        if self._default.value:
            body = {"order": [], "exclude": []}
        elif ordering.chosen == self._initial.chosen:
            return
        elif not ordering.chosen:
            raise UsageError("Cluster networks: select at least one network for live migration.")
        saved = await self._page.api.put("/migration-networks", body)
        for warning in saved["warnings"]:
            self._page.notify(warning, WARN)


async def migration_networks(page: Page) -> None:
    networks, setting = await page.api.get("/networks"), await page.api.get("/migration-networks")

    async def submit() -> None:
        await editor.save()

    with Dialog(
        page, "Network for live migration", None if page.read_only else submit, style="hv-wide"
    ):
        editor = MigrationNetworks(page, networks, setting)


async def properties(page: Page, name: str) -> None:
    where = path("networks", name)
    row = await page.api.get(where)

    async def submit() -> None:
        changes: Data = {} if role.value == row["role"] else {"role": role.value}
        if automatic.value and not row["auto_metric"]:
            changes["auto_metric"] = True
        elif not automatic.value and (row["auto_metric"] or number_of(metric) != row["metric"]):
            changes["metric"] = number_of(metric)
        if changes:
            await page.api.patch(where, changes)

    with Dialog(page, f"{name} Properties", None if page.read_only else submit):
        hint(_remark(row))
        role = radio_field("Cluster use", ROLES, row["role"], api="role")
        ui.label("Metric").classes("hv-label")
        automatic = check_field("Assign the metric automatically", row["auto_metric"])
        sent_as(automatic, "auto_metric")
        remark = "The network with the lowest metric carries CSV traffic"
        metric = text_field("Metric", str(row["metric"]), remark, api="metric")
        metric.bind_enabled_from(automatic, "value", lambda is_on: not is_on)


COMMANDS: dict[str, Command] = {
    "migration-networks": migration_networks,
    "network-properties": properties,
}
