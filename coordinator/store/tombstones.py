"""What is remembered of VMs that were deleted, nodes that were evicted, and clusters that were
removed.
"""

from dataclasses import asdict, dataclass
from typing import Any

from coordinator.store.serialization import Data
from protocol.disks import DiskId
from protocol.names import ClusterId, Epoch, NodeName, Term, VmName


def deleted_key(vm: VmName) -> str:
    return f"deleted/{vm}"


def evicted_key(node: NodeName) -> str:
    return f"evicted/{node}"


def gone_cluster_key(cluster: ClusterId) -> str:
    return f"gone-cluster/{cluster}"


@dataclass(frozen=True, slots=True)
class DeletedRow:
    """What is left of a VM: nodes have seen its epochs up to this one and refuse them, and on these
    disks its files have still to be removed.
    """

    name: VmName
    epoch: Epoch
    files: tuple[DiskId, ...] = ()

    def data(self) -> dict[str, Any]:
        return {"name": self.name, "epoch": self.epoch, "files": list(self.files)}

    @staticmethod
    def read(data: Data) -> "DeletedRow":
        return DeletedRow(data["name"], data["epoch"], tuple(data.get("files", ())))


@dataclass(frozen=True, slots=True)
class EvictedRow:
    """A node that was evicted under this term, `at` this wall-clock time; it goes when the node
    joins again.
    """

    node: NodeName
    at: float
    term: Term = Term(0)

    def data(self) -> dict[str, Any]:
        return asdict(self)

    @staticmethod
    def read(data: Data) -> "EvictedRow":
        return EvictedRow(data["node"], data["at"], data.get("term", Term(0)))


@dataclass(frozen=True, slots=True)
class GoneClusterRow:
    """A cluster that was removed, `at` this wall-clock time. The row stays: a node that was away
    may come back at any time and has to be told.
    """

    id: ClusterId
    name: str
    at: float

    def data(self) -> dict[str, Any]:
        return asdict(self)

    @staticmethod
    def read(data: Data) -> "GoneClusterRow":
        return GoneClusterRow(data["id"], data["name"], data["at"])
