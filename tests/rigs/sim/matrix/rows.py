"""The rows of the matrix: every fault of the simulation, with its victim and duration.

A fault that is added to `NODE_FAULTS`, `LAB_FAULTS` or `STORAGE_FAULTS` becomes a row
automatically.
"""

import enum
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.cuts import Cut, cut_between, paths_between
from lab.verify.simulation.net import NetPath
from protocol.names import AttemptId, NodeName, VmName
from tests.rigs.sim.faults import operators
from tests.rigs.sim.faults.catalog import LAB_FAULTS, NODE_FAULTS, CancelMigration, Fault
from tests.rigs.sim.faults.network import Delay, Flap, LimitBandwidth, ResetConnection
from tests.rigs.sim.faults.storage import STORAGE_FAULTS

DEFAULT_DURATION_S = 9.0
"""The default duration of a fault: three leases."""

DURATIONS_S = {
    "kill": (0.3, DEFAULT_DURATION_S),
    "pause-agent": (1.0, 5.0, 20.0),
    "pause": (1.0, 5.0),
    "kill-coordinator": (0.3, DEFAULT_DURATION_S),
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


class Requirement(enum.Enum):
    """What the cluster must have for a fault to be possible."""

    NOTHING = "three nodes"
    WITNESS = "a witness with a vote"
    SPARE = "a node that may join"
    NETWORKS = "a dedicated migration network"
    SAN = "a shared volume with the VM's disk"


@dataclass(frozen=True, slots=True)
class Migration:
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
    def paths(self) -> tuple[NetPath, ...]:
        """The paths between source and target, on all networks."""
        ends = (self.source, self.target)
        return paths_between(self.cluster, ends, ends)


@dataclass(frozen=True, slots=True)
class FaultRow:
    """A row of the matrix.

    `may_lose_vm` lists the ends that can lose the VM to it, whatever the decision.
    """

    actor: str
    fault: str
    duration_s: float
    make: Callable[[Migration], Fault]
    requirement: Requirement = Requirement.NOTHING
    may_lose_vm: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        return f"{self.actor}: {self.fault}" + (
            f", {self.duration_s:g} s" if self.duration_s else ""
        )


# ---- faults from the simulation's catalog

NODE_STORAGE_FAULTS = ("cut-san", "cut-san-path", "stall-san-path", "preempt-key", "pause-in-write")
"""Storage faults that affect a given node. The others choose their own victim."""

COORDINATOR_FAULTS = (
    "kill-coordinator",
    "pause-coordinator",
    "pause-and-takeover",
    "takeover",
    "step-wall-clock",
)
OPERATOR_FAULTS = ("add-node", "set-quorum", "set-weight")


def _make_node_fault(actor: str, fault: str, migration: Migration) -> Fault:
    return NODE_FAULTS[fault](migration.cluster, migration.node(actor))


def _make_lab_fault(fault: str, migration: Migration) -> Fault:
    return LAB_FAULTS[fault](migration.cluster)


def _make_storage_fault(actor: str, fault: str, migration: Migration) -> Fault:
    return STORAGE_FAULTS[fault](migration.cluster, migration.node(actor))


def _catalog_rows() -> Iterator[FaultRow]:
    for fault in NODE_FAULTS:
        needs = Requirement.WITNESS if "witness" in fault else Requirement.NOTHING
        for actor in ENDS:
            for duration_s in DURATIONS_S.get(fault, (DEFAULT_DURATION_S,)):
                make = partial(_make_node_fault, actor, fault)
                yield FaultRow(actor, fault, duration_s, make, needs, (actor,))
    for fault in LAB_FAULTS:
        for duration_s in DURATIONS_S.get(fault, (DEFAULT_DURATION_S,)):
            yield _lab_row(fault, duration_s)
    for fault in STORAGE_FAULTS:
        if fault not in NODE_FAULTS and fault not in LAB_FAULTS:
            for actor in ENDS if fault in NODE_STORAGE_FAULTS else ("san",):
                make = partial(_make_storage_fault, actor, fault)
                yield FaultRow(actor, fault, DEFAULT_DURATION_S, make, Requirement.SAN, ENDS)


def _lab_row(fault: str, duration_s: float) -> FaultRow:
    make = partial(_make_lab_fault, fault)
    if "witness" in fault:
        return FaultRow("witness", fault, duration_s, make, Requirement.WITNESS)
    if fault in OPERATOR_FAULTS:
        return FaultRow("operators", fault, duration_s, make, Requirement.SPARE)
    is_coordinator_fault = fault in COORDINATOR_FAULTS or "store" in fault
    return FaultRow("coordinator" if is_coordinator_fault else "network", fault, duration_s, make)


# ---- faults that depend on the migration


def _cut_leader(migration: Migration) -> Fault:
    home, nodes = [migration.cluster.config.coordinator_hosts[0]], list(migration.cluster.machines)
    outbound, inbound = (
        paths_between(migration.cluster, home, nodes),
        paths_between(migration.cluster, nodes, home),
    )
    return Cut(migration.cluster, (*outbound, *inbound))


def _cut_one_way(actor: str, migration: Migration) -> Fault:
    """Drop what `actor` sends to the other end."""
    return Cut(
        migration.cluster,
        tuple(path for path in migration.paths if path[1] == migration.node(actor)),
    )


def _cut_network(network: str, migration: Migration) -> Fault:
    """Cut one network between all nodes. The coordinator stays reachable."""
    nodes = list(migration.cluster.machines)
    paths = paths_between(migration.cluster, nodes, nodes)
    return Cut(migration.cluster, tuple(path for path in paths if path[0] == network))


def _cut_pair(migration: Migration) -> Fault:
    return cut_between(migration.cluster, migration.source, migration.target)


def _drain(actor: str, migration: Migration) -> Fault:
    return operators.drain(migration.cluster, migration.node(actor))


MIGRATION_ROWS: tuple[FaultRow, ...] = (
    FaultRow("coordinator", "isolate", DEFAULT_DURATION_S, _cut_leader),
    FaultRow("network", "cut", 1.0, _cut_pair),
    # After a cut that lasts a lease, either end may have to leave the view.
    FaultRow("network", "cut", DEFAULT_DURATION_S, _cut_pair, may_lose_vm=ENDS),
    FaultRow(
        "network",
        "cut-to-target",
        DEFAULT_DURATION_S,
        partial(_cut_one_way, "source"),
        may_lose_vm=ENDS,
    ),
    FaultRow(
        "network",
        "cut-to-source",
        DEFAULT_DURATION_S,
        partial(_cut_one_way, "target"),
        may_lose_vm=ENDS,
    ),
    FaultRow(
        "network",
        "cut-migration-network",
        DEFAULT_DURATION_S,
        partial(_cut_network, "migration"),
        Requirement.NETWORKS,
    ),
    FaultRow(
        "network",
        "cut-heartbeat-network",
        DEFAULT_DURATION_S,
        partial(_cut_network, "lan"),
        Requirement.NETWORKS,
    ),
    FaultRow(
        "network",
        "flap",
        DEFAULT_DURATION_S,
        lambda migration: Flap(migration.cluster, migration.paths),
        may_lose_vm=ENDS,
    ),
    FaultRow(
        "network",
        "delay",
        DEFAULT_DURATION_S,
        lambda migration: Delay(migration.cluster, migration.paths),
    ),
    FaultRow(
        "network",
        "limit-bandwidth",
        DEFAULT_DURATION_S,
        lambda migration: LimitBandwidth(migration.cluster),
    ),
    FaultRow(
        "network",
        "reset-connection",
        0.0,
        lambda migration: ResetConnection(migration.cluster, migration.source, migration.attempt),
    ),
    FaultRow(
        "operators",
        "cancel",
        0.0,
        lambda migration: CancelMigration(migration.cluster, migration.attempt),
    ),
    FaultRow(
        "operators", "cancel-twice", 0.0, lambda a: operators.CancelTwice(a.cluster, a.attempt)
    ),
    FaultRow(
        "operators",
        "stop-vm",
        DEFAULT_DURATION_S,
        lambda a: operators.stop_vm(a.cluster, a.vm),
        may_lose_vm=ENDS,
    ),
    FaultRow(
        "operators",
        "migrate-back",
        DEFAULT_DURATION_S,
        lambda migration: operators.migrate_back(migration.cluster, migration.vm, migration.source),
        may_lose_vm=ENDS,
    ),
    FaultRow(
        "operators", "drain-source", DEFAULT_DURATION_S, partial(_drain, "source"), may_lose_vm=ENDS
    ),
    FaultRow(
        "operators", "drain-target", DEFAULT_DURATION_S, partial(_drain, "target"), may_lose_vm=ENDS
    ),
    FaultRow(
        "operators",
        "lengthen-leases",
        DEFAULT_DURATION_S,
        lambda migration: operators.lengthen_leases(migration.cluster),
    ),
)

ROWS: dict[str, FaultRow] = {
    row.name: row
    for actor in ACTORS
    for row in (*_catalog_rows(), *MIGRATION_ROWS)
    if row.actor == actor
}
"""All rows by name, grouped by actor."""
