"""A node fails while another is stopped, so that only the stopped node's vote restores quorum."""

from dataclasses import replace

import pytest

from coordinator.membership.shutdown import StartCluster
from coordinator.membership.stopping import StartNode, StopNode
from coordinator.requests import Declined
from coordinator.vms.lifecycle import StopVm
from protocol.error_codes import ErrorCode
from protocol.names import QuorumMode
from tests.isolation_scenarios import CONFIG, NODE1, NODE2, NODE3, VM, Lab
from tests.rigs.sim.faults.catalog import LAB_FAULTS

QUORUM_LOST = 1177


def lab_without_quorum(fault):
    lab = Lab(DynamicQuorum=0)
    lab.accept(StopNode(NODE3))
    lab.until(lambda: lab.status.node(NODE3)["state"] == "Down")
    lab.inject(fault, NODE2)
    lab.until(lambda: lab.events(QUORUM_LOST))
    lab.cluster.run(5.0)
    return lab


@pytest.mark.parametrize("fault", ["kill", "isolate"])
@pytest.mark.parametrize("start", [StartNode(NODE3), StartCluster()])
def test_starting_the_stopped_node_restores_quorum(fault, start):
    lab = lab_without_quorum(fault)
    assert lab.running() is None

    lab.accept(start)

    lab.until(lambda: lab.status.node(NODE3)["state"] == "Up")
    assert lab.status.quorum["has_quorum"]
    assert lab.running() is lab.guest


@pytest.mark.parametrize("request_", [StopVm(VM), StartNode(NODE1)])
def test_other_requests_are_refused_with_the_name_of_the_stopped_node(request_):
    lab = lab_without_quorum("kill")

    refusal = lab.ask(request_)

    assert isinstance(refusal, Declined)
    assert refusal.code is ErrorCode.NO_QUORUM
    assert "stopped on node3" in refusal.message
    assert lab.status.quorum["outlook"] == refusal.message


def test_stopped_node_is_named_when_the_witness_has_failed_too():
    nodes = (NODE1, NODE2, NODE3, "node4")
    lab = Lab(replace(CONFIG, nodes=nodes, mode=QuorumMode.NODE_AND_SHARE), DynamicQuorum=0)
    lab.accept(StopNode(NODE3))
    lab.until(lambda: lab.status.node(NODE3)["state"] == "Down")
    assert LAB_FAULTS["witness-down"](lab.cluster).inject()
    lab.inject("kill", NODE2)
    lab.until(lambda: lab.events(QUORUM_LOST))

    assert "stopped on node3" in lab.status.quorum["outlook"]
