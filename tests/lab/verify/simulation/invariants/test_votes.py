"""The independent vote count: which nodes acknowledged a view, and whether they are a quorum."""

from typing import Any

import pytest

from agent.actions import NodeRecord
from agent.witness.record import WitnessRecord
from lab.verify.simulation.invariants.votes import VoteChecker
from lab.verify.simulation.net import Network
from lab.verify.simulation.violation import Violation
from lab.verify.simulation.witness import SimWitness
from lab.verify.simulation.world import World
from protocol.messages import ViewAcked
from protocol.names import ClusterId, Incarnation, NodeName, Term, ViewNumber, VoteConfig

HOME = ClusterId("home")
PATH = "/disk"


class Count:
    """Four nodes and a witness, with their acknowledgements."""

    def __init__(self) -> None:
        world = World(1)
        self.ballots = VoteChecker()
        self.witness = SimWitness(world, Network(world), PATH)
        self.ballots.watch(self.witness)

    def ack(self, *nodes: str, view: int = 2, index: int = 1, with_witness: bool = False) -> None:
        for name in nodes:
            node, incarnation = NodeName(name), Incarnation(f"{name}-1")
            votes = VoteConfig(index, ((node, 1),))
            disk = NodeRecord(HOME, Term(1), ViewNumber(view), votes)
            message = ViewAcked(HOME, Term(1), incarnation, ViewNumber(view), with_witness)
            self.ballots.on_view_acked(message, disk)

    def write(self, node: str, view: int = 2) -> None:
        incarnation = Incarnation(f"{node}-1")
        record = WitnessRecord(HOME, 1, ViewNumber(view), incarnation, NodeName(node), 5.0)
        self.witness._write(self.witness.version, record)

    def holds(self, view: dict[str, Any], before: dict[str, Any] | None = None) -> None:
        self.ballots.on_view_committed(view, before)


def view(
    *nodes: str, voters: int = 4, with_witness: bool = False, forced: bool = False, index: int = 1
) -> dict[str, Any]:
    return {
        "number": 2,
        "members": [{"node": node, "incarnation": f"{node}-1"} for node in nodes],
        "votes": {
            "index": index,
            "votes": [[f"node{number}", 1] for number in range(1, voters + 1)],
            "witness": ["disk", "Disk", PATH] if with_witness else None,
            "witness_votes": 1 if with_witness else 0,
            "forced": forced,
        },
    }


def test_quorum_of_four_nodes_needs_three_acks() -> None:
    count = Count()
    count.ack("node1", "node2")
    with pytest.raises(Violation, match="2 of 4 votes"):
        count.holds(view("node1", "node2", "node3"))

    count.ack("node3")
    count.holds(view("node1", "node2", "node3"))


def test_a_witness_counts_if_a_member_has_written_the_view_to_it() -> None:
    count = Count()
    count.write("node1")
    count.ack("node1", "node2", with_witness=True)

    count.holds(view("node1", "node2", with_witness=True))

    assert count.ballots.exemptions == [], "nothing was let pass that was not counted"


def test_witness_vote_counts_once_if_two_nodes_claim_it() -> None:
    count = Count()
    count.write("node1")
    count.write("node2")
    count.ack("node1", with_witness=True)
    count.ack("node2", with_witness=True)

    with pytest.raises(Violation, match="3 of 6 votes"):
        shown = view("node1", "node2", voters=4, with_witness=True)
        shown["votes"]["votes"].append(["node5", 1])
        count.holds(shown)


def test_witness_vote_claimed_without_a_write_does_not_count() -> None:
    count = Count()
    count.write("node1", view=1)
    count.ack("node1", "node2", with_witness=True)

    with pytest.raises(Violation, match="2 of 5 votes"):
        count.holds(view("node1", "node2", with_witness=True))


def test_vote_change_needs_a_quorum_of_the_old_configuration() -> None:
    count = Count()
    count.ack("node1", "node2", index=2)

    with pytest.raises(Violation, match="2 of 4 votes in configuration 1"):
        count.holds(view("node1", "node2", voters=3, index=2), view("node1", "node2"))


def test_ack_of_an_unpersisted_view_is_a_violation() -> None:
    message = ViewAcked(HOME, Term(1), Incarnation("node1-1"), ViewNumber(2))

    with pytest.raises(Violation, match="only view 1 on disk"):
        VoteChecker().on_view_acked(message, NodeRecord(HOME, Term(1), ViewNumber(1)))


def test_ack_without_persisted_vote_configuration_is_a_violation() -> None:
    count = Count()
    count.ack("node1", "node2", "node3", index=1)

    with pytest.raises(Violation, match="without persisting its vote"):
        count.holds(view("node1", "node2", "node3", index=2))


def test_forced_view_is_recorded_as_an_exemption() -> None:
    count = Count()

    count.holds(view("node1", forced=True))

    assert len(count.ballots.exemptions) == 1
    assert "forced by an operator" in count.ballots.exemptions[0]


def test_vote_configuration_rollback_is_a_violation() -> None:
    old, new = (NodeRecord(HOME, votes=VoteConfig(index, ())) for index in (3, 2))

    with pytest.raises(Violation, match="from 3 back to 2"):
        VoteChecker().on_persist(NodeName("node1"), old, new)
