"""The list of nodes, and one node with its VMs."""

from collections.abc import Iterator

from cli.paths import path
from console.model.cells import (
    BUSY,
    WARN,
    Cell,
    Value,
    information,
    link,
    named,
    shown_state,
    state_cell,
    time_cell,
    usage_cell,
)
from console.model.panes import Facts, Note, Pane, Row, Section, Table
from console.model.state import ClusterState, Data
from console.model.targets import SERVICES, Target
from console.model.tree import label_of
from console.views.common import PENDING, disk_io_facts, empty_text, gone
from console.views.networks import describe_address
from console.views.vms import NOT_CLUSTERED, vm_table
from protocol.api.nodes import Node, NodeInStatus

NODES, NETWORKS = "/nodes", "/networks"


def _status(row: NodeInStatus, details: Node | None) -> Cell:
    if (shown := shown_state(row)) != row["state"]:
        return state_cell(shown)
    if details and details["draining"] and row["state"] == "Paused":
        return Cell("Paused, draining", BUSY, "sync")
    if details and (details["stopped"] or details.get("stopped_without_quorum")):
        return state_cell(row["state"], f"{row['state']}, service stopped")
    return state_cell(row["state"])


def _release(details: Node | None) -> Value:
    if details is None:
        return PENDING
    return details["release"]["title"]


def _assigned_memory(details: Node | None) -> Value:
    if details is None:
        return PENDING
    if not details["connected"]:
        return "Unknown"
    return usage_cell(details["memory_free_bytes"], details["memory_bytes"])


def nodes(state: ClusterState, target: Target) -> Pane:
    listed: list[Node] = state.details.get(NODES, [])
    details = {node["name"]: node for node in listed}

    def row(node: NodeInStatus) -> Row:
        name, count = node["name"], len(node["vms"])
        cells = (
            named("node", name),
            _status(node, details.get(name)),
            Cell(f"{count:,}", order=count),
            _assigned_memory(details.get(name)),
            str(node["votes"]),
            _release(details.get(name)),
            information(node),
        )
        return Row(name, cells, Target("node", name))

    columns = (
        "Name",
        "Status",
        "Virtual Machines",
        "Assigned Memory",
        "Votes",
        "Release",
        "Information",
    )
    table = Table("Nodes", columns, list(state.nodes.values()), row)
    return Pane("Nodes", f"The servers of cluster {state.cluster}.", [table], (NODES,))


def node(state: ClusterState, target: Target) -> Pane:
    name, row = target.name, state.nodes.get(target.name)
    if row is None:
        return gone(state, target)
    details = state.node_details(name)
    sections: list[Section] = []
    if details and details.get("drain_reason"):
        sections.append(Note(WARN, details["drain_reason"], title="The drain did not finish"))
    if row.get("join_reason"):
        sections.append(Note(WARN, row["join_reason"], title="The node cannot join"))
    clustered = [vm for vm in row["vms"] if vm in state.groups]
    sections += [
        Facts(f"Summary of {name}", tuple(_facts(row, details))),
        vm_table(state, label_of(state, SERVICES), clustered, "None on this node."),
    ]
    if others := [vm for vm in row["vms"] if vm in state.unclustered]:
        sections.append(vm_table(state, NOT_CLUSTERED, others))
    adapters = [
        (network, interface)
        for network in state.details.get(NETWORKS, ())
        for interface in network["interfaces"]
        if interface["node"] == name
    ]
    columns, empty = ("Network", "Status", "Address"), empty_text(state, NETWORKS, "None.")
    sections.append(Table("Network connections", columns, adapters, _adapter_row, empty))
    if details:
        sections += disk_io_facts(details.get("disk_io"))
    return Pane(name, "Node", sections, (path("nodes", name), NETWORKS))


def _facts(row: NodeInStatus, details: Node | None) -> Iterator[tuple[str, Value]]:
    yield "Status", _status(row, details)
    if flags := information(row):
        yield "Information", flags
    if details and (until := details.get("quarantined_until")):
        yield "Quarantined Until", time_cell(until)
    yield "Release", _release(details)
    yield "Assigned Memory", _assigned_memory(details)
    yield "Votes", str(row["votes"])
    if details and details["processor"]:
        yield "Processor", f"{details['processor']['name']} ({details['processor']['maker']})"


def _adapter_row(adapter: tuple[Data, Data]) -> Row:
    network, interface = adapter
    address = describe_address(interface["address"], network["subnet"])
    cells = (link("network", network["name"]), state_cell(interface["state"]), address)
    return Row(network["name"], cells)
