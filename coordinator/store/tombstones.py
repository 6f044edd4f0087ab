"""Tombstones of deleted VMs, evicted nodes and removed clusters."""

from dataclasses import dataclass

from protocol.disks import DiskId
from protocol.names import ClusterId, Epoch, NodeName, Term, VmName
from protocol.records import (
    Always,
    Record,
)


def deleted_key(vm: VmName) -> str:
    return f"deleted/{vm}"


def evicted_key(node: NodeName) -> str:
    return f"evicted/{node}"


def cluster_tombstone_key(cluster: ClusterId) -> str:
    return f"gone-cluster/{cluster}"


@dataclass(frozen=True, slots=True)
class DeletedRow(Record):
    """Tombstone of a deleted VM.

    Nodes reject its epochs up to `epoch`. `files` lists the disks from which its files must still
    be deleted. After a failed import, those are `only` the files and folders that it creates.
    `disks` has the paths of its virtual disks on each of those disks. It is None before 0.4.0.
    """

    name: VmName
    epoch: Epoch
    files: Always[tuple[DiskId, ...]] = ()
    only: tuple[str, ...] = ()
    disks: tuple[tuple[DiskId, str], ...] | None = None

    def __post_init__(self) -> None:
        if self.only and not self.files:  # the limit ends with the deletion that it applies to
            object.__setattr__(self, "only", ())
        if not self.files:
            object.__setattr__(self, "disks", None)


@dataclass(frozen=True, slots=True)
class EvictedRow(Record):
    """Tombstone of a node evicted in `term`, at steady time `at`. Deleted when it rejoins."""

    node: NodeName
    at: float
    term: Always[Term] = Term(0)


@dataclass(frozen=True, slots=True)
class ClusterTombstone(Record):
    """Tombstone of a cluster removed at wall-clock time `at`.

    It is kept forever, because a node that was offline may return at any time and must be notified.
    """

    id: ClusterId
    name: str
    at: float
