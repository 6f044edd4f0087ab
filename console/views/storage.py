"""Cluster Shared Volumes and clustered disks."""

from cli.render import disk_io
from console.model.cells import (
    BAD,
    GOOD,
    WARN,
    Cell,
    Value,
    link,
    named,
    size_cell,
    state_cell,
    toned,
    usage_cell,
)
from console.model.disks import name as disk_name
from console.model.menus import DISKS, VOLUMES
from console.model.panes import Facts, Note, Pane, Row, Section, Table
from console.model.state import ClusterState, Data
from console.model.targets import Target
from console.views.common import PENDING, by_name, disk_io_facts, empty_text, gone
from console.views.vms import vm_table
from protocol.vm_files import on_drive_c

VOLUME_STATES = {"direct": "Online", "redirected": "Online (Redirected access)"}


def _volume_status(row: Data) -> Cell:
    return state_cell(row["state"], VOLUME_STATES.get(row["state"], ""))


def _space_in_use(details: Data | None) -> Cell:
    return PENDING if details is None else usage_cell(details["free_bytes"], details["size_bytes"])


def volumes(state: ClusterState, target: Target) -> Pane:
    details = by_name(state, VOLUMES)

    def row(volume: Data) -> Row:
        name, more = volume["name"], details.get(volume["name"])
        cells = (
            named("volume", name),
            _volume_status(volume),
            link("node", volume["owner"]),
            on_drive_c(volume["path"]),
            _space_in_use(more),
        )
        return Row(name, cells, Target("volume", name))

    columns = ("Name", "Status", state.label("Current Owner"), "Path", "Space in Use")
    empty = "None yet. Under Actions, click Add storage."
    table = Table("Volumes", columns, list(state.volumes.values()), row, empty)
    subtitle = "All nodes read and write these volumes at the same time."
    return Pane("Cluster Shared Volumes", subtitle, [table], (VOLUMES,))


def volume(state: ClusterState, target: Target) -> Pane:
    name, row = target.name, state.volumes.get(target.name)
    if row is None:
        return gone(state, target)
    details = by_name(state, VOLUMES).get(name)
    facts: list[tuple[str, Value]] = [
        ("Status", _volume_status(row)),
        (state.label("Current Owner"), link("node", row["owner"])),
        ("Path", on_drive_c(row["path"])),
        ("Disk", PENDING if details is None else link("disk", details["disk"])),
        ("Space in Use", _space_in_use(details)),
    ]
    empty = empty_text(state, VOLUMES, "None.")
    sections: list[Section] = [
        Facts(f"Summary of {name}", facts),
        Table(
            "Access by node",
            ("Node", "Access", "Network to Owner", "Reason"),
            details["nodes"] if details else (),
            _access_row,
            empty,
        ),
        vm_table(state, "Virtual machines", details["vms"] if details else (), empty),
    ]
    if details:
        sections += disk_io_facts(details.get("disk_io"))
        columns = ("Node", *(column.title() for column in disk_io.COLUMNS))
        sections.append(Table("Disk I/O by node", columns, details["nodes"], _io_row, empty))
    if details and details["reason"] and row["state"] != "direct":
        sections.insert(0, Note(WARN, details["reason"]))
    return Pane(name, "Cluster Shared Volume", sections, (VOLUMES,))


def _access_row(row: Data) -> Row:
    network = link("network", row["network"]) if row.get("network") else ""
    cells = (link("node", row["node"]), state_cell(row["access"]), network, row["reason"])
    return Row(row["node"], cells)


def _io_row(row: Data) -> Row:
    return Row(row["node"], (link("node", row["node"]), *disk_io.cells(row.get("disk_io"))))


def _disk_status(row: Data) -> Cell:
    return state_cell("maintenance" if row["maintenance"] else row["state"])


def _disk_row(row: Data) -> Row:
    cells = (
        named("disk", row["name"]),
        _disk_status(row),
        row["role"],
        link("node", row["owner"]),
        size_cell(row["size_bytes"]),
    )
    return Row(row["id"], cells, Target("disk", row["name"]))


def disks(state: ClusterState, target: Target) -> Pane:
    rows = state.details.get(DISKS, ())
    sections = [
        Table(
            "Disks",
            ("Name", "Status", "Assigned To", state.label("Current Owner"), "Capacity"),
            [row for row in rows if row["clustered"]],
            _disk_row,
            empty_text(state, DISKS, "None yet. Under Actions, click Add a disk."),
        )
    ]
    if others := [row for row in rows if not row["clustered"]]:
        sections.append(
            Table(
                "Disks that can be added",
                ("Name", "Capacity", "Content", "Disk ID"),
                others,
                lambda row: Row(
                    row["id"],
                    (disk_name(row), size_cell(row["size_bytes"]), row["content"], row["id"]),
                ),
            )
        )
    return Pane("Storage", "The disks that all nodes can reach.", sections, (DISKS,))


def _path_row(row: Data) -> Row:
    tone = GOOD if row["up"] == row["of"] else WARN if row["up"] else BAD
    paths = toned(f"{row['up']} of {row['of']} up", tone)
    return Row(
        row["node"], (link("node", row["node"]), paths, "Yes" if row["registered"] else "No")
    )


def disk(state: ClusterState, target: Target) -> Pane:
    row = by_name(state, DISKS).get(target.name)
    if DISKS not in state.details:
        return Pane(target.name, empty_text(state, DISKS, ""), (), (DISKS,))
    if row is None:
        return gone(state, target, (DISKS,))
    facts: list[tuple[str, Value]] = [
        ("Status", _disk_status(row)),
        (state.label("Current Owner"), link("node", row["owner"])),
        ("Assigned To", link("volume", row["volume"]) if row["volume"] else row["role"]),
        ("Capacity", size_cell(row["size_bytes"])),
        ("Disk ID", row["id"]),
    ]
    sections: list[Section] = [
        Facts(f"Summary of {target.name}", facts),
        Table("Paths", ("Node", "Paths", "Registered"), row["paths"], _path_row),
    ]
    if row["reason"] and row["state"] != "Online":
        sections.insert(0, Note(WARN, row["reason"]))
    return Pane(target.name, "Clustered disk", sections, (DISKS,))
