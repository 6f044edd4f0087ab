"""The Configure Cluster Quorum wizard, and forcing quorum."""

from nicegui import ui

from cli.confirmation import QUORUM_PHRASE
from cli.errors import UsageError
from console.dialogs.general import show_facts
from console.frame.dialog import Dialog, Wizard
from console.frame.fields import CheckList, check_field, hint, radio_field, text_field, text_of
from console.frame.page import Page
from console.frame.registry import Command
from console.frame.widgets import Notice
from console.model.cells import BAD, GOOD, size_cell, words
from console.model.panes import Note
from console.model.state import Data

MODES = {
    "NodeMajority": "Node Majority",
    "NodeAndDiskMajority": "Node and Disk Majority",
    "NodeAndFileShareMajority": "Node and File Share Majority",
    "DiskOnly": "No Majority: Disk Only",
}
DISK_MODES = ("NodeAndDiskMajority", "DiskOnly")
SHARE_MODE = "NodeAndFileShareMajority"


def _disk_options(disks: list[Data], witness: Data | None) -> dict[str, str]:
    """Return the possible disk witnesses by their `path`, the current one or the smallest first."""
    options = {}
    if witness and witness["kind"] == "Disk":
        options[witness["path"]] = f"{witness['name']} (the current witness)"
    for disk in sorted(disks, key=lambda disk: disk["size_bytes"]):
        if disk["role"] in ("", "Available Storage"):
            label = f"{disk['name'] or disk['id']} ({size_cell(disk['size_bytes']).text})"
            options.setdefault(disk["name"] or disk["id"], label)
    return options


async def configure(page: Page) -> None:
    quorum, disks = await page.api.get("/quorum"), await page.api.get("/disks")
    witness, wizard = quorum["witness"], Wizard(page, "Configure Cluster Quorum Wizard")
    options = _disk_options(disks, witness)
    is_odd = len(quorum["nodes"]) % 2 == 1
    advised = "NodeMajority" if is_odd else DISK_MODES[0] if options else SHARE_MODE

    def body() -> Data:
        if mode.value not in (*DISK_MODES, SHARE_MODE):
            return {"mode": mode.value}
        kind, where = (
            ("Disk", disk.value) if mode.value in DISK_MODES else ("FileShare", text_of(share))
        )
        if not where:
            raise UsageError("This configuration needs a witness: name one, or go back.")
        is_same = witness is not None and (witness["kind"], witness["path"]) == (kind, where)
        name = {"name": witness["name"]} if is_same else {}
        return {"mode": mode.value, "witness": {"kind": kind, "path": where, **name}}

    async def check() -> None:
        body()

    def show_confirmation() -> None:
        where = body().get("witness", {}).get("path", "None")
        facts = (("Quorum Configuration", MODES[mode.value]), ("Witness", where))
        show_facts(page, confirmation, "You are ready to configure the quorum settings", facts)

    async def apply() -> None:
        changed = await page.api.put("/quorum", body())
        with summary:
            title = f"The cluster now uses {words(changed['mode'])}"
            Notice(page).show(Note(GOOD, changed["outlook"], title=title))

    with wizard.step("Before You Begin"):
        ui.label(
            "The quorum configuration decides how many failures the cluster survives. It keeps "
            "running only while a majority of its votes is present."
        )
        hint(f"Now: {MODES[quorum['mode']]}. {quorum['outlook']}")
    with wizard.step("Select Quorum Configuration"):
        labels = MODES | {advised: f"{MODES[advised]} (recommended for your number of nodes)"}
        mode = radio_field("Quorum configuration", labels, quorum["mode"])
        hint(
            "A disk or file share witness adds a vote, which breaks the tie among an even number "
            "of nodes. With Disk Only, the cluster stops if that one disk fails."
        )
    with wizard.step(
        "Configure Storage Witness", on_next=check, applies=lambda: mode.value in DISK_MODES
    ):
        disk = radio_field("Witness disk", options, next(iter(options), None))
        if not options:
            hint("The cluster has no free disk that all nodes can reach.")
    with wizard.step(
        "Configure File Share Witness", on_next=check, applies=lambda: mode.value == SHARE_MODE
    ):
        current = witness["path"] if witness and witness["kind"] == "FileShare" else ""
        remark = "A folder that every node reaches by this path, such as /srv/witness"
        share = text_field("Shared Folder Path", current, remark)
    with wizard.step("Confirmation", on_enter=show_confirmation, on_next=apply):
        confirmation = ui.element()
    summary = wizard.step("Summary", is_final=True)
    wizard.start()


async def force(page: Page) -> None:
    nodes = await page.api.get("/nodes")

    async def submit() -> None:
        chosen = picker.require("node")
        if not oath.value:
            raise UsageError(f"Check that {QUORUM_PHRASE}, and then confirm it.")
        await page.api.post("/quorum/force", {"nodes": chosen, "oath": True})

    with Dialog(page, "Force Cluster Start", submit, "Force Cluster Start", danger=True):
        warning = (
            "If any other node is still running, virtual machines can run twice and destroy "
            "their data."
        )
        Notice(page).show(Note(BAD, warning))
        ui.label("Run the cluster without quorum on these nodes:")
        remarks = {
            row["name"]: "connected" if row["incarnation"] else "not connected" for row in nodes
        }
        picker = CheckList("Nodes", remarks, [row["name"] for row in nodes if row["incarnation"]])
        oath = check_field(f"I have checked that {QUORUM_PHRASE}")


COMMANDS: dict[str, Command] = {"quorum": configure, "force-quorum": force}
