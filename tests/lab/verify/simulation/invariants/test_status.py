"""The status and event 1177 under faults that are not healed (L10)."""

import pytest

from coordinator.leadership.quorum_loss import QuorumMonitor
from coordinator.membership.stopping import StopNode
from coordinator.quorum.force import ForceQuorum
from coordinator.requests import Accepted
from coordinator.txn.state import CoreState
from coordinator.vms.create_request import CreateVm
from coordinator.vms.lifecycle import StopVm
from lab.verify.checker.finding import Verdict
from lab.verify.checker.invariants import check_record
from lab.verify.checker.record import End, Record
from lab.verify.recording.simulated import SimRecorder
from lab.verify.simulation.cluster import DISK_WITNESS, SimCluster, SimConfig
from lab.verify.simulation.cuts import Cut
from lab.verify.simulation.guest import wave_vm
from lab.verify.simulation.violation import Violation
from protocol.names import QuorumMode, Timing
from protocol.windows.personalities import Personality
from tests.mutants import instead
from tests.rigs.sim.faults.catalog import cut_from_coordinators, cut_witness
from tests.rigs.sim.invariants.status import check_status

FOUR = ("node1", "node2", "node3", "node4")


def started(nodes=FOUR, lines=None, **config):
    """Return a cluster with vm2 on node2 and vm3 on node3."""
    cluster = SimCluster(1, SimConfig(nodes=nodes, timing=Timing(), **config))
    if lines is not None:
        SimRecorder(cluster, lines.append)
    cluster.start()
    for number in (2, 3):
        cluster.submit(CreateVm(f"vm{number}", wave_vm(5), f"node{number}", start=True))
    cluster.run(10.0)
    return cluster


def shown(cluster):
    return cluster.coordinators[cluster.leader].process.core.snapshot()


def states(rows):
    return [row["state"] for row in rows]


def events(cluster, number):
    rows = cluster.store.range("event/", limit=10_000)
    return [row.value["text"] for row in rows if row.value["id"] == number]


def ask(cluster, request):
    answers = []
    cluster.submit(request, answers.append)
    cluster.world.run_while(lambda: not answers, cluster.world.now + 30.0, 0.1)
    return answers[0]


def cut(cluster, ones, others):
    pairs = [pair for a in ones for b in others for pair in ((a, b), (b, a))]
    fault = Cut(cluster, tuple(("lan", *pair) for pair in pairs))
    fault.inject()
    return fault


def without_majority(lines=None):
    cluster = started(FOUR[:3], lines)
    cluster.machines["node1"].kill()
    cluster.run(4.0)
    cluster.machines["node2"].kill()
    return cluster


def split_in_halves(lines=None):
    cluster = started(lines=lines)
    cut(cluster, FOUR[:2], FOUR[2:])
    return cluster


def test_lost_quorum_is_shown_and_logged_once_while_it_lasts():
    cluster = without_majority()
    cluster.run(7.0)

    assert not shown(cluster).quorum["has_quorum"]
    assert states(shown(cluster).nodes) == ["Down", "Down", "Joining"]
    assert states(shown(cluster).vms) == states(shown(cluster).groups) == ["Unknown"] * 2
    assert "1 of 3 votes" in events(cluster, 1177)[0]

    check_status(cluster)
    cluster.machines["node1"].start()
    cluster.machines["node2"].start()
    assert cluster.settle(60.0) == []
    assert len(events(cluster, 1177)) == 1


def test_second_loss_is_logged_too():
    cluster = without_majority()
    cluster.run(10.0)
    cluster.machines["node2"].start()
    cluster.run(30.0)
    cluster.machines["node2"].kill()
    cluster.run(10.0)

    assert len(events(cluster, 1177)) == 2


@pytest.mark.parametrize(("more_dead", "losses"), [(1, 0), (2, 1)])
def test_death_of_witness_holder_is_a_loss_only_if_takeover_cannot_help(more_dead, losses):
    cluster = started(mode=QuorumMode.NODE_AND_DISK)
    holder = cluster.witness_holder(DISK_WITNESS)
    for node in [holder, *[node for node in FOUR if node != holder][:more_dead]]:
        cluster.machines[node].kill()
    check_status(cluster)

    assert len(events(cluster, 1177)) == losses
    assert shown(cluster).quorum["has_quorum"] == (not losses)


def test_even_split_has_no_quorum_and_no_membership_loop():
    cluster = started()
    fault = cut(cluster, FOUR[:2], FOUR[2:])
    cluster.run(10.0)

    assert (shown(cluster).quorum["has_quorum"], shown(cluster).quorum["present"]) == (False, 2)
    assert "Online" not in states(shown(cluster).vms)
    assert ask(cluster, StopVm("vm2")).code == "no-quorum"

    check_status(cluster, 120.0)
    assert len(events(cluster, 1177)) == 1
    assert events(cluster, 1135) == [], "no view commits without quorum"
    assert set(states(shown(cluster).vms)) == {"Unknown"}

    fault.heal()
    assert cluster.settle(30.0) == []
    assert len(events(cluster, 1135)) == 2, "the two nodes with guests restart once"
    assert shown(cluster).quorum["has_quorum"]


@pytest.mark.parametrize("after_s", [10.0, 60.0])
def test_one_half_of_a_split_can_be_forced_and_stays_forced(after_s):
    cluster = started()
    fault = cut(cluster, FOUR[:2], FOUR[2:])
    cluster.run(after_s)

    assert ask(cluster, ForceQuorum(FOUR[:2], False)).code == "confirmation-missing"
    assert isinstance(ask(cluster, ForceQuorum(FOUR[:2], True)), Accepted)
    check_status(cluster)
    assert shown(cluster).quorum["forced"]
    assert states(shown(cluster).vms) == ["Online"] * 2
    assert {vm["node"] for vm in shown(cluster).vms} <= {*FOUR[:2]}

    fault.heal()
    assert cluster.world.run_while(lambda: shown(cluster).quorum["forced"], cluster.world.now + 90)
    of_the_other_half = ("Node node3 ", "Node node4 ")
    assert sum(not text.startswith(of_the_other_half) for text in events(cluster, 1177)) == 1


def trust_old_reports():
    return instead(CoreState, "is_out_of_contact", lambda _: lambda *_: False)


def ignore_leases():
    return instead(QuorumMonitor, "check_leases", lambda _: lambda *_: None)


@pytest.mark.parametrize(
    ("mutant", "fault", "text"),
    [
        (trust_old_reports, without_majority, r"vm\d is shown as Online"),
        (ignore_leases, split_in_halves, "shows quorum"),
    ],
)
def test_simulation_catches_a_false_status(mutant, fault, text):
    with mutant(), pytest.raises(Violation, match=text):
        check_status(fault())


def recorded_verdict(fault):
    lines = []
    cluster = fault(lines)
    cluster.run(115.0)  # nodes with guests restart after the grace period, which counts as a fault
    lines.append(End(at=cluster.world.now))
    findings = check_record(Record(lines)).findings
    return next(finding.verdict for finding in findings if finding.invariant.id == "L10")


def test_record_checker_catches_a_false_status():
    assert recorded_verdict(without_majority) is Verdict.HOLDS
    assert recorded_verdict(split_in_halves) is Verdict.HOLDS
    with trust_old_reports():
        assert recorded_verdict(without_majority) is Verdict.VIOLATED


def test_status_shows_no_quorum_if_only_the_pending_votes_lack_it():
    cluster = started(FOUR[:3], personality=Personality.V2012)
    cut_from_coordinators(cluster, "node3").inject()
    cluster.submit(StopNode("node2"))

    check_status(cluster)

    quorum = cluster.core.snapshot().quorum
    assert (quorum["pending"], quorum["has_quorum"]) == (True, False)
    assert (quorum["present"], quorum["needed"]) == (1, 2)


def test_witness_does_not_count_for_a_holder_that_is_cut_off_from_it():
    cluster = started(mode=QuorumMode.NODE_AND_DISK)
    holder = cluster.witness_holder(DISK_WITNESS)
    for node in [node for node in FOUR if node != holder][:2]:
        cut_from_coordinators(cluster, node).inject()
    for node in FOUR:
        cut_witness(cluster, node).inject()

    check_status(cluster)

    assert not shown(cluster).quorum["has_quorum"]


def test_vote_of_a_partitioned_node_is_not_shown_again_when_its_service_restarts():
    cluster = started()
    cut(cluster, FOUR[:3], FOUR[3:])

    present_after_removal = set()
    for _ in range(150):
        cluster.run(0.1)
        if events(cluster, 1135):
            present_after_removal.add(shown(cluster).quorum["present"])

    assert present_after_removal == {3}
