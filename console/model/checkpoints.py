"""A VM's tree of checkpoints as a table, and the menu of one. Its target's name is `VM/ID`."""

from collections.abc import Iterator

from cli.paths import path
from console.model.cells import MUTED, Cell, size_cell, time_cell
from console.model.entries import Entry
from console.model.panes import Note, Row, Section, Table
from console.model.state import ClusterState, Data
from console.model.targets import Target

INDENT = "\N{EM SPACE}"


def name_of(state: ClusterState, target: Target) -> str | None:
    vm, _, id = target.name.rpartition("/")
    if not (vm and id):
        return None
    tree = state.details.get(path("vms", vm, "checkpoints")) or {"checkpoints": ()}
    return next(
        (checkpoint["name"] for checkpoint in tree["checkpoints"] if checkpoint["id"] == id), None
    )


def checkpoint(state: ClusterState, target: Target) -> Iterator[Entry]:
    if (name := name_of(state, target)) is None:
        return
    args = (*target.name.rsplit("/", 1), name)
    yield Entry("Apply...", "apply-checkpoint", args, "restore")
    yield Entry("Export...", "export-checkpoint", args, "file_upload")
    yield Entry("Rename...", "rename-checkpoint", args, "edit")
    yield Entry("Delete Checkpoint...", "delete-checkpoint", (*args, False), "delete", divider=True)
    yield Entry("Delete Checkpoint Subtree...", "delete-checkpoint", (*args, True), "delete_sweep")


def _rows(tree: Data, parent: str | None = None, depth: int = 0) -> Iterator[Row]:
    for checkpoint in tree["checkpoints"]:
        if checkpoint["parent"] == parent:
            memory = (
                size_cell(checkpoint["memory_bytes"])
                if checkpoint["has_memory"]
                else Cell("None", MUTED)
            )
            cells = (
                INDENT * depth + checkpoint["name"],
                time_cell(checkpoint["created_at"]),
                memory,
            )
            yield Row(
                checkpoint["id"], cells, Target("checkpoint", f"{tree['vm']}/{checkpoint['id']}")
            )
            yield from _rows(tree, checkpoint["id"], depth + 1)
    if parent is not None and parent == tree["current"]:
        yield Row("now", (f"{INDENT * depth}\N{BLACK RIGHT-POINTING SMALL TRIANGLE} Now", "", ""))


def sections(tree: Data) -> Iterator[Section]:
    if tree["merge_pending"]:
        text = "In progress." if tree["job"] else "Under 2008 R2 they merge once the VM is off."
        yield Note(MUTED, text, title="Disks of deleted checkpoints await their merge")
    if tree["checkpoints"]:
        columns = ("Name", "Taken", "Memory")
        count = len(tree["checkpoints"])
        yield Table("Checkpoints", columns, [*_rows(tree)], lambda row: row, count=count)
