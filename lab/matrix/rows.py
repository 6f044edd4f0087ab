"""The rows of the matrix: every fault of the simulation, with its victim and duration.

A fault that is added to `NODE_FAULTS`, `LAB_FAULTS` or `STORAGE_FAULTS` becomes a row
automatically.
"""

import enum
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from lab.simulation.cluster import SimCluster
from lab.simulation.faults import operators
from lab.simulation.faults.catalog import (
    LAB_FAULTS,
    NODE_FAULTS,
    CancelMigration,
    Cut,
    Fault,
    cut_between,
    ways_of,
)
from lab.simulation.faults.network import Flap, Late, Narrow, Reset
from lab.simulation.faults.storage import STORAGE_FAULTS
from lab.simulation.net import Way
from protocol.names import AttemptId, NodeName, VmName

USUAL_S = 9.0
"""The default duration of a fault: three leases."""

LENGTHS_S = {
    "kill": (0.3, USUAL_S),
    "pause-agent": (1.0, 5.0, 20.0),
    "pause": (1.0, 5.0),
    "kill-coordinator": (0.3, USUAL_S),
    "pause-coordinator": (1.0, 5.0, 20.0),
}
"""Durations below and above a lease, for the faults where that matters."""

ACTORS = {
    "source": "the node that the VM leaves",
    "target": "the node that receives the VM",
    "coordinator": "the leader and its connection to the store",
    "witness": "the disk or file share that has a vote",
    "network": "the links between source and target, or between all nodes",
    "san": "the shared disks",
    "operators": "operator requests during the migration",
}
ENDS = ("source", "target")


class Needs(enum.Enum):
    """What the cluster must have for a fault to be possible."""

    NOTHING = "three nodes"
    WITNESS = "a witness with a vote"
    SPARE = "a node that may join"
    NETWORKS = "a dedicated migration network"
    SAN = "a shared volume with the VM's disk"


@dataclass(frozen=True, slots=True)
class Aim:
    """The migration that a fault targets. `attempt` is 0 before the attempt is in the store."""

    cluster: SimCluster
    vm: VmName
    source: NodeName
    target: NodeName
    attempt: AttemptId

    def node(self, actor: str) -> NodeName:
        """Return the target node for the actor "target", and the source for all others."""
        return self.target if actor == "target" else self.source

    @property
    def ways(self) -> tuple[Way, ...]:
        """The paths between source and target, on all networks."""
        ends = (self.source, self.target)
        return ways_of(self.cluster, ends, ends)


@dataclass(frozen=True, slots=True)
class Hurt:
    """A row of the matrix.

    `may_lose_vm` lists the ends that can lose the VM to it, whatever the decision.
    """

    actor: str
    fault: str
    lasts_s: float
    make: Callable[[Aim], Fault]
    needs: Needs = Needs.NOTHING
    moves: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        return f"{self.actor}: {self.fault}" + (f", {self.lasts_s:g} s" if self.lasts_s else "")


# ---- faults from the simulation's catalog

OF_ONE_NODE = ("cut-san", "preempt-key", "pause-in-write")
"""Storage faults that affect a given node. The others choose their own victim."""

OF_COORDINATORS = (
    "kill-coordinator",
    "pause-coordinator",
    "pause-and-takeover",
    "takeover",
    "step-wall-clock",
)
OF_PEOPLE = ("add-node", "set-quorum", "set-weight")


def _of_node(actor: str, fault: str, aim: Aim) -> Fault:
    return NODE_FAULTS[fault](aim.cluster, aim.node(actor))


def _of_lab(fault: str, aim: Aim) -> Fault:
    return LAB_FAULTS[fault](aim.cluster)


def _of_storage(actor: str, fault: str, aim: Aim) -> Fault:
    return STORAGE_FAULTS[fault](aim.cluster, aim.node(actor))


def _known() -> Iterator[Hurt]:
    for fault in NODE_FAULTS:
        needs = Needs.WITNESS if "witness" in fault else Needs.NOTHING
        for actor in ENDS:
            for lasts_s in LENGTHS_S.get(fault, (USUAL_S,)):
                make = partial(_of_node, actor, fault)
                yield Hurt(actor, fault, lasts_s, make, needs, (actor,))
    for fault in LAB_FAULTS:
        for lasts_s in LENGTHS_S.get(fault, (USUAL_S,)):
            yield _lab_row(fault, lasts_s)
    for fault in STORAGE_FAULTS:
        if fault not in NODE_FAULTS and fault not in LAB_FAULTS:
            for actor in ENDS if fault in OF_ONE_NODE else ("san",):
                make = partial(_of_storage, actor, fault)
                yield Hurt(actor, fault, USUAL_S, make, Needs.SAN, ENDS)


def _lab_row(fault: str, lasts_s: float) -> Hurt:
    make = partial(_of_lab, fault)
    if "witness" in fault:
        return Hurt("witness", fault, lasts_s, make, Needs.WITNESS)
    if fault in OF_PEOPLE:
        return Hurt("operators", fault, lasts_s, make, Needs.SPARE)
    is_led = fault in OF_COORDINATORS or "store" in fault
    return Hurt("coordinator" if is_led else "network", fault, lasts_s, make)


# ---- faults that depend on the migration


def _cut_leader(aim: Aim) -> Fault:
    home, nodes = [aim.cluster.setting.homes[0]], list(aim.cluster.machines)
    there, back = ways_of(aim.cluster, home, nodes), ways_of(aim.cluster, nodes, home)
    return Cut(aim.cluster, (*there, *back))


def _cut_one_way(actor: str, aim: Aim) -> Fault:
    """Drop what `actor` sends to the other end."""
    return Cut(aim.cluster, tuple(way for way in aim.ways if way[1] == aim.node(actor)))


def _cut_network(network: str, aim: Aim) -> Fault:
    """Cut one network between all nodes. The coordinator stays reachable."""
    nodes = list(aim.cluster.machines)
    ways = ways_of(aim.cluster, nodes, nodes)
    return Cut(aim.cluster, tuple(way for way in ways if way[0] == network))


def _cut_pair(aim: Aim) -> Fault:
    return cut_between(aim.cluster, aim.source, aim.target)


def _drain(actor: str, aim: Aim) -> Fault:
    return operators.drain(aim.cluster, aim.node(actor))


OF_A_MIGRATION: tuple[Hurt, ...] = (
    Hurt("coordinator", "isolate", USUAL_S, _cut_leader),
    Hurt("network", "cut", 1.0, _cut_pair),
    # After a cut that lasts a lease, either end may have to leave the view.
    Hurt("network", "cut", USUAL_S, _cut_pair, moves=ENDS),
    Hurt("network", "cut-to-target", USUAL_S, partial(_cut_one_way, "source"), moves=ENDS),
    Hurt("network", "cut-to-source", USUAL_S, partial(_cut_one_way, "target"), moves=ENDS),
    Hurt(
        "network",
        "cut-migration-network",
        USUAL_S,
        partial(_cut_network, "migration"),
        Needs.NETWORKS,
    ),
    Hurt("network", "cut-heartbeat-network", USUAL_S, partial(_cut_network, "lan"), Needs.NETWORKS),
    Hurt("network", "flap", USUAL_S, lambda aim: Flap(aim.cluster, aim.ways), moves=ENDS),
    Hurt("network", "delay", USUAL_S, lambda aim: Late(aim.cluster, aim.ways)),
    Hurt("network", "limit-bandwidth", USUAL_S, lambda aim: Narrow(aim.cluster)),
    Hurt(
        "network", "reset-connection", 0.0, lambda aim: Reset(aim.cluster, aim.source, aim.attempt)
    ),
    Hurt("operators", "cancel", 0.0, lambda aim: CancelMigration(aim.cluster, aim.attempt)),
    Hurt("operators", "cancel-twice", 0.0, lambda a: operators.CancelTwice(a.cluster, a.attempt)),
    Hurt("operators", "stop-vm", USUAL_S, lambda a: operators.stop_vm(a.cluster, a.vm), moves=ENDS),
    Hurt(
        "operators",
        "migrate-back",
        USUAL_S,
        lambda aim: operators.send_back(aim.cluster, aim.vm, aim.source),
        moves=ENDS,
    ),
    Hurt("operators", "drain-source", USUAL_S, partial(_drain, "source"), moves=ENDS),
    Hurt("operators", "drain-target", USUAL_S, partial(_drain, "target"), moves=ENDS),
    Hurt("operators", "lengthen-leases", USUAL_S, lambda aim: operators.turn_clocks(aim.cluster)),
)

HURTS: dict[str, Hurt] = {
    hurt.name: hurt
    for actor in ACTORS
    for hurt in (*_known(), *OF_A_MIGRATION)
    if hurt.actor == actor
}
"""All rows by name, grouped by actor."""
