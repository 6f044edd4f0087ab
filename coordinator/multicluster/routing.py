"""Where one coordinator leads several clusters, each in a room of its own: whose a node's link is,
which links are called to another room, and where one more cluster is formed.

Rooms are named by their places, from 0; the first one has the nodes that nobody wants.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from coordinator.requests import Declined
from protocol.messages import Hello
from protocol.names import NodeName

ROOMS_MAX = 16


@dataclass(frozen=True, slots=True)
class Known:
    """What the store of a room has of a node that says Hello."""

    node: bool
    """A node of its cluster is called so."""

    cluster: bool
    """Its cluster is the one that the node is of, or was that until it was removed."""


def room_of(hello: Hello, known: Sequence[Known], wanted_by: int = 0) -> int:
    """Whose link it is. What a store has of the node counts more than who wants it; one that comes
    from a cluster that nobody knows is the first room's, which says so.
    """
    for place, one in enumerate(known):
        if one.node if hello.cluster is None else one.cluster:
            return place
    return wanted_by if hello.cluster is None else 0


def called(nodes: Collection[NodeName], free: Mapping[NodeName, int], to: int) -> set[NodeName]:
    """Which of `nodes` have to say Hello anew for the room `to` to have them. `free` tells whose
    the links of nodes of no cluster are.
    """
    return {node for node in nodes if free.get(node, to) != to}


def place_for_new(vacant: Sequence[bool], grows: bool) -> int | Declined:
    """Where one more cluster is formed: in the first room that leads none, or in a new one behind
    the last. Coordinators that share a store have one room, which does not grow.
    """
    if True in vacant:
        return vacant.index(True)
    if not grows:
        message = "Coordinators that share a store lead one cluster: join nodes to that."
        return Declined(409, "cluster-exists", message)
    if len(vacant) >= ROOMS_MAX:
        message = f"A coordinator leads at most {ROOMS_MAX} clusters: remove one first."
        return Declined(409, "too-many-clusters", message)
    return len(vacant)
