"""The simulation's faults by name, and those that affect links, coordinators and the store.

A fault counts only if it took effect: a cut must have blocked something, a frozen process must have
missed something, and a killed one must have been running.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import Protocol

from coordinator.requests import Accepted, CancelAttempt, JoinNode, Response
from lab.simulation.cluster import SimCluster
from lab.simulation.faults.clocks import SetWallClock, TurnClock
from lab.simulation.faults.nodes import (
    Freeze,
    KillAgent,
    KillFrozen,
    LoseState,
    LoseWorker,
    StorageFails,
)
from lab.simulation.faults.quorum import (
    SlyWitness,
    WitnessDown,
    evict,
    new_quorum,
    new_weight,
    stop_node,
    witness_of,
)
from lab.simulation.net import Way
from lab.simulation.store import Fate
from lab.simulation.witness import way_to
from protocol.names import AttemptId, NodeName

JOIN_AGAIN_S = 2.0


class Fault(Protocol):
    """A fault that can be injected and healed. `inject` returns False if it is not possible now."""

    def begin(self) -> bool: ...

    def end(self) -> None: ...

    def took_effect(self) -> bool: ...


@dataclass(slots=True)
class Cut:
    """Block a set of network paths."""

    cluster: SimCluster
    ways: tuple[Way, ...]
    before: int = 0

    def begin(self) -> bool:
        self.before = self._lost()
        for way in self.ways:
            self.cluster.net.cut(way)
        return bool(self.ways)

    def end(self) -> None:
        for way in self.ways:
            self.cluster.net.heal(way)

    def took_effect(self) -> bool:
        return self._lost() > self.before

    def _lost(self) -> int:
        return sum(self.cluster.net.lost[way] for way in self.ways)


@dataclass(slots=True)
class KillCoordinator:
    """SIGKILL the leader. Healing restarts it unless another coordinator is running."""

    cluster: SimCluster
    name: str = ""

    def begin(self) -> bool:
        place = self.cluster.coordinators[self.cluster.leader]
        if place.process is None or place.process.frozen:
            return False
        self.name = place.name
        place.kill()
        return True

    def end(self) -> None:
        self.cluster.start_a_coordinator(self.name)

    def took_effect(self) -> bool:
        return bool(self.name)


@dataclass(slots=True)
class PauseCoordinator:
    """SIGSTOP the leader. With `with_takeover`, start the other coordinator meanwhile."""

    cluster: SimCluster
    rival: bool
    name: str = ""
    before: int = 0

    def begin(self) -> bool:
        place = self.cluster.coordinators[self.cluster.leader]
        if place.process is None or place.process.frozen:
            return False
        self.name, self.before = place.name, self.cluster.held_up[place.name]
        place.freeze()
        if self.rival:
            self.cluster.coordinators[other_than(self.name)].start()
        return True

    def end(self) -> None:
        self.cluster.coordinators[self.name].thaw()

    def took_effect(self) -> bool:
        return self.cluster.held_up[self.name] > self.before


@dataclass(slots=True)
class Rival:
    """Start a second coordinator while the first one leads."""

    cluster: SimCluster
    name: str = ""
    term: int = 0

    def begin(self) -> bool:
        self.name = other_than(self.cluster.leader)
        place = self.cluster.coordinators[self.name]
        if place.process is not None:
            return False
        self.term = self.cluster.truth.term
        place.start()
        return True

    def end(self) -> None:
        """Do nothing: the new leader stays."""

    def took_effect(self) -> bool:
        return self.cluster.truth.term > self.term


@dataclass(slots=True)
class StoreOutage:
    """Drop all requests and responses between the leader and the store."""

    cluster: SimCluster
    name: str = ""
    before: int = 0

    def begin(self) -> bool:
        self.name = self.cluster.leader
        self.before = self._said_nothing()
        self.cluster.coordinators[self.name].store.begin_outage()
        return True

    def end(self) -> None:
        self.cluster.coordinators[self.name].store.end_outage()

    def took_effect(self) -> bool:
        return self._said_nothing() > self.before

    def _said_nothing(self) -> int:
        fates = self.cluster.coordinators[self.name].store.fates
        return sum(count for fate, count in fates.items() if fate is not Fate.ANSWERED)


@dataclass(slots=True)
class SlyStore:
    """Make half of the leader's store requests indefinite: lost, unanswered or applied late."""

    cluster: SimCluster
    name: str = ""
    before: int = 0

    def begin(self) -> bool:
        self.name = self.cluster.leader
        store = self.cluster.coordinators[self.name].store
        self.before = self._said_nothing()
        store.trouble = replace(
            store.trouble, answer_lost=0.2, request_lost=0.1, request_late=0.2, delay_s=(0.01, 0.5)
        )
        return True

    def end(self) -> None:
        self.cluster.coordinators[self.name].store.trouble = self.cluster.setting.trouble

    def took_effect(self) -> bool:
        return self._said_nothing() > self.before

    def _said_nothing(self) -> int:
        fates = self.cluster.coordinators[self.name].store.fates
        return sum(count for fate, count in fates.items() if fate is not Fate.ANSWERED)


@dataclass(slots=True)
class Storm:
    """Drop, delay and duplicate datagrams."""

    cluster: SimCluster
    before: int = 0

    def begin(self) -> bool:
        self.before = self.cluster.net.disturbed.total()
        self.cluster.net.weather = replace(
            self.cluster.setting.weather, loss=0.1, late=0.25, duplicates=0.25, late_s=5.0
        )
        return True

    def end(self) -> None:
        self.cluster.net.weather = self.cluster.setting.weather

    def took_effect(self) -> bool:
        return self.cluster.net.disturbed.total() > self.before + 5


@dataclass(slots=True)
class Join:
    """Add a spare node at a bad moment, which changes the votes."""

    cluster: SimCluster
    node: NodeName | None = None
    is_over: bool = False

    def begin(self) -> bool:
        spares = self.cluster.unjoined()
        if not spares:
            return False
        self.node = spares[0]
        self._ask()
        return True

    def _ask(self) -> None:
        """Retry until the node has joined: another membership change may be in progress."""
        if self.node in self.cluster.unjoined() and not self.is_over:
            self.cluster.ask(JoinNode(self.node))
            self.cluster.world.after(JOIN_AGAIN_S, self._ask)

    def end(self) -> None:
        """Stop retrying. A node that has joined stays."""
        self.is_over = True

    def took_effect(self) -> bool:
        return self.node is not None and self.node not in self.cluster.unjoined()


@dataclass(slots=True)
class CancelMigration:
    """Cancel the migration attempt."""

    cluster: SimCluster
    attempt: AttemptId
    accepted: bool = False

    def begin(self) -> bool:
        return self.cluster.ask(CancelAttempt(self.attempt), self._answered)

    def _answered(self, response: Response) -> None:
        self.accepted = isinstance(response, Accepted)

    def end(self) -> None:
        """Do nothing: a cancellation is instantaneous."""

    def took_effect(self) -> bool:
        return self.accepted


def other_than(coordinator: str) -> str:
    return "c2" if coordinator == "c1" else "c1"


def ways_of(
    cluster: SimCluster, senders: Iterable[str], receivers: Iterable[str]
) -> tuple[Way, ...]:
    """Return every path from one of `senders` to one of `receivers`, on all networks."""
    to = tuple(receivers)
    return tuple(
        (network, sender, receiver)
        for network in cluster.networks
        for sender in senders
        for receiver in to
        if sender != receiver
    )


def cut_off(cluster: SimCluster, node: NodeName) -> Cut:
    """Return a cut of all network traffic to and from the node."""
    others = cluster.hosts
    return Cut(cluster, (*ways_of(cluster, [node], others), *ways_of(cluster, others, [node])))


def cut_between(cluster: SimCluster, one: str, other: str) -> Cut:
    return Cut(cluster, (*ways_of(cluster, [one], [other]), *ways_of(cluster, [other], [one])))


def drop_outbound(cluster: SimCluster, node: NodeName) -> Cut:
    """Return a cut of everything that the node sends."""
    return Cut(cluster, ways_of(cluster, [node], cluster.hosts))


def drop_inbound(cluster: SimCluster, node: NodeName) -> Cut:
    """Return a cut of everything that is sent to the node."""
    return Cut(cluster, ways_of(cluster, cluster.hosts, [node]))


def cut_from_coordinators(cluster: SimCluster, node: NodeName) -> Cut:
    homes = cluster.setting.homes
    return Cut(cluster, (*ways_of(cluster, [node], homes), *ways_of(cluster, homes, [node])))


def cut_witness(cluster: SimCluster, node: NodeName) -> Cut:
    """Return a cut between the node and the witness. Other nodes are not affected."""
    return Cut(cluster, (way_to(node),) if witness_of(cluster) is not None else ())


NODE_FAULTS: dict[str, Callable[[SimCluster, NodeName], Fault]] = {
    "kill": KillAgent,
    "clock": TurnClock,
    "pause-agent": lambda cluster, node: Freeze(cluster, node, with_workers=False),
    "pause": lambda cluster, node: Freeze(cluster, node, with_workers=True),
    "kill-paused-agent": lambda cluster, node: KillFrozen(cluster, node, with_workers=False),
    "kill-paused-node": lambda cluster, node: KillFrozen(cluster, node, with_workers=True),
    "wipe-state": LoseState,
    "kill-guest": LoseWorker,
    "isolate": cut_off,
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
    "pause-coordinator": lambda cluster: PauseCoordinator(cluster, rival=False),
    "pause-and-takeover": lambda cluster: PauseCoordinator(cluster, rival=True),
    "takeover": Rival,
    "step-wall-clock": SetWallClock,
    "store-outage": StoreOutage,
    "faulty-store": SlyStore,
    "faulty-network": Storm,
    "add-node": Join,
    "witness-down": WitnessDown,
    "faulty-witness": SlyWitness,
    "set-quorum": new_quorum,
    "set-weight": new_weight,
}
"""Faults of shared components, and cluster-wide changes."""

ATTEMPT_FAULTS = ("cut", "cancel")
"""Faults that need a migration in progress."""

FAULTS = (*NODE_FAULTS, *LAB_FAULTS, *ATTEMPT_FAULTS)
"""Names from `lab.faults.catalog`. Seeds draw by position, so the order must not change."""
