"""Output of `hvlab cluster`, `node`, `network`, `group` and `resource`."""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any

import rich.table

from cli.render import disk_io, links
from cli.render.tables import (
    ROLES,
    Row,
    flagged_state,
    heading,
    network_name,
    processor,
    table,
    text,
    texts,
)
from cli.session import Renderables
from protocol.links import Traffic
from protocol.units import exact_bit_rate, exact_size, format_size

if TYPE_CHECKING:
    from protocol.api.groups import Group, Resource
    from protocol.api.nodes import LastValidation, Node


UNLIMITED = 2**32 - 1
"""The value that Windows uses for "no limit" and for "use the resource type's default"."""

NAMES_IN_CELL_MAX = 16


def format_setting(setting: Any) -> str:
    """Format a setting, marking UNLIMITED as "(none)"."""
    return f"{setting} (none)" if setting == UNLIMITED else text(setting)


def field_table(title: str, rows: Iterable[tuple[str, str]]) -> rich.table.Table:
    return table(title, ("field", "value"), rows)


def cluster(status: Row, rows: Iterable[Row]) -> Renderables:
    if not status.get("cluster"):
        return ["No cluster has been formed."]
    cells = [
        [
            row["name"],
            format_setting(row["value"]),
            format_setting(row.get("default")),
            format_range(row),
            text(row.get("meaning")),
        ]
        for row in rows
    ]
    head = "\n".join((*heading(status), f"Id {text(status.get('cluster_id'))}"))
    return [head, table("Properties", ("name", ">value", ">default", "range", "meaning"), cells)]


def clusters(rows: Iterable[Row], free: Iterable[str]) -> Renderables:
    """Render each cluster's nodes, with the last validation before each joined."""
    cells = [
        [row["name"], node["name"], node["state"], _format_validation(node["validation"])]
        for row in rows
        for node in row["nodes"]
    ]
    names = ", ".join(free) or "none"
    headings = ("cluster", "node", "state", "last validation before joining")
    return [table("Clusters", headings, cells), f"Nodes in no cluster: {names}"]


def _format_validation(validation: "LastValidation | None") -> str:
    return "-" if validation is None else f"{validation['result']}: {validation['report']}"


def format_range(row: Row) -> str:
    """Format a property's allowed range and unit."""
    if not row.get("writable", True):
        return "read-only"
    unit = f" {row['unit']}" if row.get("unit") else ""
    if row.get("least") is None or row.get("most") is None:
        return unit.strip() or "-"
    return f"{row['least']}-{row['most']}{unit}"


def nodes(rows: "Iterable[Node]") -> rich.table.Table:
    cells = [
        [
            row["name"],
            text(row.get("id")),
            _node_state(row, "stopped"),
            text(row.get("weight")),
            text(row["votes"]),
            f"{format_size(row.get('memory_free_bytes'))} of "
            f"{format_size(row.get('memory_bytes'))}",
            _names_or_count(row.get("vms") or []),
        ]
        for row in rows
    ]
    headings = ("name", ">id", "state", ">weight", ">votes", ">memory free", "VMs")
    return table("Nodes", headings, cells)


def _names_or_count(vms: list[str]) -> str:
    return text(vms) if len(vms) <= NAMES_IN_CELL_MAX else f"{len(vms)} VMs"


def node(row: "Node") -> Renderables:
    lease = row.get("lease_s")
    facts = [
        ("state", _node_state(row, "stopped by an operator")),
        *([("cannot join", row["join_reason"])] if row.get("join_reason") else []),
        *_drain_facts(row),
        ("id", text(row.get("id"))),
        ("release", text(row.get("personality"))),
        ("weight", text(row.get("weight"))),
        ("votes", text(row["votes"])),
        ("lease", "-" if lease is None else f"{lease:.1f} s"),
        ("memory", format_size(row.get("memory_bytes"))),
        ("memory free", format_free_memory(row)),
        *((name, has) for name, has in processor(row)),
        ("VMs", text(row.get("vms"))),
        ("migrations", format_rate_limit(row)),
        *disk_io.facts(row.get("disk_io")),
        *((f"address on {name}", at) for name, at in (row.get("addresses") or {}).items()),
    ]
    parts: list[Any] = [field_table(str(row["name"]), facts)]
    if row.get("routes"):
        cells = [
            [route["node"], route["network"], "up" if route["up"] else "DOWN"]
            for route in row["routes"]
        ]
        parts.append(table("Routes", ("to", "network", "state"), cells))
    return parts


def _drain_facts(row: "Node") -> list[tuple[str, str]]:
    facts = []
    if row.get("drain_status", "NotInitiated") != "NotInitiated":
        facts.append(("drain", f"{row['drain_status']} {row.get('drain_reason', '')}".rstrip()))
    if row.get("failback_status", "NotInitiated") != "NotInitiated":
        facts.append(("failback", row["failback_status"]))
    return facts


def format_free_memory(row: "Node") -> str:
    """Format the memory available to VMs.

    It includes cached images, which are evicted on demand.
    """
    cached_bytes = row.get("memory_kept_bytes")
    cached_note = (
        f", including {format_size(cached_bytes)} of cached memory images" if cached_bytes else ""
    )
    return f"{format_size(row.get('memory_free_bytes'))}{cached_note}"


def format_role(row: Row) -> str:
    return f"{row['role']} ({ROLES.get(row['role'], '?')})"


def format_metric(row: Row) -> str:
    return f"{row['metric']} ({'automatic' if row.get('auto_metric') else 'manual'})"


def format_rate_limit(row: Row, unlimited: str = "no limit") -> str:
    rate = row.get("migration_rate_bytes_per_s")
    return f"at most {exact_size(rate)}/s" if rate else unlimited


def networks(rows: Sequence[Row]) -> rich.table.Table:
    headings = ["name", "state", "role", "metric", "subnet"]
    cells = [
        [network_name(row), row["state"], format_role(row), format_metric(row), row["subnet"]]
        for row in rows
    ]
    rates = [row.get("rate_bytes_per_s") for row in rows]
    if any(rates):
        headings.append(">rate")
        for line, rate in zip(cells, rates, strict=True):
            line.append(exact_bit_rate(rate) if rate else "not set")
    return table("Networks", headings, cells)


def network(row: Row) -> Renderables:
    facts = [
        ("state", text(row["state"])),
        ("role", format_role(row)),
        ("metric", format_metric(row)),
        ("subnet", text(row["subnet"])),
        ("link", links.describe_link(row)),
        *links.describe_wans(row),
        ("classes", links.describe_classes(row)),
        ("migrations", format_rate_limit(row, "no limit of their own")),
    ]
    parts: list[Any] = [field_table(network_name(row), facts)]
    if row.get("interfaces"):
        cells = [
            [
                interface["node"],
                text(interface["address"]),
                interface["state"],
                links.describe_link(row, interface["node"]),
            ]
            for interface in row["interfaces"]
        ]
        parts.append(table("Interfaces", ("node", "address", "state", "link"), cells))
    return parts


def traffic_classes(row: Row, traffic: Traffic) -> Renderables:
    parts: list[Any] = [f"Link fault: {fault}." for fault in traffic.get("faults", ())]
    if rows := links.class_rows(row, traffic):
        name, *figures = rows[0]
        headings = (name, *(f">{figure}" for figure in figures))
        parts.append(table("Traffic classes", headings, [list(kind.values()) for kind in rows]))
    if traffic["reason"]:
        parts.append(links.describe_missing_counters(traffic))
    return parts


def migration_networks(data: Row) -> Renderables:
    rule = "configured order" if data["order"] else "default order"
    lines = [f"Live migration networks ({rule}): {text(data['effective'])}."]
    if data["exclude"]:
        lines.append(f"Excluded: {text(data['exclude'])}.")
    if data.get("warning"):
        lines.append(f"Warning: {data['warning']}")
    return ["\n".join(lines)]


def groups(rows: "Iterable[Group]") -> rich.table.Table:
    cells = [
        [
            row["name"],
            flagged_state(row),
            *texts(row.get("owner"), row.get("epoch"), row.get("reason")),
        ]
        for row in rows
    ]
    return table("Groups", ("name", "state", "owner", ">epoch", "reason"), cells)


def settings_table(row: "Group | Resource") -> list[rich.table.Table]:
    settings = row.get("settings") or {}
    cells = [(name, format_setting(setting)) for name, setting in settings.items()]
    return [table("Settings", ("name", "value"), cells)] if cells else []


def group(row: "Group") -> Renderables:
    facts = [
        ("state", flagged_state(row)),
        ("owner", text(row["owner"])),
        ("epoch", text(row["epoch"])),
        ("reason", text(row.get("reason"))),
    ]
    return [
        field_table(str(row["name"]), facts),
        resources({**resource, "group": row["name"]} for resource in row["resources"]),
        *settings_table(row),
    ]


def resources(rows: "Iterable[Resource]") -> rich.table.Table:
    cells = [
        [row["name"], row["state"], text(row.get("group")), text(row["depends_on"])] for row in rows
    ]
    return table("Resources", ("name", "state", "group", "depends on"), cells)


def resource(row: "Resource") -> Renderables:
    facts = [
        ("type", text(row["type"])),
        ("state", row["state"]),
        ("group", text(row["group"])),
        ("owner", text(row["owner"])),
        ("depends on", text(row["depends_on"])),
        *((name, text(value)) for name, value in row.get("parameters", {}).items()),
    ]
    return [field_table(str(row["name"]), facts), *settings_table(row)]


def _node_state(row: "Node", if_stopped: str) -> str:
    if row.get("stopped_without_quorum"):
        return f"{flagged_state(row)}, service stopped: no quorum"
    return flagged_state(row) + (f", {if_stopped}" if row.get("stopped") else "")
