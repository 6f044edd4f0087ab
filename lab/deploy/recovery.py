"""What a cluster still lacks after its programs have started again."""

from dataclasses import dataclass

from cli.io.client import Client
from protocol.api.nodes import Node
from protocol.api.vms import Vm
from protocol.vm_files import node_of


@dataclass(frozen=True, slots=True)
class Pending:
    """The nodes that are not members again, and the VMs that should run but do not."""

    has_leader: bool = True
    nodes: tuple[str, ...] = ()
    vms: tuple[Vm, ...] = ()


async def read_pending(api: Client) -> Pending:
    status = await api.get("/status")
    if status["leader"] is None:
        return Pending(has_leader=False)
    if status["cluster"] is None or status["state"] != "Running":
        return Pending()
    nodes = await api.nodes()
    absent = (node["name"] for node in nodes if not (node["stopped"] or _is_back(node)))
    # A VM that is tied to a stopped, paused or evicted node starts only once an operator has acted.
    hosts = {node["name"] for node in nodes if not (node["stopped"] or node["paused"])}
    vms = [
        vm
        for vm in await api.vms()
        if vm["wish"] == "on" and not (vm["running"] or vm["paused"])
        if vm["highly_available"] or _nodes_of(vm) <= hosts
    ]
    return Pending(nodes=tuple(absent), vms=tuple(vms))


async def describe_pending(api: Client) -> str:
    """Return what is still expected to come back, or ""."""
    pending = await read_pending(api)
    if not pending.has_leader:
        return "a leader"
    vms = [vm["name"] for vm in pending.vms if vm["state"] != "Failed"]
    return ", ".join([*pending.nodes, *vms])


def _is_back(node: Node) -> bool:
    """Return whether the node is a member again, with the lease that it needs to take VMs."""
    return node["connected"] and node["state"] in ("Up", "Paused") and bool(node["lease_s"])


def _nodes_of(vm: Vm) -> set[str]:
    """Return the VM's owner, and the node whose local storage has files of it."""
    places = (vm["home"], *(disk["volume"] for disk in vm["disks"]))
    return {vm["node"], *filter(None, map(node_of, places))}
