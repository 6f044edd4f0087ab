"""The simulation's faults by name, and those that affect links, coordinators and the store.

A fault counts only if it took effect: a cut must have blocked something, a frozen process must have
missed something, and a killed one must have been running.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Protocol

from coordinator.membership.forming import JoinNode
from coordinator.migration.attempts import CancelAttempt
from coordinator.requests import Accepted, Response
from lab.verify.simulation.cluster import SimCluster, other_coordinator
from lab.verify.simulation.cuts import Cut, drop_inbound, drop_outbound, isolate, paths_between
from lab.verify.simulation.store import Outcome
from lab.verify.simulation.witness import witness_path
from protocol.names import AttemptId, NodeName
from tests.rigs.sim.faults.clocks import ClockDrift, StepWallClock
from tests.rigs.sim.faults.nodes import (
    CrashWorker,
    Freeze,
    KillAgent,
    KillFrozen,
    StorageFails,
    WipeState,
)
from tests.rigs.sim.faults.quorum import (
    FaultyWitness,
    WitnessDown,
    change_quorum,
    change_weight,
    current_witness,
    evict,
    stop_node,
)

JOIN_RETRY_S = 2.0


class Fault(Protocol):
    """A fault that can be injected and healed. `inject` returns False if it is not possible now."""

    def inject(self) -> bool: ...

    def heal(self) -> None: ...

    def took_effect(self) -> bool: ...


@dataclass(slots=True)
class KillCoordinator:
    """SIGKILL the leader. Healing restarts it unless another coordinator is running."""

    cluster: SimCluster
    name: str = ""

    def inject(self) -> bool:
        coordinator = self.cluster.coordinators[self.cluster.leader]
        if coordinator.process is None or coordinator.process.frozen:
            return False
        self.name = coordinator.name
        coordinator.kill()
        return True

    def heal(self) -> None:
        self.cluster.ensure_coordinator(self.name)

    def took_effect(self) -> bool:
        return bool(self.name)


@dataclass(slots=True)
class PauseCoordinator:
    """SIGSTOP the leader. With `with_takeover`, start the other coordinator meanwhile."""

    cluster: SimCluster
    with_takeover: bool
    name: str = ""
    before: int = 0

    def inject(self) -> bool:
        coordinator = self.cluster.coordinators[self.cluster.leader]
        if coordinator.process is None or coordinator.process.frozen:
            return False
        self.name, self.before = coordinator.name, self.cluster.delayed[coordinator.name]
        coordinator.freeze()
        if self.with_takeover:
            self.cluster.coordinators[other_coordinator(self.name)].start()
        return True

    def heal(self) -> None:
        self.cluster.coordinators[self.name].thaw()

    def took_effect(self) -> bool:
        return self.cluster.delayed[self.name] > self.before


@dataclass(slots=True)
class Takeover:
    """Start a second coordinator while the first one leads."""

    cluster: SimCluster
    name: str = ""
    term: int = 0

    def inject(self) -> bool:
        self.name = other_coordinator(self.cluster.leader)
        coordinator = self.cluster.coordinators[self.name]
        if coordinator.process is not None:
            return False
        self.term = self.cluster.store.term
        coordinator.start()
        return True

    def heal(self) -> None:
        """Do nothing: the new leader stays."""

    def took_effect(self) -> bool:
        return self.cluster.store.term > self.term


@dataclass(slots=True)
class StoreOutage:
    """Drop all requests and responses between the leader and the store."""

    cluster: SimCluster
    name: str = ""
    before: int = 0

    def inject(self) -> bool:
        self.name = self.cluster.leader
        self.before = self._indefinite_count()
        self.cluster.coordinators[self.name].store.begin_outage()
        return True

    def heal(self) -> None:
        self.cluster.coordinators[self.name].store.end_outage()

    def took_effect(self) -> bool:
        return self._indefinite_count() > self.before

    def _indefinite_count(self) -> int:
        outcomes = self.cluster.coordinators[self.name].store.outcomes
        return sum(count for outcome, count in outcomes.items() if outcome is not Outcome.ANSWERED)


@dataclass(slots=True)
class FaultyStore:
    """Make half of the leader's store requests indefinite: lost, unanswered or applied late."""

    cluster: SimCluster
    name: str = ""
    before: int = 0

    def inject(self) -> bool:
        self.name = self.cluster.leader
        store = self.cluster.coordinators[self.name].store
        self.before = self._indefinite_count()
        store.noise = replace(
            store.noise, answer_lost=0.2, request_lost=0.1, request_late=0.2, delay_s=(0.01, 0.5)
        )
        return True

    def heal(self) -> None:
        self.cluster.coordinators[self.name].store.noise = self.cluster.config.store_noise

    def took_effect(self) -> bool:
        return self._indefinite_count() > self.before

    def _indefinite_count(self) -> int:
        outcomes = self.cluster.coordinators[self.name].store.outcomes
        return sum(count for outcome, count in outcomes.items() if outcome is not Outcome.ANSWERED)


@dataclass(slots=True)
class FaultyNetwork:
    """Drop, delay and duplicate datagrams."""

    cluster: SimCluster
    before: int = 0

    def inject(self) -> bool:
        self.before = self.cluster.net.disruption_counts.total()
        self.cluster.net.noise = replace(
            self.cluster.config.network_noise, loss=0.1, late=0.25, duplicates=0.25, late_s=5.0
        )
        return True

    def heal(self) -> None:
        self.cluster.net.noise = self.cluster.config.network_noise

    def took_effect(self) -> bool:
        return self.cluster.net.disruption_counts.total() > self.before + 5


@dataclass(slots=True)
class AddNode:
    """Add a spare node at a bad moment, which changes the votes."""

    cluster: SimCluster
    node: NodeName | None = None
    is_over: bool = False

    def inject(self) -> bool:
        spares = self.cluster.unjoined_nodes()
        if not spares:
            return False
        self.node = spares[0]
        self._submit()
        return True

    def _submit(self) -> None:
        """Retry until the node has joined: another membership change may be in progress."""
        if self.node in self.cluster.unjoined_nodes() and not self.is_over:
            self.cluster.submit(JoinNode(self.node))
            self.cluster.world.after(JOIN_RETRY_S, self._submit)

    def heal(self) -> None:
        """Stop retrying. A node that has joined stays."""
        self.is_over = True

    def took_effect(self) -> bool:
        return self.node is not None and self.node not in self.cluster.unjoined_nodes()


@dataclass(slots=True)
class CancelMigration:
    """Cancel the migration attempt."""

    cluster: SimCluster
    attempt: AttemptId
    accepted: bool = False

    def inject(self) -> bool:
        return self.cluster.submit(CancelAttempt(self.attempt), self._on_response)

    def _on_response(self, response: Response) -> None:
        self.accepted = isinstance(response, Accepted)

    def heal(self) -> None:
        """Do nothing: a cancellation is instantaneous."""

    def took_effect(self) -> bool:
        return self.accepted


def cut_from_coordinators(cluster: SimCluster, node: NodeName) -> Cut:
    coordinator_hosts = cluster.config.coordinator_hosts
    return Cut(
        cluster,
        (
            *paths_between(cluster, [node], coordinator_hosts),
            *paths_between(cluster, coordinator_hosts, [node]),
        ),
    )


def cut_witness(cluster: SimCluster, node: NodeName) -> Cut:
    """Return a cut between the node and the witness. Other nodes are not affected."""
    return Cut(cluster, (witness_path(node),) if current_witness(cluster) is not None else ())


NODE_FAULTS: dict[str, Callable[[SimCluster, NodeName], Fault]] = {
    "kill": KillAgent,
    "clock": ClockDrift,
    "pause-agent": lambda cluster, node: Freeze(cluster, node, with_workers=False),
    "pause": lambda cluster, node: Freeze(cluster, node, with_workers=True),
    "kill-paused-agent": lambda cluster, node: KillFrozen(cluster, node, with_workers=False),
    "kill-paused-node": lambda cluster, node: KillFrozen(cluster, node, with_workers=True),
    "wipe-state": WipeState,
    "kill-guest": CrashWorker,
    "isolate": isolate,
    "drop-outbound": drop_outbound,
    "drop-inbound": drop_inbound,
    "cut-coordinator": cut_from_coordinators,
    "storage-fails": StorageFails,
    "cut-witness": cut_witness,
    "evict": evict,
    "stop-node": stop_node,
}
"""Faults that target one node."""

LAB_FAULTS: dict[str, Callable[[SimCluster], Fault]] = {
    "kill-coordinator": KillCoordinator,
    "pause-coordinator": lambda cluster: PauseCoordinator(cluster, with_takeover=False),
    "pause-and-takeover": lambda cluster: PauseCoordinator(cluster, with_takeover=True),
    "takeover": Takeover,
    "step-wall-clock": StepWallClock,
    "store-outage": StoreOutage,
    "faulty-store": FaultyStore,
    "faulty-network": FaultyNetwork,
    "add-node": AddNode,
    "witness-down": WitnessDown,
    "faulty-witness": FaultyWitness,
    "set-quorum": change_quorum,
    "set-weight": change_weight,
}
"""Faults of shared components, and cluster-wide changes."""

ATTEMPT_FAULTS = ("cut", "cancel")
"""Faults that need a migration in progress."""

FAULTS = (*NODE_FAULTS, *LAB_FAULTS, *ATTEMPT_FAULTS)
"""Names from `lab.faults.catalog`. Seeds draw by position, so the order must not change."""
