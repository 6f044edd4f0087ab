"""What clusters of one coordinator leave to each other: nodes, disks, and addresses of VMs."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from coordinator.requests import (
    AddClusterDisk,
    CreateVm,
    Declined,
    FormCluster,
    ImportVm,
    JoinNode,
    Request,
    SetProperties,
    SetProperty,
    SetQuorum,
    ValidateNodes,
)
from coordinator.store.cache import StoreCache
from coordinator.store.validation_row import Judged
from protocol.disks import DiskId, witness_disk
from protocol.names import NodeName


@dataclass(frozen=True, slots=True)
class Neighbours:
    """Of all other clusters: whose each node and each disk is, by the cluster's name."""

    names: tuple[str, ...] = ()
    nodes: dict[NodeName, str] = field(default_factory=dict)
    disks: dict[DiskId, str] = field(default_factory=dict)
    addresses: frozenset[str] = frozenset()
    judged: tuple[Judged, ...] = ()
    """Validations, which may have been of nodes that are free by now."""

    def why_named(self, name: str) -> Declined | None:
        """Why no cluster can be called so, whatever its capitals: another one is."""
        if name.lower() not in map(str.lower, self.names):
            return None
        message = f"There is a cluster {name} already: choose another name."
        return Declined(409, "cluster-exists", message)


def neighbours(books: Iterable[StoreCache], judged: Iterable[Judged] = ()) -> Neighbours:
    """What the clusters of these books have."""
    names: list[str] = []
    nodes: dict[NodeName, str] = {}
    disks: dict[DiskId, str] = {}
    addresses: set[str] = set()
    for cache in books:
        if cache.cluster is None:
            continue
        name = cache.cluster.name
        names.append(name)
        nodes |= dict.fromkeys(cache.nodes, name)
        disks |= dict.fromkeys(cache.disks, name)
        witness = None if cache.view is None else cache.view.view.votes.witness
        if witness is not None and (disk := witness_disk(witness.path)) is not None:
            disks[disk] = name
        addresses |= {vm.spec.address for vm in cache.vms.values() if vm.spec.address}
    return Neighbours(tuple(names), nodes, disks, frozenset(addresses), tuple(judged))


def nodes_wanted(request: Request) -> tuple[NodeName, ...]:
    """The nodes that are asked for by name and may still be free."""
    match request:
        case FormCluster(nodes=nodes) | ValidateNodes(nodes=nodes):
            return nodes
        case JoinNode(node):
            return (node,)
    return ()


def reaches_out(request: Request) -> bool:
    """Whether it may take what another cluster could take at the same moment: a node, a disk, the
    address of a VM, or a name.
    """
    match request:
        case SetProperty(name=name):
            return name.lower() == "name"
        case SetProperties(settings=settings):
            return any(name.lower() == "name" for name, _ in settings)
        case AddClusterDisk() | CreateVm() | ImportVm() | SetQuorum() | ValidateNodes():
            return True
    return bool(nodes_wanted(request))
