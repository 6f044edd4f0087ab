"""Dirty-page sampling for estimates, in a simulated cluster."""

from coordinator.migration.estimates import EstimateDrain, EstimateVm
from coordinator.requests import Accepted, Response
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.cluster import SimCluster, SimConfig
from lab.verify.simulation.guest import wave_vm
from protocol.names import PAGE_BYTES, NodeName, VmName

ONE, TWO = NodeName("node1"), NodeName("node2")
VM = VmName("vm1")


def lab() -> SimCluster:
    cluster = SimCluster(5, SimConfig())
    cluster.start()
    cluster.submit(CreateVm(VM, wave_vm(60, pages=64), ONE, start=True))
    cluster.run(8.0)
    return cluster


def test_estimate_measures_the_wave_workloads_working_set() -> None:
    cluster, answers = lab(), list[Response]()

    assert cluster.submit(EstimateVm(VM, TWO, "2008r2"), answers.append)
    cluster.run(5.0)

    (reply,) = answers
    assert isinstance(reply, Accepted)
    assert [row["policy"] for row in reply.body["policies"]] == ["2008r2"]
    last = reply.body["curve"][-1]
    assert last["bytes"] == 64 * PAGE_BYTES, "the wave has gone over all of its pages"
    assert cluster.settle(10.0) == []


def test_drain_estimate_lists_the_nodes_vms() -> None:
    cluster, answers = lab(), list[Response]()

    assert cluster.submit(EstimateDrain(ONE), answers.append)
    cluster.run(5.0)

    (reply,) = answers
    assert isinstance(reply, Accepted)
    assert reply.body["order"] == [VM]
