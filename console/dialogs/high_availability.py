"""The High Availability wizard, behind Configure a Service or Application."""

from functools import partial

from nicegui import ui

from cli.errors import UsageError
from cli.paths import path
from console.dialogs.general import show_facts
from console.frame.dialog import Wizard
from console.frame.fields import CheckList, hint, radio_field
from console.frame.page import Page
from console.frame.registry import Command
from console.frame.widgets import Grid, Notice
from console.model.cells import GOOD, WARN, state_cell, vm_state, words
from console.model.panes import Note, Row, Table
from console.model.state import Data
from console.server.changes import Change, in_turn

LISTED_MAX = 200


def show_report(page: Page, report: Data) -> None:
    """Show the result of making one VM highly available."""
    is_clean = report["result"] == "Success"
    text = f"High availability was successfully configured for {report['vm']}"
    note = Note(GOOD, f"{text}.") if is_clean else Note(WARN, f"{text}, with warnings.")
    Notice(page).show(note)

    def row(check: Data) -> Row:
        return Row(check["name"], (check["name"], state_cell(check["result"]), check["message"]))

    Grid(page).show(Table("Report", ("Check", "Result", "Details"), report["checks"], row))


async def configure(page: Page, vm: str = "") -> None:
    candidates = page.state.unclustered
    if not vm and page.target.kind == "vm":
        vm = page.target.name
    names = sorted(candidates, key=lambda name: name != vm)[:LISTED_MAX]
    wizard, done = Wizard(page, "High Availability Wizard"), set[str]()

    async def check() -> None:
        picker.require("virtual machine")

    def show_confirmation() -> None:
        facts = (("Virtual Machines", ", ".join(picker.ticked)),)
        show_facts(page, confirmation, "You are ready to configure high availability", facts)

    async def make_available(name: str) -> None:
        row = await page.api.vm(name)
        is_on_local_disk = row["home"] and not row["shared_storage"]
        lacks_volume = page.state.volumes and not (row["home"] or row["disks"])
        if is_on_local_disk or lacks_volume:
            raise UsageError(
                f"Virtual machines: {name} is local to {row['node']}. Move its "
                "storage to a shared volume first."
            )
        report = await page.api.post(path("vms", name, "make-ha"))
        done.add(name)
        with summary:
            show_report(page, report)

    async def apply() -> None:
        changes = [
            Change(f"make {name} highly available", partial(make_available, name))
            for name in picker.ticked
            if name not in done
        ]
        await in_turn(page.api, changes)

    with wizard.step("Before You Begin"):
        ui.label(
            "This wizard makes a virtual machine highly available. The cluster can then migrate "
            "it, and restarts it on another node if its own node fails."
        )
        hint("Its files must be on shared storage. It may be running.")
    with wizard.step(page.state.label("Select Service or Application")):
        radio_field("Type", {"vm": "Virtual Machine"}, "vm")
        hint(f"This cluster runs no other type of {page.state.label('service or application')}.")
    with wizard.step("Select Virtual Machine", on_next=check):
        remarks = {
            name: f"{words(vm_state(page.state, name))} on {candidates[name]['owner']}"
            for name in names
        }
        empty = "There is no virtual machine that is not yet highly available."
        picker = CheckList("Virtual machines", remarks, (vm,), empty, api="vms")
        if len(names) < len(candidates):
            hint(f"These are the first {LISTED_MAX}. For another, use its own menu.")
    with wizard.step("Confirmation", on_enter=show_confirmation, on_next=apply):
        confirmation = ui.element()
    summary = wizard.step("Summary", is_final=True)
    wizard.start()


COMMANDS: dict[str, Command] = {"make-ha": configure}
