"""Quorum under an administrator's operations. `test_mutants.py` runs the other scenarios."""

import pytest

from coordinator.membership.evicting import EvictNode
from coordinator.membership.shutdown import StartCluster
from coordinator.membership.stopping import ShutDownNode, StopNode
from coordinator.why.leases import explain_lease_pause
from protocol.event_ids import EventId
from protocol.names import QuorumMode, Timing
from tests import administration_scenarios as scenarios
from tests.directed_scenarios import ONE, TWO, move
from tests.vote_scenarios import split


def events(cluster):
    return [row.value for row in cluster.store.range("event/")]


@pytest.mark.parametrize("personality", ["2008r2", "2012", "2019"])
@pytest.mark.parametrize("mode", [QuorumMode.NODE_AND_SHARE, QuorumMode.DISK_ONLY])
@pytest.mark.parametrize("kind", [StopNode, ShutDownNode, EvictNode])
def test_holder_leaves_without_pausing_the_other_nodes_guest(kind, mode, personality):
    cluster = scenarios.holder_leaves(kind, mode, personality=personality)

    assert EventId.GUESTS_PAUSED_WITHOUT_LEASE not in {event["id"] for event in events(cluster)}


@pytest.mark.parametrize("lead_s", [0.005, 0.01, 0.015, 0.02, 0.03])
def test_leader_stays_if_it_checks_its_quorum_just_after_the_holder_was_evicted(lead_s):
    cluster = scenarios.lab(2, QuorumMode.NODE_AND_SHARE, vm_on=TWO)
    last_check_at = cluster.core._ping_at
    while cluster.core._ping_at == last_check_at:
        cluster.run(0.0005)
    cluster.run(scenarios.TIMING.delay_s - lead_s)

    scenarios.ask(cluster, EvictNode(ONE))

    assert cluster.store.term == 1


def test_change_of_witness_ends_if_the_node_without_the_witness_hangs():
    assert scenarios.node_hangs_in_a_change_of_witness(TWO).checker.problems() == []


def test_last_node_drops_its_witness():
    assert scenarios.last_node_drops_its_witness().checker.view["votes"]["witness"] is None


def test_witness_is_taken_over_although_its_hold_outlasts_an_arbitration():
    timing = Timing(1.0, 5, arbitration_max_s=1.0)
    cluster = scenarios.lab(2, QuorumMode.DISK_ONLY, vm_on=TWO, timing=timing)
    cluster.coordinators["c1"].kill()

    cluster.machines[ONE].kill()
    cluster.run(timing.witness_hold_s + 2 * timing.delay_s)

    assert cluster.witnesses["/disk"].record.node == TWO


def test_cluster_that_cannot_start_names_the_node_with_the_vote():
    cluster = scenarios.lab(2, personality="2012r2")
    cluster.machines[ONE].kill()
    cluster.run(20.0)
    answers = []

    cluster.submit(StartCluster(), answers.append)
    cluster.run(1.0)

    assert "Missing voters: node1." in answers[0].message
    assert "Missing voters: node1." in cluster.core.snapshot().quorum["outlook"]


def test_pause_without_a_lease_is_explained_while_it_lasts_and_afterwards():
    cluster = scenarios.lab(2, timing=Timing(1.0, 5, grace_s=30.0))
    move(cluster, TWO)
    cluster.run(15.0)

    def explanation():
        snapshot = cluster.core.snapshot()
        return explain_lease_pause(snapshot.vms[0], snapshot.nodes[1], events(cluster))

    assert explanation() is None
    cut = split(cluster, ["node1"], ["node2"])
    cluster.run(15.0)
    assert "node2 has no lease" in explanation().message
    cut.heal()
    cluster.run(5.0)
    (evidence,) = explanation().causes[0].evidence
    assert evidence.event == EventId.GUESTS_PAUSED_WITHOUT_LEASE
    assert "node2 were paused for 11" in evidence.text
