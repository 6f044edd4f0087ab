"""The Validate a Configuration wizard, and validation reports."""

import asyncio
from collections.abc import Callable, Sequence
from urllib.parse import urlencode

from nicegui import background_tasks, ui

from cli.errors import CliError, Unreachable
from cli.paths import path
from console.dialogs.general import show_facts
from console.dialogs.servers import ServerList
from console.frame.dialog import Dialog, Wizard, button, error_note
from console.frame.fields import CheckList, hint, radio_field
from console.frame.page import Page
from console.frame.registry import Command
from console.frame.widgets import Grid, Notice
from console.model import validations
from console.model.cells import BUSY
from console.model.panes import Note
from console.model.state import Data
from protocol.error_codes import ErrorCode

POLL_INTERVAL_S = 0.25


def report_button(page: Page, validation: int) -> None:
    """Add a link that opens the report in a new tab."""
    query = urlencode({"validation": validation, "cluster": page.feed.cluster})
    link = button("View Report", lambda: None)
    link.props.update(href=f"/report?{query}", target="_blank")


def show_result(page: Page, row: Data) -> None:
    Notice(page).show(validations.verdict(row))
    with ui.element().classes("hv-row"):
        report_button(page, row["validation"])
        hint(row["report"])
    Grid(page).show(validations.findings(row))


class ValidationRun:
    """Starts a validation and shows its progress. Closing the dialog cancels it."""

    def __init__(self, dialog: Dialog) -> None:
        self._dialog, self._page = dialog, dialog.page
        self._number = 0
        self._progress, self._results = Notice(self._page), Grid(self._page)
        self._reset()

    async def start(self, body: Data) -> None:
        self._number = (await self._page.api.post("/validations", body))["validation"]
        self._reset()

    def _reset(self) -> None:
        self._progress.show(Note(BUSY, "Starting", title="Validating"), 0.0)
        self._results.show(validations.results({"tests": []}))
        self._progress.visible = self._results.visible = True

    def hide(self) -> None:
        self._progress.visible = self._results.visible = False

    def follow(self, on_end: Callable[[Data], None]) -> None:
        self._dialog.ok.disable()
        background_tasks.create(self._follow(on_end), name="follow a validation")

    async def _follow(self, on_end: Callable[[Data], None]) -> None:
        where = path("validations", str(self._number))
        while self._dialog.is_open:
            try:
                row = await self._page.api.get(where)
            except CliError as exc:
                if self._dialog.is_open:
                    self._progress.show(error_note(exc))
                if not isinstance(exc, Unreachable):
                    return
            else:
                if not self._dialog.is_open:
                    break
                if row["state"] != "Running":
                    self._dialog.ok.enable()
                    on_end(row)
                    return
                self._progress.show(*validations.progress(row))
                self._results.show(validations.results(row))
            await asyncio.sleep(POLL_INTERVAL_S)
        if not self._page.client.is_deleted:
            await self._cancel(where)

    async def _cancel(self, where: str) -> None:
        try:
            await self._page.api.post(f"{where}/cancel")
        except CliError as exc:
            if exc.code != ErrorCode.NOT_RUNNING:
                self._page.notify(f"The validation was not cancelled: {exc}", "bad")


async def validate(page: Page, this_cluster: bool) -> None:
    servers, tests = await asyncio.gather(
        page.api.get("/installations"), page.api.get("/validation-tests")
    )
    members: Sequence[str] = list(page.state.nodes)
    wizard = Wizard(page, "Validate a Configuration Wizard")

    def chosen_nodes() -> Sequence[str]:
        return members if this_cluster else picker.require()

    def chosen_tests() -> list[str]:
        return selection.require("category of tests") if options.value == "some" else []

    async def check_nodes() -> None:
        chosen_nodes()

    async def check_tests() -> None:
        chosen_tests()

    def confirm() -> None:
        names = ", ".join(chosen_tests()) or "All that apply"
        facts = (("Servers to Test", ", ".join(chosen_nodes())), ("Tests", names))
        show_facts(page, confirmation, "You are ready to start validation", facts)

    async def start() -> None:
        await run.start({"nodes": list(chosen_nodes()), "include": chosen_tests()})

    def finish(row: Data) -> None:
        with summary:
            show_result(page, row)
        wizard.show_next()

    with wizard.step("Before You Begin"):
        ui.label(
            "This wizard tests whether servers, their networks and their disks are suitable for a "
            "failover cluster. Run it before you create a cluster, and after you change one."
        )
        hint("Disks that are in use are skipped. The contents of the other disks are preserved.")
    with wizard.step(
        "Select Servers or a Cluster", on_next=check_nodes, applies=lambda: not this_cluster
    ):
        ui.label("If you select a node of a cluster, all nodes of that cluster are tested.")
        picker = ServerList(wizard, servers, page.state.status.get("available") or members)
    with wizard.step("Testing Options"):
        choices = {"all": "Run all tests (recommended)", "some": "Run only tests I select"}
        options = radio_field("Tests to run", choices, "all")
    with wizard.step(
        "Test Selection", on_next=check_tests, applies=lambda: options.value == "some"
    ):
        categories = validations.categories(tests)
        selection = CheckList("Categories of tests", categories, categories)
    with wizard.step("Confirmation", on_enter=confirm, on_next=start):
        confirmation = ui.element()
    with wizard.step("Validating", on_enter=lambda: run.follow(finish), is_final=True):
        run = ValidationRun(wizard)
    summary = wizard.step("Summary", is_final=True)
    wizard.start()


async def latest_report(page: Page) -> None:
    ended = [row for row in await page.api.get("/validations") if row["state"] != "Running"]
    row = await page.api.get(path("validations", str(ended[0]["validation"]))) if ended else None
    with Dialog(page, "Validation Report", style="hv-wide"):
        if row is None:
            ui.label("There is no report yet. Validate This Cluster creates one.")
        else:
            show_result(page, row)


COMMANDS: dict[str, Command] = {"validate": validate, "validation-report": latest_report}
