"""What a rehearsal compares of a cluster, before and after a run."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import Any

from protocol.api.groups import Group
from protocol.api.nodes import Node
from protocol.api.vms import Vm
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.table import SETTINGS

Row = Mapping[str, Any]

COLLECTIONS = (
    "/vhds",
    "/volumes",
    "/disks",
    "/networks",
    "/switches",
    "/affinity-rules",
    "/group-sets",
    "/cluster/properties",
    "/clusters",
)
"""The lists of the API that a snapshot is made from, besides nodes, VMs and groups."""

VM_KEYS = (*SETTINGS, "memory_bytes", "clustered", "home", "version", "compatible")


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeState:
    is_up: bool = True
    is_paused: bool = False
    boot: str = ""
    """Changes when the node restarts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VmState:
    node: str
    power: str = "Running"
    is_wanted: bool = True
    """Whether the cluster runs the VM as soon as it can."""

    @property
    def is_running(self) -> bool:
        return self.power == "Running"


@dataclass(frozen=True, slots=True, kw_only=True)
class Item:
    """Something that a script can create or remove."""

    kind: str
    name: str
    identity: str
    """Survives a rename, but differs between labs."""

    vm: str = ""
    """The VM of a checkpoint or an export."""

    exported_at: float | None = None
    """The Unix time of an export, which its copies keep."""

    @property
    def holds_data(self) -> bool:
        return self.kind in ("VM", "disk", "checkpoint", "export")

    def __str__(self) -> str:
        return f"{self.kind} {self.name}" + (f" of {self.vm}" if self.vm else "")


@dataclass(frozen=True, slots=True, kw_only=True)
class Snapshot:
    nodes: Mapping[str, NodeState] = field(default_factory=dict)
    vms: Mapping[str, VmState] = field(default_factory=dict)
    items: Sequence[Item] = ()
    settings: Mapping[tuple[str, str], object] = field(default_factory=dict)
    """By the name of their object, and their own."""

    owners: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """The nodes of the volumes and of the groups without a VM, by collection and name."""

    resource_groups: Mapping[str, str] = field(default_factory=dict)
    """The group of each resource. A VM's group has the VM's name."""

    disk_users: Mapping[str, str] = field(default_factory=dict)
    """The VM that needs each disk or parent disk, by the disk's path. The file may be gone."""

    def vms_on(self, node: str) -> set[str]:
        return {name for name, vm in self.vms.items() if vm.node == node}

    def items_not_in(self, other: "Snapshot") -> list[Item]:
        """Return the items that another snapshot of the same lab lacks."""
        identities = {(item.kind, item.identity) for item in other.items}
        return [item for item in self.items if (item.kind, item.identity) not in identities]


@dataclass(frozen=True, slots=True, kw_only=True)
class Lists:
    """The responses that a snapshot is made from. `others` has the `COLLECTIONS`."""

    nodes: Sequence[Node]
    vms: Sequence[Vm]
    groups: Sequence[Group]
    others: Mapping[str, Sequence[Row]]


def build_snapshot(
    lists: Lists,
    checkpoints: Mapping[str, Sequence[Row]],
    quorum: Row,
    boots: Mapping[str, str],
    exports: Sequence[Item],
) -> Snapshot:
    """`checkpoints` is by VM, and `boots` by running node."""
    nodes = {
        row["name"]: NodeState(
            is_up=row["state"] in ("Up", "Paused") and row["name"] in boots,
            is_paused=row["paused"],
            boot=boots.get(row["name"], ""),
        )
        for row in lists.nodes
    }
    vms = {
        row["name"]: VmState(
            node=row["node"],
            power=row["power_state"],
            is_wanted=row["wish"] == "on" and not row["paused"],
        )
        for row in lists.vms
    }
    settings = {
        (owner, name): value
        for owner, values in _settings(lists, quorum)
        for name, value in values.items()
        if name != "PersistentState"  # it follows the VM's power state
    }
    owners = {
        ("/volumes", row["name"]): row["owner"] for row in lists.others["/volumes"] if row["owner"]
    }
    for group in lists.groups:
        if group["owner"] and group["type"] != "VirtualMachine":
            owners["/groups", group["name"]] = group["owner"]
    return Snapshot(
        nodes=nodes,
        vms=vms,
        items=(*_items(lists, checkpoints), *exports),
        settings=settings,
        owners=owners,
        resource_groups={
            resource["name"]: group["name"]
            for group in lists.groups
            for resource in group["resources"]
        },
        disk_users=_disk_users(lists),
    )


def _disk_users(lists: Lists) -> dict[str, str]:
    parents = {row["full_path"]: row["parent_full_path"] for row in lists.others["/vhds"]}
    users: dict[str, str] = {}
    for row in lists.others["/vhds"]:
        path = row["full_path"]
        while row["vm"] and path and path not in users:
            users[path] = row["vm"]
            path = parents.get(path)
    return users


def _items(lists: Lists, checkpoints: Mapping[str, Sequence[Row]]) -> Iterator[Item]:
    for node in lists.nodes:
        yield Item(kind="node", name=node["name"], identity=node["name"])
    for vm in lists.vms:
        yield Item(kind="VM", name=vm["name"], identity=vm["guid"])
    for owner, tree in checkpoints.items():
        for row in tree:
            yield Item(kind="checkpoint", name=row["name"], identity=row["id"], vm=owner)
    for row in lists.others["/vhds"]:
        is_checkpoint = PurePosixPath(row["path"]).suffix.startswith(".avhd")
        if not is_checkpoint and not row.get("missing"):
            yield Item(kind="disk", name=row["full_path"], identity=row["full_path"])
    for kind in ("cluster", "volume", "affinity-rule", "group-set"):
        for row in lists.others[f"/{kind}s"]:
            yield Item(kind=kind.replace("-", " "), name=row["name"], identity=row["name"])
    for row in lists.others["/switches"]:
        yield Item(kind="switch", name=row["name"], identity=row["name"])


def _settings(lists: Lists, quorum: Row) -> Iterator[tuple[str, Row]]:
    def pick(row: Row, *keys: str) -> Row:
        return {key: row[key] for key in keys if key in row}

    properties = lists.others["/cluster/properties"]
    yield "the cluster", {row["name"]: row["value"] for row in properties if row["writable"]}
    yield "the quorum", pick(quorum, "mode")
    yield "the witness", pick(quorum.get("witness") or {}, "name")
    for node in lists.nodes:
        yield node["name"], pick(node, "weight", *HOST_SETTINGS)
        if node["connected"]:
            switches = [
                each["name"] for each in lists.others["/switches"] if node["name"] in each["nodes"]
            ]
            yield node["name"], {"switches": sorted(switches)}
    for vm in lists.vms:
        yield vm["name"], pick(vm, *VM_KEYS)
        devices = {
            "disk sizes": [disk["size_bytes"] for disk in vm["disks"]],
            "DVDs": [drive["path"] for drive in vm["drives"] if drive["kind"] != "disk"],
            "adapter count": len(vm["adapters"]),
        }
        yield vm["name"], devices
        for adapter in vm["adapters"]:
            yield f"adapter {adapter['number']} of {vm['name']}", pick(adapter, *ADAPTER_SETTINGS)
    for group in lists.groups:
        yield group["name"], group["settings"]
        for resource in group["resources"]:
            yield resource["name"], resource["settings"]
    for row in lists.others["/volumes"]:
        yield row["name"], pick(row, "maintenance", "redirected")
    for row in lists.others["/disks"]:
        if row["clustered"] and not row["volume"]:
            yield row["name"], pick(row, "maintenance", "role")
    for row in lists.others["/networks"]:
        yield f"network {row['name']}", pick(row, "role", "metric", "display_name")
