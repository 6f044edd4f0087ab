"""Routes agent connections and new clusters to the slots of a coordinator.

Slots are indexed from 0. The first one also keeps the nodes that no cluster has claimed.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from coordinator.requests import Declined
from protocol.error_codes import ErrorCode
from protocol.messages import Hello
from protocol.names import NodeName

SLOTS_MAX = 16


@dataclass(frozen=True, slots=True)
class SlotMatch:
    """What a slot's store knows about a connecting node."""

    node: bool
    """The slot's cluster has a node with the connecting node's name."""

    cluster: bool
    """The node's cluster id is that of the slot's current cluster or of a removed one."""


def route_connection(hello: Hello, matches: Sequence[SlotMatch], wanted_by: int = 0) -> int:
    """Return the slot for a connection. A store that knows the node overrides `wanted_by`.

    A node from an unknown cluster goes to the first slot, which rejects it.
    """
    for index, slot_match in enumerate(matches):
        if slot_match.node if hello.cluster is None else slot_match.cluster:
            return index
    return wanted_by if hello.cluster is None else 0


def nodes_to_reconnect(
    nodes: Collection[NodeName], free: Mapping[NodeName, int], to: int
) -> set[NodeName]:
    """Return which of `nodes` must reconnect to reach slot `to`.

    `free` maps each unclustered node to its current slot.
    """
    return {node for node in nodes if free.get(node, to) != to}


def slot_for_new_cluster(vacant: Sequence[bool], grows: bool) -> int | Declined:
    """Return the slot for a new cluster: the first vacant one, or a new one at the end.

    Coordinators that share a store have exactly one slot.
    """
    if True in vacant:
        return vacant.index(True)
    if not grows:
        message = (
            "Coordinators that share a store support only one cluster: join nodes to that one."
        )
        return Declined(ErrorCode.CLUSTER_EXISTS, message, is_lab_limit=True)
    if len(vacant) >= SLOTS_MAX:
        message = f"A coordinator supports at most {SLOTS_MAX} clusters: remove one first."
        return Declined(ErrorCode.TOO_MANY_CLUSTERS, message, is_lab_limit=True)
    return len(vacant)
