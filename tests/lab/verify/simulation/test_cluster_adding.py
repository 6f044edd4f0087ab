"""Adding a node costs neither quorum nor a guest's lease, whatever the node reaches."""

import pytest

from coordinator.membership.forming import JoinNode
from coordinator.membership.shutdown import StopCluster
from coordinator.requests import Accepted, Unknown
from lab.verify.simulation.cuts import Cut, paths_between
from protocol.names import QuorumMode, Timing
from tests.administration_scenarios import SPARE, ask, lab
from tests.directed_scenarios import ONE, THREE
from tests.rigs.sim.faults.catalog import LAB_FAULTS
from tests.rigs.sim.invariants.quorum import check_no_guest_pauses, vote_problems
from tests.vote_scenarios import split


def add_spare(cluster):
    """Return the answer, after checking that no guest has paused."""
    answers = []
    cluster.submit(JoinNode(SPARE), answers.append)
    check_no_guest_pauses(cluster, 30.0)
    (answer,) = answers
    return answer


@pytest.mark.parametrize("personality", ["2008r2", "2012", "2012r2"])
@pytest.mark.parametrize("mode", [QuorumMode.NODE_MAJORITY, QuorumMode.NODE_AND_SHARE])
@pytest.mark.parametrize("members", [1, 3])
def test_node_is_refused_across_a_cut_and_added_after_the_repair(members, mode, personality):
    cluster = lab(members, mode, personality=personality, spares=(SPARE,))
    if members == 3:
        cluster.machines[THREE].kill()
        cluster.run(30.0)
    nodes = cluster.config.nodes
    inbound = paths_between(cluster, nodes, [SPARE])
    outbound = paths_between(cluster, [SPARE], nodes)
    partial = paths_between(cluster, [ONE, SPARE], [ONE, SPARE])

    for paths in (inbound + outbound, inbound, outbound, partial):
        cut = Cut(cluster, paths)
        cut.inject()
        refusal = add_spare(cluster)
        assert refusal.code == "node-unreachable"
        assert ONE in refusal.message
        assert cluster.unjoined_nodes() == [SPARE]
        cut.heal()

    assert isinstance(add_spare(cluster), Accepted)


def test_answer_waits_for_the_vote():
    cluster = lab(1, spares=(SPARE,))

    ask(cluster, JoinNode(SPARE))

    assert cluster.core.snapshot().quorum["votes"] == 2


def test_node_in_its_restart_wait_pauses_no_guest():
    cluster = lab(1, spares=(SPARE,), timing=Timing(0.3, 5))
    cluster.machines[SPARE].kill()
    cluster.machines[SPARE].start()
    cluster.run(0.5)

    assert isinstance(add_spare(cluster), Accepted)


def test_request_may_be_retried_while_a_dead_member_is_being_removed():
    cluster = lab(3, spares=(SPARE,))
    cluster.machines[THREE].kill()

    assert add_spare(cluster).code == "view-pending"
    assert isinstance(add_spare(cluster), Accepted)


def test_node_that_does_not_answer_the_probe_is_refused():
    cluster = lab(1, spares=(SPARE,))
    cluster.machines[SPARE].freeze(True)

    assert add_spare(cluster).code == "node-unreachable"


def test_cluster_that_is_stopped_during_the_probe_gets_no_node():
    cluster = lab(1, spares=(SPARE,))
    cluster.world.after(0.05, cluster.submit, StopCluster())

    assert add_spare(cluster).code == "cluster-stopped"


def test_node_that_is_cut_off_after_its_probe_votes_only_after_the_repair():
    cluster = lab(1, spares=(SPARE,))
    cut = Cut(cluster, paths_between(cluster, [ONE], [SPARE]))
    cluster.world.after(0.1, cut.inject)

    assert isinstance(add_spare(cluster), Unknown)
    assert cluster.core.snapshot().quorum["votes"] == 1

    cut.heal()
    check_no_guest_pauses(cluster, 30.0)
    assert list(vote_problems(cluster)) == []


def test_second_addition_gives_no_vote_to_a_node_without_a_lease():
    cluster = lab(1, spares=(SPARE, "other"))
    cluster.submit(JoinNode(SPARE))
    cluster.run(0.1)
    split(cluster, [SPARE], [ONE])
    cluster.run(1.0)
    cluster.submit(JoinNode("other"))
    cluster.run(0.1)
    split(cluster, ["other"], [ONE])

    check_no_guest_pauses(cluster, 60.0)

    assert cluster.unjoined_nodes() == []


@pytest.mark.parametrize("takeover_s", [0.1, 0.25, 1.0, 3.0])
@pytest.mark.parametrize("cut_s", [0.0, 0.1])
def test_change_of_leader_gives_no_vote_across_a_cut(cut_s, takeover_s):
    cluster = lab(1, spares=(SPARE,))
    cluster.world.after(cut_s, split, cluster, [SPARE], [ONE])
    cluster.world.after(takeover_s, LAB_FAULTS["takeover"](cluster).inject)
    cluster.submit(JoinNode(SPARE))

    check_no_guest_pauses(cluster, 60.0)

    assert cluster.store.term > 1
    assert cluster.core.snapshot().quorum["votes"] == 1
