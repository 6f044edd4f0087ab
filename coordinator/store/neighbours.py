"""Resources that the clusters of one coordinator must not share: nodes, disks, VM addresses."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from coordinator.requests import Declined
from coordinator.store.cache import StoreCache
from coordinator.store.validation_row import ValidationSummary
from protocol.disks import DiskId, witness_disk
from protocol.error_codes import ErrorCode
from protocol.names import NodeName
from protocol.naming import HOST_NAME_HINT, is_host_name, spellings


@dataclass(frozen=True, slots=True)
class Neighbours:
    """What all other clusters hold. `nodes` and `disks` map to the owning cluster's name."""

    names: tuple[str, ...] = ()
    nodes: dict[NodeName, str] = field(default_factory=dict)
    disks: dict[DiskId, str] = field(default_factory=dict)
    addresses: frozenset[str] = frozenset()
    validations: tuple[ValidationSummary, ...] = ()
    """The other clusters' validations, which may cover nodes that have since become free."""

    def check_name(self, name: str) -> Declined | None:
        """Decline a new name that is invalid, or that another cluster has in any spelling."""
        if not is_host_name(name):
            message = f"Invalid cluster name {name!r}: {HOST_NAME_HINT}."
            is_valid_on_windows = name.replace("_", "").replace("-", "").isalnum()
            return Declined(ErrorCode.BAD_CLUSTER, message, is_lab_limit=is_valid_on_windows)
        if not spellings(name, self.names):
            return None
        message = f"Cluster {name} already exists: choose another name."
        return Declined(ErrorCode.CLUSTER_EXISTS, message)


def collect_neighbours(
    caches: Iterable[StoreCache], validations: Iterable[ValidationSummary] = ()
) -> Neighbours:
    """Collect the resources held by the clusters in the given caches."""
    names: list[str] = []
    nodes: dict[NodeName, str] = {}
    disks: dict[DiskId, str] = {}
    addresses: set[str] = set()
    for cache in caches:
        if cache.cluster is None:
            continue
        name = cache.cluster.name
        names.append(name)
        nodes |= dict.fromkeys(cache.nodes, name)
        disks |= dict.fromkeys(cache.disks, name)
        witness = None if cache.view is None else cache.view.view.votes.witness
        if witness is not None and (disk := witness_disk(witness.path)) is not None:
            disks[disk] = name
        addresses |= cache.vm_index.by_address.keys()
    return Neighbours(tuple(names), nodes, disks, frozenset(addresses), tuple(validations))
