"""Witness faults, and badly timed operator changes to votes and membership."""

from dataclasses import dataclass, field, replace
from random import Random

from coordinator.membership.evicting import EvictNode
from coordinator.membership.stopping import StartNode, StopNode
from coordinator.quorum.reconfigure import SetQuorum, SetWeight
from coordinator.requests import Accepted, Request, Response
from lab.verify.simulation.cluster import WITNESS_BY_MODE, SimCluster
from lab.verify.simulation.store import Outcome
from lab.verify.simulation.witness import SimWitness
from protocol.names import NodeName, QuorumMode

RETRY_INTERVAL_S = 2.0


def current_witness(cluster: SimCluster) -> SimWitness | None:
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

    def inject(self) -> bool:
        witness = current_witness(self.cluster)
        if witness is None or witness.is_down:
            return False
        self.witness, self.before = witness, witness.outcomes[Outcome.CUT_OFF]
        witness.is_down = True
        return True

    def heal(self) -> None:
        if self.witness is not None:
            self.witness.is_down = False

    def took_effect(self) -> bool:
        return self.witness is not None and self.witness.outcomes[Outcome.CUT_OFF] > self.before


@dataclass(slots=True)
class FaultyWitness:
    """Lose witness requests and responses, and apply writes after their writer has timed out."""

    cluster: SimCluster
    witness: SimWitness | None = None
    before: int = 0

    def inject(self) -> bool:
        self.witness = current_witness(self.cluster)
        if self.witness is None:
            return False
        self.before = self._indefinite_count()
        self.witness.noise = replace(
            self.witness.noise,
            answer_lost=0.3,
            request_lost=0.1,
            request_late=0.2,
            delay_s=(0.01, 0.5),
        )
        return True

    def heal(self) -> None:
        if self.witness is not None:
            self.witness.noise = SimWitness.RELIABLE

    def took_effect(self) -> bool:
        return self._indefinite_count() > self.before

    def _indefinite_count(self) -> int:
        if self.witness is None:
            return 0
        return sum(
            n for outcome, n in self.witness.outcomes.items() if outcome is not Outcome.ANSWERED
        )


@dataclass(slots=True)
class OperatorChange:
    """Operator requests at a bad moment.

    They are submitted in order, each retried until it is accepted or the fault is healed.
    """

    cluster: SimCluster
    todo: list[Request]
    undo: list[Request] = field(default_factory=list)
    accepted: int = 0
    is_over: bool = False

    def inject(self) -> bool:
        if not self.todo:
            return False
        self._submit()
        return True

    def _submit(self) -> None:
        if self.todo and not self.is_over:
            self.cluster.submit(self.todo[0], self._on_response)
            self.cluster.world.after(RETRY_INTERVAL_S, self._submit)

    def _on_response(self, response: Response) -> None:
        if isinstance(response, Accepted) and self.todo:
            self.accepted += 1
            self.todo.pop(0)

    def heal(self) -> None:
        """Stop retrying and submit the `undo` requests. All other changes stay."""
        self.is_over = True
        for request in self.undo:
            self.cluster.submit(request)

    def took_effect(self) -> bool:
        return self.accepted > 0


def change_quorum(cluster: SimCluster) -> OperatorChange:
    """Switch to another quorum mode, with the witness that it needs."""
    view, random = cluster.checker.view, _random(cluster)
    mode = None if view is None else view["votes"]["mode"]
    modes = [other for other in QuorumMode if other.value != mode]
    if mode not in (QuorumMode.NODE_AND_DISK.value, QuorumMode.DISK_ONLY.value):
        modes.remove(QuorumMode.DISK_ONLY)  # disk-only needs a disk that already has a vote
    chosen = random.choice(modes)
    return OperatorChange(cluster, [SetQuorum(chosen, WITNESS_BY_MODE[chosen])])


def change_weight(cluster: SimCluster) -> OperatorChange:
    """Toggle the vote of a random node."""
    view, random = cluster.checker.view, _random(cluster)
    if view is None:
        return OperatorChange(cluster, [])
    node, votes = random.choice(sorted(map(tuple, view["votes"]["votes"])))
    return OperatorChange(cluster, [SetWeight(NodeName(node), 0 if votes else 1)])


def evict(cluster: SimCluster, node: NodeName) -> OperatorChange:
    """Evict a node. `Operators` adds it again later."""
    return OperatorChange(cluster, [EvictNode(node)])


def stop_node(cluster: SimCluster, node: NodeName) -> OperatorChange:
    """Stop a node's cluster service. Healing starts it again."""
    return OperatorChange(cluster, [StopNode(node)], [StartNode(node)])


def _random(cluster: SimCluster) -> Random:
    """Return a generator that depends only on the seed and the current time."""
    return Random(f"{cluster.world.seed}/{cluster.world.now:.6f}")
