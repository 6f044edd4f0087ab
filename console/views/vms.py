"""Services and applications: the list of VMs, and one VM."""

from collections.abc import Iterator, Sequence

from cli.paths import path
from console.model import checkpoints
from console.model.cells import (
    MUTED,
    WARN,
    Cell,
    Value,
    information,
    link,
    named,
    size_cell,
    state_cell,
    toned,
    vm_state,
    vm_status,
)
from console.model.entries import relabel
from console.model.menus import CONFIGURE_SERVICE
from console.model.panes import Facts, Note, Pane, Row, Section, Table
from console.model.state import ClusterState
from console.model.targets import Target
from console.model.tree import label_of
from console.views.common import PENDING, disk_io_facts, empty_text, gone
from console.views.events import event_table
from protocol.api.groups import Resource
from protocol.api.vms import Vm, VmDisk
from protocol.units import format_rate
from protocol.vm_files import node_of, windows_path
from protocol.vm_settings.adapter_list import describe_adapter

RECENT_EVENTS = 8
REFINED_STATES = ("Paused", "Paused-Critical", "Saved")
NOT_CLUSTERED = "Virtual machines that are not highly available"


def vm_table(state: ClusterState, title: str, names: Sequence[str], empty: str = "") -> Table:
    """Return a table of VMs. It needs only the status, however many there are."""

    def row(name: str) -> Row:
        vm = state.vm(name)
        alert = ": ".join(filter(None, (vm and information(vm), state.waits.get(name))))
        cells = (
            named("vm", name),
            vm_status(state, name),
            link("node", vm["owner"] if vm else None),
            toned(alert, WARN) if alert else "",
        )
        return Row(name, cells, Target("vm", name))

    return Table(
        title, ("Name", "Status", state.label("Current Owner"), "Alerts"), names, row, empty
    )


def services(state: ClusterState, target: Target) -> Pane:
    role = state.label("service or application")
    empty = f"None yet. Create a virtual machine, and then configure it as a {role}."
    available = [name for name in state.groups if name not in state.local]
    sections = [vm_table(state, "Virtual machines", available, empty)]
    if others := sorted({*state.unclustered, *state.local}):
        sections.append(vm_table(state, NOT_CLUSTERED, others))
    subtitle = "The cluster keeps highly available VMs running."
    return Pane(label_of(state, target), subtitle, sections)


def vm(state: ClusterState, target: Target) -> Pane:
    name, row = target.name, state.vm(target.name)
    if row is None:
        return gone(state, target)
    vm_path, group_path = path("vms", name), path("groups", name)
    details, group = state.vm_details(name), state.group_details(name)
    is_clustered = name in state.groups
    sections: list[Section] = list(_notes(state, details, is_clustered))
    summary: list[tuple[str, Value]] = [
        ("Status", vm_status(state, name)),
        (state.label("Current Owner"), link("node", row["owner"])),
    ]
    if flags := information(row):
        summary.append(("Information", flags))
    if is_clustered:
        preferred = PENDING if group is None else ", ".join(group["preferred_owners"]) or "None"
        summary.append(("Preferred Owners", preferred))
    sections.append(
        Facts(f"Summary of {name}", [*summary, *(_hardware(details) if details else ())])
    )
    if is_clustered:
        sections.append(
            Table(
                "Resources",
                ("Name", "Status", "Type"),
                group["resources"][::-1] if group else (),
                lambda resource: _resource_row(state, target, resource),
                empty_text(state, group_path, "None."),
            )
        )
    if details and details["disks"]:
        columns = ("File", "Volume", "Size", "Type")
        sections.append(Table("Virtual hard disks", columns, details["disks"], _disk_row))
        sections += disk_io_facts(details.get("disk_io"))
    tree_path = path("vms", name, "checkpoints")
    if (tree := state.details.get(tree_path)) is not None:
        sections += checkpoints.sections(tree)
    events = [event for event in reversed(state.events) if name in (event["vm"], event["group"])]
    sections.append(event_table("Recent events", events[:RECENT_EVENTS], "None."))
    needs = (vm_path, group_path) if is_clustered else (vm_path,)
    return Pane(name, "Virtual machine", sections, (*needs, tree_path))


def _notes(state: ClusterState, details: Vm | None, is_clustered: bool) -> Iterator[Note]:
    if not is_clustered:
        text = "It cannot migrate, and does not fail over when its node fails."
        yield Note(MUTED, text, relabel(state, [CONFIGURE_SERVICE]), "Not highly available")
    if details is None:
        return
    if is_clustered and not details["highly_available"]:
        text = "Its files are on its node, so it does not fail over. Move them to a shared volume."
        yield Note(WARN, text, title="Not highly available")
    if details["reason"]:
        yield Note(WARN, details["reason"], title="Alert")
    move = details["storage_move"]
    if move and move["outcome"] is None:
        text = f"{size_cell(move['copied_bytes']).text} of {size_cell(move['total_bytes']).text}"
        yield Note("busy", f"{text} copied.", title=f"Moving its files to {move['to']}")
    elif move and move["outcome"] == "failed":
        yield Note(WARN, move["reason"], title=f"Its files were not moved to {move['to']}")


def _place(volume: str) -> Cell:
    if (node := node_of(volume)) is None:
        return link("volume", volume)
    return Cell(f"{windows_path(volume, '')} on {node}")


def _hardware(details: Vm) -> Iterator[tuple[str, Value]]:
    yield "Memory", size_cell(details["memory_bytes"])
    if details.get("memory_status"):
        yield "Assigned Memory", size_cell(details["memory_assigned_bytes"])
        yield "Memory Demand", size_cell(details["memory_demand_bytes"])
        yield "Memory Status", details["memory_status"]
    if 0 < details.get("memory_in_use", 0) < details["memory_bytes"]:
        yield "Memory in Use", size_cell(details["memory_in_use"])
    yield "Storage", _place(details["home"]) if details["home"] else "Local to its node"
    yield "Processor Compatibility", "On" if details["compatible"] else "Off"
    yield "Virtual Network", details["switch"] or Cell("Not connected", MUTED)
    for adapter in details.get("adapters", ()):
        yield f"Adapter {adapter['number']}", describe_adapter(adapter)
    if details["address"]:
        yield "Address", details["address"]
    if details["guest"] == "linux":
        yield "Guest", "Linux"
        if heartbeat := details.get("heartbeat"):
            yield "Heartbeat", heartbeat
        if guest_name := details.get("guest_name"):
            yield "Computer Name", guest_name
        return
    yield "Workload", details["workload"]
    if details["running"] and details["dirty_bytes_per_s"] is not None:
        yield "Dirty Rate", format_rate(details["dirty_bytes_per_s"])


def _resource_row(state: ClusterState, vm: Target, resource: Resource) -> Row:
    is_machine = resource["type"] == "Virtual Machine"
    icon = "computer" if is_machine else "storage" if "Disk" in resource["type"] else "description"
    # The machine's resource is Online while it is paused, and Offline while it is saved.
    is_refined = vm.name in state.migrating or vm_state(state, vm.name) in REFINED_STATES
    status = (
        vm_status(state, vm.name) if is_machine and is_refined else state_cell(resource["state"])
    )
    cells = (Cell(resource["name"], icon=icon), status, resource["type"])
    return Row(resource["name"], cells, vm if is_machine else None)


def _disk_row(disk: VmDisk) -> Row:
    kind = f"Child of {disk['parent']}" if disk["parent"] else disk["kind"].capitalize()
    cells = (disk["path"], _place(disk["volume"]), size_cell(disk["size_bytes"]), kind)
    return Row(f"{disk['volume']}/{disk['path']}", cells)
