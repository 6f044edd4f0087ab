"""Output of `hvlab disk` and `hvlab csv`."""

from collections.abc import Iterable
from typing import Any

import rich.table

from cli.render import disk_io
from cli.render.cluster import field_table
from cli.render.tables import Row, table, text
from cli.session import Renderables
from protocol.units import format_size, plural
from protocol.vm_files import on_drive_c


def disks(rows: Iterable[Row]) -> rich.table.Table:
    cells = [
        [
            text(row["name"]),
            state(row),
            text(row["role"]),
            text(row["owner"]),
            text(row["volume"]),
            format_size(row["size_bytes"]),
            row["content"],
            text(row["id"]),
        ]
        for row in rows
    ]
    headings = ("name", "state", "role", "owner", "volume", ">size", "content", "id")
    return table("Disks", headings, cells)


def state(row: Row) -> str:
    to = f", moving to {row['moving_to']}" if row.get("moving_to") else ""
    return f"{row['state']}{', maintenance' if row.get('maintenance') else ''}{to}"


def disk(row: Row) -> Renderables:
    facts = [
        ("id", text(row["id"])),
        ("state", state(row)),
        ("role", text(row["role"])),
        ("owner", text(row["owner"])),
        ("epoch", text(row["epoch"])),
        ("size", format_size(row["size_bytes"])),
        ("content", text(row["content"])),
        ("volume", text(row["volume"])),
        ("registered", text(row["registered"])),
        ("to be fenced", text(row["to_be_fenced"])),
        ("reason", text(row["reason"])),
    ]
    cells = [
        [paths["node"], f"{paths['up']} of {paths['of']}", "yes" if paths["registered"] else "no"]
        for paths in row["paths"]
    ]
    title = text(row["name"] or row["id"])
    return [field_table(title, facts), table("Paths", ("node", ">up", "registered"), cells)]


def volumes(rows: Iterable[Row]) -> rich.table.Table:
    cells = [
        [
            row["name"],
            row["state"],
            text(row["owner"]),
            on_drive_c(row["path"]),
            text(row["disk"]),
            format_size(row["size_bytes"]),
            format_size(row["free_bytes"]),
            text(row["vms"]),
        ]
        for row in rows
    ]
    headings = ("name", "state", "owner", "path", "disk", ">size", ">free", "VMs")
    return table("Cluster Shared Volumes", headings, cells)


def volume(row: Row) -> Renderables:
    facts = [
        ("state", row["state"]),
        ("owner", text(row["owner"])),
        ("path", on_drive_c(row["path"])),
        ("disk", f"{text(row['disk'])} ({text(row['disk_id'])})"),
        ("epoch", text(row["epoch"])),
        ("size", format_size(row["size_bytes"])),
        ("free", format_size(row["free_bytes"])),
        ("VMs", text(row["vms"])),
        ("being removed", text(row.get("being_removed"))),
        ("moving to", text(row["moving_to"])),
        ("reason", text(row["reason"])),
    ]
    cells = [
        [node["node"], node["access"], text(node.get("network")), text(node["reason"])]
        for node in row["nodes"]
    ]
    io_facts = disk_io.facts(row.get("disk_io"))
    io_cells = [[node["node"], *disk_io.cells(node.get("disk_io"))] for node in row["nodes"]]
    return [
        field_table(str(row["name"]), facts),
        table("Nodes", ("node", "access", "network to owner", "reason"), cells),
        *([field_table("Disk I/O", io_facts)] if io_facts else []),
        table("Disk I/O by node", ("node", *disk_io.COLUMNS), io_cells),
    ]


def check_result(data: Row) -> Renderables:
    """Render the result of a volume check, with one line for each error."""
    if data["sound"]:
        return [f"{data['volume']}: {plural(data['files'], 'file')} checked, no errors."]
    parts: list[Any] = [
        f"{data['volume']} is DAMAGED: {plural(len(data['findings']), 'error')} found."
    ]
    return [*parts, *data["findings"]]
