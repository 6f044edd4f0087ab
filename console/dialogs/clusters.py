"""Creating, choosing, extending, configuring and destroying a cluster."""

import asyncio
from functools import partial

from nicegui import ui

from cli.errors import CliError, RequestRefused, UsageError
from cli.paths import path
from cli.render.cluster import format_range
from console.dialogs.general import show_facts
from console.dialogs.servers import ServerList
from console.dialogs.validation import ValidationRun, show_result
from console.frame.dialog import Dialog, Wizard, confirm
from console.frame.fields import (
    check_field,
    hint,
    number_of,
    radio_field,
    required_text,
    text_field,
    text_of,
)
from console.frame.page import Page
from console.frame.registry import Command
from console.frame.widgets import Notice
from console.model import disks, targets, validations
from console.model.cells import GOOD, WARN, sentence, words
from console.model.panes import Note
from console.model.scripts.lines import SHELLS, Line, ps, sh_remark
from console.model.state import CLUSTER, PROPERTIES, Data
from console.server import preview
from console.server.changes import Change, in_turn
from protocol.error_codes import ErrorCode
from protocol.naming import HOST_NAME_HINT, is_host_name, same_name
from protocol.units import plural

OVERRIDE = "Continue although the validation failed"
TAKE_WITNESS = "Use the smallest blank disk as the witness, if the cluster needs one"
ADD_WITNESS = (
    "A witness lets the cluster survive one more failure: set one under More Actions, Configure "
    "Cluster Quorum Settings."
)
NO_WITNESS = (
    "This sets no witness, unlike the wizard. For that, see the commands of Configure Cluster "
    "Quorum Settings once the cluster exists."
)
DISK_MODE = "NodeAndDiskMajority"
DISK_POLLS, POLL_INTERVAL_S = 30, 0.1


async def _show_cluster(page: Page, name: str) -> None:
    first = (await page.lab_api.get("/clusters"))[0]["name"]
    await page.manage("" if same_name(first, name) else name)


async def manage(page: Page) -> None:
    clusters = await page.lab_api.get("/clusters")
    if not clusters:
        with Dialog(page, "Select a Cluster to Manage"):
            ui.label("There is no cluster yet. Create a Cluster forms one from your servers.")
        return
    options = {
        row["name"]: f"{row['name']} ({plural(len(row['nodes']), 'node')})" for row in clusters
    }
    current = page.state.cluster if page.state.cluster in options else clusters[0]["name"]

    async def submit() -> None:
        how = "It changes nothing. hvlab --cluster NAME selects the cluster of one command."
        preview.intercept(ps("Get-Cluster", Name=choice.value), sh_remark(how))
        await _show_cluster(page, choice.value)

    with Dialog(page, "Select a Cluster to Manage", submit):
        choice = radio_field("Cluster name", options, current)


async def _free_servers(page: Page) -> list[Data]:
    free = (await page.api.get("/status"))["available"]
    return [row for row in await page.api.get("/installations") if row["node"] in free]


async def create(page: Page) -> None:
    servers, existing = await _free_servers(page), await page.lab_api.get("/clusters")
    history = await page.api.get("/validations")
    wizard = Wizard(page, "Create Cluster Wizard")
    is_validated = False

    async def check_servers() -> None:
        nonlocal is_validated
        is_validated = validations.covers(history, picker.require_installed())

    def validates() -> bool:
        return not is_validated and answer.value == "yes"

    async def start_validation() -> None:
        if validates():
            validating.clear()
            await run.start({"nodes": picker.require()})

    def end_validation(row: Data) -> None:
        history.insert(0, row)
        run.hide()
        with validating.clear():
            show_result(page, row)

    async def check_name() -> None:
        if not is_host_name(required_text(name)):
            raise UsageError(f"{name.label}: {HOST_NAME_HINT}.")

    def show_confirmation() -> None:
        facts = (("Cluster", text_of(name)), ("Nodes", ", ".join(picker.require())))
        show_facts(page, confirmation, "You are ready to create a cluster", facts)

    async def form() -> None:
        body = {"name": text_of(name), "nodes": picker.require(), "force": force.value}
        if takes_witness.value:
            preview.remark(*(Line(shell, NO_WITNESS, is_remark=True) for shell in SHELLS))
        try:
            status = await page.lab_api.post("/clusters", body)
        except RequestRefused as exc:
            force.visible |= exc.code == ErrorCode.VALIDATION_FAILED
            raise
        await _show_cluster(page, status["cluster"])
        nodes = len(status["nodes"])
        witness, problem = await _add_witness(page, nodes) if takes_witness.value else ("", None)
        with summary:
            _show_created(page, status, witness, problem)

    with wizard.step("Before You Begin"):
        ui.label(
            "This wizard joins servers into a failover cluster. If one of them fails, the others "
            "take over its virtual machines."
        )
        hint("Each server needs the Failover Clustering feature, and should pass validation.")
    with wizard.step("Select Servers", on_next=check_servers):
        picker = ServerList(wizard, servers, [row["node"] for row in servers])
    with wizard.step(
        "Validation Warning", on_next=start_validation, applies=lambda: not is_validated
    ):
        ui.label("These servers have not passed a validation together.")
        choices = {"yes": "Yes, run all validation tests first", "no": "No, create the cluster"}
        answer = radio_field("Validate them now?", choices, "yes")
    with wizard.step(
        "Validating", on_enter=lambda: run.follow(end_validation), applies=validates, is_final=True
    ):
        run = ValidationRun(wizard)
        validating = ui.element().classes("hv-stack")
    with wizard.step("Access Point for Administering the Cluster", on_next=check_name):
        name = text_field("Cluster Name", f"Cluster{len(existing) + 1}", api="name")
    with wizard.step("Confirmation", on_enter=show_confirmation, on_next=form):
        confirmation = ui.element()
        takes_witness = check_field(TAKE_WITNESS, True)
        force = check_field(OVERRIDE)
        force.visible = False
    summary = wizard.step("Summary", is_final=True)
    wizard.start()


async def _add_witness(page: Page, nodes: int) -> tuple[str, Note | None]:
    """Give the new cluster a disk witness if that helps. Return the disk, and what went wrong."""
    try:
        features = (await page.api.get(CLUSTER))["features"]
        if not disks.wants_witness(nodes, "dynamic_witness" in features):
            return "", None
        # Only a cluster lists disks, once each of its nodes has reported them.
        for _ in range(DISK_POLLS):
            rows = await page.api.get("/disks")
            if rows and all(row["content"] != "unknown" for row in rows):
                break
            await asyncio.sleep(POLL_INTERVAL_S)
        if (disk := disks.default_witness(rows)) is None:
            return "", Note(WARN, f"The nodes report no blank shared disk. {ADD_WITNESS}")
        witness = {"kind": "Disk", "path": disk["id"]}
        await page.api.put("/quorum", {"mode": DISK_MODE, "witness": witness})
    except CliError as exc:  # the cluster exists, so the wizard must go on
        return "", Note(WARN, f"{sentence(str(exc))} {ADD_WITNESS}", title="Check the witness")
    return disks.label(disk), None


def _show_created(page: Page, status: Data, witness: str, problem: Note | None) -> None:
    Notice(page).show(Note(GOOD, "You have successfully completed the Create Cluster Wizard."))
    facts = (
        ("Cluster", status["cluster"]),
        ("Nodes", ", ".join(node["name"] for node in status["nodes"])),
        ("Quorum", words(DISK_MODE if witness else status["quorum"]["mode"])),
        ("Witness", witness or "None"),
    )
    show_facts(page, ui.element(), "The new cluster", facts)
    if problem is not None:
        Notice(page).show(problem)


async def add_node(page: Page) -> None:
    servers = await _free_servers(page)

    async def add(name: str) -> None:
        if name not in page.state.nodes:  # an earlier try may have added it
            await page.api.post("/nodes", {"node": name, "force": force.value})

    async def submit() -> None:
        changes = [Change(f"add {name}", partial(add, name)) for name in picker.require_installed()]
        try:
            await in_turn(page.api, changes)
        except RequestRefused as exc:
            force.visible |= exc.code == ErrorCode.VALIDATION_FAILED
            raise

    with Dialog(page, "Add Node", submit, "Add", style="hv-wide") as dialog:
        ui.label(f"Select the servers to add to cluster {page.state.cluster}.")
        picker = ServerList(dialog, servers, ())
        force = check_field(OVERRIDE)
        force.visible = False


async def destroy(page: Page) -> None:
    async def submit() -> None:
        await page.api.delete("/cluster")
        await page.manage("", targets.ROOT)

    text = (
        f"Destroy cluster {page.state.cluster}? Its settings are lost and its nodes become free. "
        "Remove its virtual machines, disks and witness first."
    )
    confirm(page, "Destroy Cluster", text, "Destroy", submit)


async def properties(page: Page) -> None:
    # Enabling shared volumes cannot be undone, and has a dialog of its own.
    rows = [
        row
        for row in await page.api.get(PROPERTIES)
        if row["writable"] and row["name"] != "EnableSharedVolumes"
    ]

    async def submit() -> None:
        changes = {
            row["name"]: number_of(field) if isinstance(row["value"], int) else text_of(field)
            for row, field in zip(rows, fields, strict=True)
            if text_of(field) != str(row["value"])
        }
        if changes:
            await page.api.patch(PROPERTIES, changes)
        if "Name" in changes and page.feed.cluster:  # any but the first is addressed by name
            await page.manage(str(changes["Name"]))

    title = f"{page.state.cluster} Properties"
    with Dialog(page, title, None if page.read_only else submit, style="hv-wide"):
        fields = []
        for row in rows:
            limits = "" if row["least"] is None else f" ({format_range(row)})"
            fields.append(text_field(row["name"], str(row["value"]), api=row["name"]))
            hint(row["meaning"] + limits).classes("hv-field-hint")


async def remote_management(page: Page, server: str) -> None:
    where = path("nodes", server, "installation")
    methods = (await page.api.get(where))["remote_management"]

    async def submit() -> None:
        chosen = {method: box.value for method, box in boxes.items()}
        await page.api.patch(where, {"remote_management": chosen})

    with Dialog(page, f"Configure Remote Management of {server}", submit):
        ui.label("Allow remote management with:")
        boxes = {method: check_field(method, is_on) for method, is_on in methods.items()}


COMMANDS: dict[str, Command] = {
    "manage-cluster": manage,
    "create-cluster": create,
    "add-node": add_node,
    "destroy-cluster": destroy,
    "cluster-properties": properties,
    "remote-management": remote_management,
}
