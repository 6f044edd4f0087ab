"""The Properties of a clustered VM: preferred owners, failover, and networks for live migration."""

import asyncio

from nicegui import ui

from cli.paths import path
from console.dialogs.networks import MigrationNetworks
from console.frame.dialog import Dialog
from console.frame.fields import (
    OrderedCheckList,
    hint,
    number_of,
    radio_field,
    text_field,
    text_of,
)
from console.frame.page import Page
from console.frame.registry import Command
from console.model.ordering import Ordering
from console.server.changes import Change, in_turn

NOT_SET = 0xFFFFFFFF
TABS = ("General", "Failover", "Network for live migration")


async def properties(page: Page, vm: str) -> None:
    where = path("groups", vm)
    group, networks, setting = await asyncio.gather(
        page.api.group(vm), page.api.get("/networks"), page.api.get("/migration-networks")
    )
    before = group["settings"] | {"PreferredOwners": group["preferred_owners"]}

    async def save() -> None:
        wanted = {
            "PreferredOwners": owners.ordering.chosen,
            "Description": text_of(description),
            "FailoverThreshold": number_of(threshold) if text_of(threshold) else NOT_SET,
            "FailoverPeriod": number_of(period),
            "AutoFailbackType": failback.value,
        }
        if changes := {name: value for name, value in wanted.items() if value != before[name]}:
            await page.api.patch(where, {"settings": changes})
            before.update(changes)  # the dialog stays open if the networks are refused

    async def submit() -> None:
        changes = (
            Change(f"save the properties of {vm}", save),
            Change("save the networks for live migration", migration.save),
        )
        await in_turn(page.api, changes)

    title = f"{vm} Properties"
    with Dialog(page, title, None if page.read_only else submit, style="hv-wide"):
        with ui.tabs().props("dense no-caps align=left") as tabs:
            general, failover, network = (ui.tab(label) for label in TABS)
        with ui.tab_panels(tabs, value=general, animated=False):
            with ui.tab_panel(general):
                description = text_field(
                    "Description", str(before["Description"]), api="Description"
                )
                ui.label("Preferred owners").classes("hv-label")
                ordering = Ordering.of(group["preferred_owners"], page.state.nodes)
                states = {name: row["state"] for name, row in page.state.nodes.items()}
                owners = OrderedCheckList("Preferred owners", ordering, states)
                hint("The cluster tries the selected nodes first, from the top.")
            with ui.tab_panel(failover):
                limit = before["FailoverThreshold"]
                threshold = text_field(
                    "Maximum failures in the specified period",
                    "" if limit == NOT_SET else str(limit),
                    "Leave it empty for one less than the number of nodes",
                    api="FailoverThreshold",
                )
                period = text_field(
                    "Period (hours)", str(before["FailoverPeriod"]), api="FailoverPeriod"
                )
                choices = {0: "Prevent failback", 1: "Allow failback to the preferred owner"}
                failback = radio_field("Failback", choices, before["AutoFailbackType"])
            with ui.tab_panel(network):
                migration = MigrationNetworks(page, networks, setting)


COMMANDS: dict[str, Command] = {"vm-properties": properties}
