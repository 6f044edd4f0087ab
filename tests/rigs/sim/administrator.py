"""Draws the requests with which an administrator changes the membership or the votes."""

from collections.abc import Callable, Mapping
from random import Random
from typing import Any

from coordinator.membership.evicting import EvictNode
from coordinator.membership.forming import JoinNode
from coordinator.membership.pauses import PauseNode, ResumeNode
from coordinator.membership.shutdown import StartCluster, StopCluster
from coordinator.membership.stopping import ShutDownNode, StartNode, StopNode
from coordinator.properties import SetProperty
from coordinator.quorum.force import ForceQuorum
from coordinator.quorum.reconfigure import SetQuorum, SetWeight
from coordinator.requests import Request
from lab.verify.simulation.cluster import WITNESS_BY_MODE, SimCluster
from protocol.names import NodeName, QuorumMode

QUORUM_PROPERTIES = {
    "DynamicQuorum": (0, 0, 1),
    "LowerQuorumPriorityNodeID": (0, 1, 2),
    "QuorumArbitrationTimeMax": (5, 20),
    "QuorumGraceTime": (0, 20),
}


def node_rows(cluster: SimCluster) -> dict[NodeName, Mapping[str, Any]]:
    rows = cluster.store.range("node/")
    return {row.value["name"]: row.value for row in rows if row.value}


def _node(cluster: SimCluster, random: Random, flag: str = "") -> NodeName:
    """Draw a configured node, if possible one whose row has the flag."""
    rows = node_rows(cluster)
    return random.choice([node for node in rows if rows[node].get(flag)] or list(rows))


def _set_quorum(cluster: SimCluster, random: Random) -> Request:
    mode = random.choice(list(QuorumMode))
    return SetQuorum(mode, WITNESS_BY_MODE[mode])


def _set_weight(cluster: SimCluster, random: Random) -> Request:
    node = _node(cluster, random)
    return SetWeight(node, 1 - node_rows(cluster)[node]["weight"])


def _set_property(cluster: SimCluster, random: Random) -> Request:
    name = random.choice(list(QUORUM_PROPERTIES))
    return SetProperty(name, random.choice(QUORUM_PROPERTIES[name]))


def _join(cluster: SimCluster, random: Random) -> Request:
    return JoinNode(random.choice(cluster.unjoined_nodes() or list(cluster.machines)))


def _force(cluster: SimCluster, random: Random) -> Request:
    """The caller must turn the other nodes off, as the request confirms."""
    nodes = {_node(cluster, random, "stopped") for _ in range(random.choice([1, 1, 2]))}
    return ForceQuorum(tuple(sorted(nodes)), confirmed=True)


GENERATORS: dict[type[Request], Callable[[SimCluster, Random], Request]] = {
    StopNode: lambda cluster, random: StopNode(_node(cluster, random)),
    ShutDownNode: lambda cluster, random: ShutDownNode(_node(cluster, random)),
    StartNode: lambda cluster, random: StartNode(_node(cluster, random, "stopped")),
    PauseNode: lambda cluster, random: PauseNode(_node(cluster, random), drain=True),
    ResumeNode: lambda cluster, random: ResumeNode(_node(cluster, random, "paused")),
    EvictNode: lambda cluster, random: EvictNode(_node(cluster, random, "paused")),
    JoinNode: _join,
    StopCluster: lambda cluster, random: StopCluster(),
    StartCluster: lambda cluster, random: StartCluster(),
    SetQuorum: _set_quorum,
    SetWeight: _set_weight,
    SetProperty: _set_property,
    ForceQuorum: _force,
}
"""A test requires an entry for each request of `coordinator.membership` and `.quorum`."""
