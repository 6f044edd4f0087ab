"""Witness faults, and badly timed operator changes to votes and membership."""

from dataclasses import dataclass, field, replace
from random import Random

from coordinator.requests import (
    Accepted,
    EvictNode,
    Request,
    Response,
    SetQuorum,
    SetWeight,
    StartNode,
    StopNode,
)
from lab.simulation.cluster import WITNESS_OF, SimCluster
from lab.simulation.store import Fate
from lab.simulation.witness import SimWitness
from protocol.names import NodeName, QuorumMode

ASK_AGAIN_S = 2.0


def witness_of(cluster: SimCluster) -> SimWitness | None:
    """Return the witness of the latest view, or None."""
    view = cluster.checker.view
    witness = None if view is None else view["votes"]["witness"]
    return None if witness is None else cluster.witnesses[witness[2]]


@dataclass(slots=True)
class WitnessDown:
    """Make the witness unreachable for all nodes."""

    cluster: SimCluster
    witness: SimWitness | None = None
    before: int = 0

    def begin(self) -> bool:
        witness = witness_of(self.cluster)
        if witness is None or witness.is_down:
            return False
        self.witness, self.before = witness, witness.fates[Fate.CUT_OFF]
        witness.is_down = True
        return True

    def end(self) -> None:
        if self.witness is not None:
            self.witness.is_down = False

    def took_effect(self) -> bool:
        return self.witness is not None and self.witness.fates[Fate.CUT_OFF] > self.before


@dataclass(slots=True)
class SlyWitness:
    """Lose witness requests and responses, and apply writes after their writer has timed out."""

    cluster: SimCluster
    witness: SimWitness | None = None
    before: int = 0

    def begin(self) -> bool:
        self.witness = witness_of(self.cluster)
        if self.witness is None:
            return False
        self.before = self._said_nothing()
        self.witness.trouble = replace(
            self.witness.trouble,
            answer_lost=0.3,
            request_lost=0.1,
            request_late=0.2,
            delay_s=(0.01, 0.5),
        )
        return True

    def end(self) -> None:
        if self.witness is not None:
            self.witness.trouble = SimWitness.CALM

    def took_effect(self) -> bool:
        return self._said_nothing() > self.before

    def _said_nothing(self) -> int:
        if self.witness is None:
            return 0
        return sum(n for fate, n in self.witness.fates.items() if fate is not Fate.ANSWERED)


@dataclass(slots=True)
class Change:
    """Operator requests at a bad moment.

    They are submitted in order, each retried until it is accepted or the fault is healed.
    """

    cluster: SimCluster
    todo: list[Request]
    undo: list[Request] = field(default_factory=list)
    accepted: int = 0
    is_over: bool = False

    def begin(self) -> bool:
        if not self.todo:
            return False
        self._ask()
        return True

    def _ask(self) -> None:
        if self.todo and not self.is_over:
            self.cluster.ask(self.todo[0], self._answered)
            self.cluster.world.after(ASK_AGAIN_S, self._ask)

    def _answered(self, response: Response) -> None:
        if isinstance(response, Accepted) and self.todo:
            self.accepted += 1
            self.todo.pop(0)

    def end(self) -> None:
        """Stop retrying and submit the `undo` requests. All other changes stay."""
        self.is_over = True
        for request in self.undo:
            self.cluster.ask(request)

    def took_effect(self) -> bool:
        return self.accepted > 0


def new_quorum(cluster: SimCluster) -> Change:
    """Switch to another quorum mode, with the witness that it needs."""
    view, random = cluster.checker.view, _random(cluster)
    mode = None if view is None else view["votes"]["mode"]
    modes = [other for other in QuorumMode if other.value != mode]
    if mode not in (QuorumMode.NODE_AND_DISK.value, QuorumMode.DISK_ONLY.value):
        modes.remove(QuorumMode.DISK_ONLY)  # disk-only needs a disk that already has a vote
    chosen = random.choice(modes)
    return Change(cluster, [SetQuorum(chosen, WITNESS_OF[chosen])])


def new_weight(cluster: SimCluster) -> Change:
    """Toggle the vote of a random node."""
    view, random = cluster.checker.view, _random(cluster)
    if view is None:
        return Change(cluster, [])
    node, votes = random.choice(sorted(map(tuple, view["votes"]["votes"])))
    return Change(cluster, [SetWeight(NodeName(node), 0 if votes else 1)])


def evict(cluster: SimCluster, node: NodeName) -> Change:
    """Evict a node. `Operators` adds it again later."""
    return Change(cluster, [EvictNode(node)])


def stop_node(cluster: SimCluster, node: NodeName) -> Change:
    """Stop a node's cluster service. Healing starts it again."""
    return Change(cluster, [StopNode(node)], [StartNode(node)])


def _random(cluster: SimCluster) -> Random:
    """Return a generator that depends only on the seed and the current time."""
    return Random(f"{cluster.world.seed}/{cluster.world.now:.6f}")
