"""A cluster that says it has started accepts a VM, although leases are reported only later."""

import pytest

from coordinator.membership.forming import FormCluster
from coordinator.membership.removing import RemoveCluster
from coordinator.requests import Accepted
from coordinator.vms.lifecycle import CreateVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.guest import wave_vm
from protocol.error_codes import ErrorCode
from protocol.names import Timing
from protocol.windows.personalities import Personality

CREATE = CreateVm("web", wave_vm(1), "node1", start=True)
WITHOUT_GRACE = Timing(1.0, 5, grace_s=0.0)


def started(nodes, timing):
    cluster = SimCluster(0, SimConfig(nodes=nodes, timing=timing, personality=Personality("2022")))
    cluster.start()
    cluster.run(10.0)
    return cluster


def run_until(cluster, condition):
    cluster.world.run_while(lambda: not condition(), cluster.world.now + 60)
    assert condition()


def ask(cluster, request):
    answers = []
    cluster.submit(request, answers.append)
    run_until(cluster, lambda: answers)
    return answers[0]


def turn_off_and_on(cluster):
    for machine in cluster.machines.values():
        machine.kill()
    cluster.run(30.0)
    for machine in cluster.machines.values():
        machine.start()


@pytest.mark.parametrize("former", [Timing(1.0, 5), Timing(1.0, 30)], ids=["same", "longer"])
def test_cluster_that_was_formed_again_accepts_a_vm_at_once_whatever_the_former_lease(former):
    nodes = ("node1", "node2")
    cluster = started(nodes, former)
    assert isinstance(ask(cluster, RemoveCluster()), Accepted)
    cluster.run(1.0)

    assert isinstance(ask(cluster, FormCluster("again", nodes, WITHOUT_GRACE)), Accepted)

    assert isinstance(ask(cluster, CREATE), Accepted)


@pytest.mark.parametrize("nodes", [("node1",), ("node1", "node2")])
def test_node_accepts_a_vm_as_soon_as_it_is_up_after_a_power_failure(nodes):
    cluster = started(nodes, Timing(1.0, 5))
    turn_off_and_on(cluster)

    run_until(cluster, lambda: cluster.core.snapshot().node("node1")["state"] == "Up")

    assert isinstance(ask(cluster, CREATE), Accepted)


def test_refusal_before_the_first_lease_names_the_lease():
    cluster = started(("node1",), Timing(1.0, 5))
    view = cluster.checker.view
    turn_off_and_on(cluster)
    run_until(cluster, lambda: cluster.checker.view != view)

    while (refusal := ask(cluster, CREATE)).code is ErrorCode.NODE_JOINING:
        cluster.run(0.1)

    assert refusal.code is ErrorCode.NODE_UNREACHABLE
    assert "has no lease" in refusal.message


def test_forming_is_answered_with_all_leases_and_within_a_heartbeat_interval():
    nodes = ("node1", "node2", "node3")
    cluster = SimCluster(0, SimConfig(nodes=nodes))
    for program in (cluster.coordinators["c1"], *cluster.machines.values()):
        program.start()
    cluster.run(3.0)
    asked_at = cluster.world.now

    answer = ask(cluster, FormCluster("new", nodes, Timing(5.0, 5), waits_for_leases=True))

    assert isinstance(answer, Accepted)
    assert all(node["lease_s"] for node in cluster.core.snapshot().nodes)
    assert cluster.world.now - asked_at < 2.5
