"""Checks that quorum is available and truthful, from the rows, the links and the leases alone."""

import itertools
import math
from collections.abc import Collection, Iterator

from coordinator.membership.evicting import EvictNode
from coordinator.membership.forming import JoinNode
from coordinator.membership.shutdown import StartCluster
from coordinator.quorum.force import ForceQuorum
from coordinator.quorum.reconfigure import SetQuorum, SetWeight
from coordinator.requests import Accepted, Request, Response
from coordinator.store.interface import Row
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.invariants.votes import Value
from lab.verify.simulation.violation import Violation, with_id
from lab.verify.simulation.witness import witness_path
from protocol.names import NodeName, QuorumMode
from protocol.windows.personalities import Feature
from tests.rigs.sim.administrator import node_rows

LEASE_SAMPLE_INTERVAL_S = 0.1
CONCURRENT_REQUEST_S = 0.5
"""A request that arrives while Stop-Cluster is being stored is still carried out."""


def cluster_row(cluster: SimCluster) -> Value:
    return cluster.store.get("cluster").value or {}


def _is_majority(config: Value, nodes: Collection[str]) -> bool:
    """Return whether the nodes have a majority, given the witness's vote."""
    votes = dict(config["votes"])
    present = sum(votes.get(node, 0) for node in nodes) + config["witness_votes"]
    return bool(2 * present > sum(votes.values()) + config["witness_votes"])


def _are_connected(cluster: SimCluster, host: str, other: str) -> bool:
    return host == other or any(
        not cluster.net.is_cut((network, host, other))
        and not cluster.net.is_cut((network, other, host))
        for network in cluster.networks
    )


class ViewChecker:
    """I35 and I36. Call `note_links` before each cut."""

    def __init__(self, cluster: SimCluster) -> None:
        self._cluster = cluster
        self._connected_at: dict[tuple[str, str], float] = {}
        self._votes = cluster.checker.view and cluster.checker.view["votes"]
        self._stopped_at = math.inf
        cluster.store.on_change("view", self._on_view)
        cluster.store.on_change("cluster", self._on_cluster)

    def note_links(self) -> None:
        for node, other in itertools.product(self._cluster.machines, repeat=2):
            if _are_connected(self._cluster, node, other):
                self._connected_at[node, other] = self._cluster.world.now

    def _on_cluster(self, _row: Row) -> None:
        is_stopped = cluster_row(self._cluster).get("stopped")
        self._stopped_at = (
            min(self._stopped_at, self._cluster.world.now) if is_stopped else math.inf
        )

    def _on_view(self, row: Row) -> None:
        view = row.value
        assert view is not None
        before = self._votes
        self._votes = view["votes"]
        if view["held"]:
            self._check_voters_reach_each_other(view)
        if before == view["votes"] or view["votes"]["forced"]:
            return
        if self._cluster.world.now > self._stopped_at + CONCURRENT_REQUEST_S:
            raise Violation("I36", f"view {view['number']} changes the votes of a stopped cluster")

    def _check_voters_reach_each_other(self, view: Value) -> None:
        """A node notices a cut within a lease period, and its report counts for another."""
        self.note_links()
        timing = self._cluster.config.timing
        since = self._cluster.world.now - 2 * timing.grant_s - timing.delay_s
        nodes = [member["node"] for member in view["members"]]
        for node in nodes:
            side = [
                peer for peer in nodes if self._connected_at.get((node, peer), -math.inf) > since
            ]
            if _is_majority(view["votes"], side):
                return
        raise Violation("I35", f"no member of view {view['number']} reaches a quorum of its voters")


def check_response(cluster: SimCluster, request: Request, response: Response) -> None:
    """I37: what was accepted holds. An internal error ends the simulation by itself."""
    if isinstance(response, Accepted) and not _holds(cluster, request):
        raise Violation("I37", f"{request} was accepted, but does not hold")


def _holds(cluster: SimCluster, request: Request) -> bool:
    rows = node_rows(cluster)
    view = cluster.store.get("view").value
    assert view is not None
    votes = view["held_view"]["votes"]
    match request:
        case ForceQuorum(nodes):
            are_started = not any(rows[node]["stopped"] for node in nodes)
            return are_started and sorted(dict(votes["votes"])) == sorted(nodes)
        case SetQuorum(mode):
            return bool(votes["mode"] == mode.value)
        case SetWeight(node, weight):
            return bool(rows[node]["weight"] == weight)
        case EvictNode(node):
            return node not in rows and node not in dict(votes["votes"])
        case JoinNode(node):
            return node in rows
        case StartCluster():
            return not any(row.get("stopped") for row in (cluster_row(cluster), *rows.values()))
    return True  # the others are answered when they begin


def check_no_guest_pauses(cluster: SimCluster, watch_s: float) -> None:
    """L17: call this after a planned operation on a healthy cluster."""

    def without_lease() -> list[NodeName]:
        return [
            node
            for node, machine in cluster.machines.items()
            if machine.agent and machine.workers and machine.agent.lease.end_s <= machine.clock.now
        ]

    world = cluster.world
    world.run_while(lambda: not without_lease(), world.now + watch_s, LEASE_SAMPLE_INTERVAL_S)
    if nodes := without_lease():
        raise Violation("L17", f"a planned operation has paused the guests of {nodes[0]}")


def check_change_ends(cluster: SimCluster) -> None:
    """L19 under lasting faults: no view waits for nodes that are not needed."""
    view = cluster.checker.view
    assert view is not None
    rows = node_rows(cluster)
    running = [
        node
        for node, machine in cluster.machines.items()
        if machine.agent and not machine.agent.frozen and node in rows
    ]
    hosts = [*running, *cluster.config.coordinator_hosts]
    has_other_faults = (
        any(witness.is_down for witness in cluster.witnesses.values())
        or any(cluster.net.is_cut(witness_path(node)) for node in running)
        or not all(_are_connected(cluster, *pair) for pair in itertools.combinations(hosts, 2))
    )
    started = [node for node in running if not rows[node]["stopped"]]
    if view["held"] or has_other_faults or not started:
        return
    if all(_is_majority(each["votes"], started) for each in (view, view["held_view"])):
        raise Violation("L19", f"view {view['number']} stays pending, but {started} have quorum")


def vote_problems(cluster: SimCluster) -> Iterator[str]:
    """L19: once every node is back, the votes are those that the configuration gives."""
    assert cluster.checker.view is not None
    config = cluster.checker.view["votes"]
    personality = cluster.config.personality
    weights = {node: row["weight"] for node, row in node_rows(cluster).items()}
    total = sum(weights.values()) + bool(config["witness"])
    is_dynamic = dict(cluster_row(cluster)["properties"]).get("DynamicQuorum", 1)
    if config["mode"] == QuorumMode.DISK_ONLY.value:
        total = 1
    elif is_dynamic and personality.supports(Feature.DYNAMIC_WITNESS) and total % 2 == 0:
        total -= 1
    votes = dict(config["votes"])
    if config["forced"]:
        yield with_id("L19", "quorum is still forced")
    elif sum(votes.values()) + config["witness_votes"] != total:
        yield with_id("L19", f"the votes are {config}, and should be {total} in all")
    elif any(count > weights.get(node, 0) for node, count in votes.items()):
        yield with_id("L19", f"the votes {votes} exceed the weights {weights}")
