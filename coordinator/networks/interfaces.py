"""Derives the state of a network and its interfaces from node states and route reports.

A fault is located if nobody reaches an interface while others reach each other; that interface is
Failed. If a fault cannot be located, every interface that misses a peer is Unreachable.
"""

import enum
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from protocol.names import NodeName


class NetworkState(enum.Enum):
    """The state of a network, under its Windows name."""

    UNAVAILABLE = "Unavailable"
    DOWN = "Down"
    PARTITIONED = "Partitioned"
    UP = "Up"
    UNKNOWN = "Unknown"
    """Shown by a coordinator that does not lead."""


class InterfaceState(enum.Enum):
    """The state of one node's interface on one network."""

    UNAVAILABLE = "Unavailable"
    FAILED = "Failed"
    UNREACHABLE = "Unreachable"
    UP = "Up"
    UNKNOWN = "Unknown"
    """Shown by a coordinator that does not lead."""


@dataclass(frozen=True, slots=True)
class PathReport:
    """A report by `node` of whether its route to `peer` on the network is up."""

    node: NodeName
    peer: NodeName
    up: bool


@dataclass(frozen=True, slots=True)
class NetworkHealth:
    """The state of a network and of each interface on it."""

    network: NetworkState
    interfaces: Mapping[NodeName, InterfaceState]


def network_health(nodes: Mapping[NodeName, bool], reports: Iterable[PathReport]) -> NetworkHealth:
    """Compute the states. `nodes` maps each node with an interface to whether it is up.

    If two reports on a path disagree, the path is down. Paths without reports are ignored.
    """
    up_nodes = {node for node, up in nodes.items() if up}
    relevant = [
        r for r in reports if r.node != r.peer and r.node in up_nodes and r.peer in up_nodes
    ]
    broken = {frozenset((r.node, r.peer)) for r in relevant if not r.up}
    working = {frozenset((r.node, r.peer)) for r in relevant if r.up} - broken
    reached = {node for path in working for node in path}
    missed = {node for path in broken for node in path}
    located = (missed - reached) if working else set()
    unreachable = {node for path in broken if path.isdisjoint(located) for node in path}
    interfaces = {
        node: _interface_state(node in up_nodes, node in located, node in unreachable)
        for node in sorted(nodes)
    }
    return NetworkHealth(
        _network_state(up_nodes, any(r.up for r in relevant), bool(unreachable)), interfaces
    )


def _interface_state(is_up: bool, is_located: bool, is_unreachable: bool) -> InterfaceState:
    if not is_up:
        return InterfaceState.UNAVAILABLE
    if is_located:
        return InterfaceState.FAILED
    return InterfaceState.UNREACHABLE if is_unreachable else InterfaceState.UP


def _network_state(up_nodes: set[NodeName], any_route_up: bool, is_broken: bool) -> NetworkState:
    if not up_nodes:
        return NetworkState.UNAVAILABLE
    if not is_broken:
        return NetworkState.UP
    return NetworkState.PARTITIONED if any_route_up else NetworkState.DOWN
