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
from console.model import disks
from console.model.cells import BAD, GOOD, WARN, words
from console.model.labels import witness_name
from console.model.panes import Note
from console.model.state import Data
from protocol.windows import cloud_witness

MODES = {
    "NodeMajority": "Node Majority",
    "NodeAndDiskMajority": "Node and Disk Majority",
    "NodeAndFileShareMajority": "Node and File Share Majority",
    "DiskOnly": "No Majority: Disk Only",
}
DISK_MODES = ("NodeAndDiskMajority", "DiskOnly")
SHARE_MODE = "NodeAndFileShareMajority"
CLOUD = "Cloud"
"""The wizard's choice for SHARE_MODE with a cloud witness, and that witness's kind."""


def _disk_options(rows: list[Data], witness: Data | None) -> dict[str, str]:
    """Return the possible disk witnesses by their `path`, the current one or the smallest first."""
    options = {}
    if witness and witness["kind"] == "Disk":
        options[witness["path"]] = f"{witness_name(witness)} (the current witness)"
    for disk in sorted(rows, key=lambda disk: disk["size_bytes"]):
        if disk["role"] in ("", "Available Storage"):
            options.setdefault(disks.key(disk), disks.label(disk))
    return options


async def configure(page: Page) -> None:
    quorum, rows = await page.api.get("/quorum"), await page.api.get("/disks")
    witness, wizard = quorum["witness"], Wizard(page, "Configure Cluster Quorum Wizard")
    options = _disk_options(rows, witness)
    needs_none = not disks.wants_witness(
        len(quorum["nodes"]), page.state.supports("dynamic_witness")
    )
    advised = "NodeMajority" if needs_none else DISK_MODES[0] if options else SHARE_MODE

    is_cloud = witness is not None and witness["kind"] == CLOUD
    label = page.state.label

    def body() -> Data:
        if mode.value == CLOUD:
            cloud = {"kind": CLOUD, "account": text_of(account), "endpoint": text_of(endpoint)}
            return {"mode": SHARE_MODE, "witness": cloud}
        if mode.value not in (*DISK_MODES, SHARE_MODE):
            return {"mode": mode.value}
        kind, where = (
            ("Disk", disk.value) if mode.value in DISK_MODES else ("FileShare", text_of(share))
        )
        if not where:
            field = "Witness disk" if kind == "Disk" else share.label
            raise UsageError(f"{field}: this configuration needs a witness. Name one, or go back.")
        is_same = witness is not None and (witness["kind"], witness["path"]) == (kind, where)
        name = {"name": witness["name"]} if is_same else {}
        return {"mode": mode.value, "witness": {"kind": kind, "path": where, **name}}

    def cloud_name() -> str:
        try:
            return cloud_witness.witness_name(text_of(account), text_of(endpoint))
        except ValueError as error:
            raise UsageError(str(error)) from None

    def witness_place() -> str:
        if mode.value == CLOUD:
            return cloud_name()
        where: str = body().get("witness", {}).get("path", "None")
        return options[where] if mode.value in DISK_MODES else where

    async def check() -> None:
        witness_place()

    def show_confirmation() -> None:
        chosen = MODES.get(mode.value, "Cloud Witness")
        facts = (("Quorum Configuration", chosen), ("Witness", witness_place()))
        show_facts(page, confirmation, "You are ready to configure the quorum settings", facts)

    async def apply() -> None:
        changed = await page.api.put("/quorum", body())
        with summary:
            used = "a cloud witness" if mode.value == CLOUD else words(changed["mode"])
            title = f"The cluster now uses {used}"
            is_counted = changed["witness"] is None or changed["witness"]["state"] == "Held"
            tone = GOOD if changed["has_quorum"] and is_counted else WARN
            Notice(page).show(Note(tone, changed["outlook"], title=title))

    with wizard.step("Before You Begin"):
        ui.label(
            "The quorum configuration decides how many failures the cluster survives. It keeps "
            "running only while a majority of its votes is present."
        )
        hint(f"Now: {'Cloud Witness' if is_cloud else MODES[quorum['mode']]}. {quorum['outlook']}")
    with wizard.step(label("Select Quorum Configuration")):
        labels = {key: label(text) for key, text in MODES.items()}
        labels[advised] += " (recommended for your number of nodes)"
        if page.state.supports("cloud_witness"):
            labels[CLOUD] = "Configure a cloud witness"
        mode = radio_field("Quorum configuration", labels, CLOUD if is_cloud else quorum["mode"])
        hint(
            "A witness adds a vote, which breaks the tie among an even number "
            "of nodes. With Disk Only, the cluster stops if that one disk fails."
        )
    with wizard.step(
        "Configure Storage Witness", on_next=check, applies=lambda: mode.value in DISK_MODES
    ):
        disk = radio_field("Witness disk", options, next(iter(options), None), api="path")
        disk.bind_visibility_from(mode, "value", lambda chosen: chosen in DISK_MODES)
        if not options:
            hint("The cluster has no free disk that all nodes can reach.")
    with wizard.step(
        "Configure File Share Witness", on_next=check, applies=lambda: mode.value == SHARE_MODE
    ):
        current = witness["path"] if witness and witness["kind"] == "FileShare" else ""
        remark = "A folder that every node reaches by this path, such as /srv/witness"
        share = text_field("Shared Folder Path", current, remark, api="path")
        share.bind_visibility_from(mode, "value", value=SHARE_MODE)
    with wizard.step("Configure Cloud Witness", on_next=check, applies=lambda: mode.value == CLOUD):
        known = cloud_witness.parameters(witness["name"]) if is_cloud else {}
        account = text_field(
            "Azure storage account name", known.get("AccountName", ""), api="account"
        )
        default = known.get("EndpointInfo", cloud_witness.DEFAULT_ENDPOINT)
        endpoint = text_field("Azure service endpoint", default, api="endpoint")
        hint("A folder of the lab stands in for the account, so no key is needed.")
    with wizard.step("Confirmation", on_enter=show_confirmation, on_next=apply):
        confirmation = ui.element()
    summary = wizard.step("Summary", is_final=True)
    wizard.start()


async def force(page: Page) -> None:
    nodes = await page.api.nodes()

    async def submit() -> None:
        chosen = picker.require("node")
        if not confirm.value:
            raise UsageError(f"Check that {QUORUM_PHRASE}, and then confirm it.")
        await page.api.post("/quorum/force", {"nodes": chosen, "confirm": True})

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
        confirm = check_field(f"I have checked that {QUORUM_PHRASE}")


COMMANDS: dict[str, Command] = {"quorum": configure, "force-quorum": force}
