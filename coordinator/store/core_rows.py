"""The stored state of the two core groups, which is part of the cluster's row."""

from dataclasses import dataclass

from protocol.names import NodeName
from protocol.records import (
    Record,
    SortedPairs,
)


@dataclass(frozen=True, slots=True)
class CoreGroupRow(Record):
    """`Cluster Group` or `Available Storage`.

    `owner` is None until the group first moves, and then means the node with the lowest id.
    `offline` lists the resources that an operator took offline; a disk has that in its own row.
    """

    owner: NodeName | None = None
    offline: tuple[str, ...] = ()
    description: str = ""
    preferred: tuple[NodeName, ...] = ()
    labels: SortedPairs[str] = ()
    """The default name and the present name of each resource that an operator renamed."""

    awaits_witness: bool = False
    """The group was moved on purpose, and its new owner has yet to take the witness over."""
