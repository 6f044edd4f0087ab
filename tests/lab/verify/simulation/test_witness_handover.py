"""The witness follows its group in a move and in a drain, also under a fault at each step."""

import pytest

from coordinator.membership.pauses import FailbackMode, PauseNode, ResumeNode
from coordinator.quorum.reconfigure import SetQuorum
from coordinator.resources.core_groups import CLUSTER_GROUP
from coordinator.vms.group_operations import MoveGroup
from lab.verify.simulation.cluster import SHARE_WITNESS, WITNESS_BY_MODE
from protocol.names import QuorumMode, WitnessState
from tests.administration_scenarios import ask, drain, lab
from tests.directed_scenarios import ONE, THREE, TWO, assert_recovers
from tests.rigs.sim.administrator import node_rows
from tests.rigs.sim.faults.catalog import LAB_FAULTS, NODE_FAULTS
from tests.rigs.sim.invariants import quorum

SHARE = QuorumMode.NODE_AND_SHARE
MOVE = MoveGroup(CLUSTER_GROUP, TWO)
DRAIN = PauseNode(ONE, drain=True)


def shown_owners(cluster):
    group = cluster.core.snapshot().core_groups()[-1]
    return {resource["owner"] for resource in group["resources"]}


def is_moving(cluster):
    return quorum.cluster_row(cluster).get("cluster_group", {}).get("awaits_witness", False)


def reports_holding(cluster, node):
    return cluster.core.state.agents.by_node(node).witness.state is WitnessState.HELD


def lose_witness_for(cluster, node, seconds):
    fault = NODE_FAULTS["cut-witness"](cluster, node)
    fault.inject()
    cluster.world.after(seconds, fault.heal)


@pytest.mark.parametrize("mode", [SHARE, QuorumMode.NODE_AND_DISK, QuorumMode.DISK_ONLY])
def test_move_is_answered_once_the_witness_has_followed(mode):
    cluster = lab(4, mode)
    earlier = len(cluster.store.range("event/"))

    for node in (THREE, ONE, TWO, THREE):
        ask(cluster, MoveGroup(CLUSTER_GROUP, node))
        assert cluster.witness_holder(WITNESS_BY_MODE[mode]) == node
        assert shown_owners(cluster) == {node}

    quorum.check_no_guest_pauses(cluster, 15.0)
    assert {row.value["level"] for row in cluster.store.range("event/")[earlier:]} == {"info"}


def test_witness_leaves_before_the_drain_ends_and_returns_with_the_failback():
    cluster = lab(2, SHARE, vm_on=TWO, personality="2012")

    drain(cluster, ONE)
    assert shown_owners(cluster) == {TWO}

    ask(cluster, ResumeNode(ONE, FailbackMode.IMMEDIATE))
    assert shown_owners(cluster) == {ONE}


def test_takeover_after_a_move_stands_until_its_winner_is_drained():
    cluster = lab(2, SHARE, vm_on=TWO)
    ask(cluster, MOVE)
    lose_witness_for(cluster, TWO, 20.0)
    cluster.run(40.0)
    assert cluster.witness_holder(SHARE_WITNESS) == ONE

    drain(cluster, ONE)

    assert shown_owners(cluster) == {TWO}


@pytest.mark.parametrize("request_", [MOVE, DRAIN], ids=["move", "drain"])
def test_witness_follows_once_the_new_owner_reaches_it(request_):
    cluster = lab(2, SHARE, vm_on=TWO)
    lose_witness_for(cluster, TWO, 15.0)
    cluster.run(5.0)

    ask(cluster, request_)
    cluster.run(3.0)
    assert not node_rows(cluster)[ONE]["draining"]
    assert cluster.witness_holder(SHARE_WITNESS) == ONE

    cluster.run(15.0)
    assert shown_owners(cluster) == {TWO}


def test_new_witness_goes_to_the_owner_of_its_group():
    cluster = lab(2)
    ask(cluster, MOVE)

    ask(cluster, SetQuorum(SHARE, SHARE_WITNESS))
    cluster.run(10.0)

    assert shown_owners(cluster) == {TWO}


STEPS = {
    "stored": lambda cluster, witness: is_moving(cluster),
    "ordered": lambda cluster, witness: cluster.machines[TWO].agent.core.witness_voter._leaving,
    "written": lambda cluster, witness: cluster.witness_holder(witness) == TWO,
    "reported": lambda cluster, witness: reports_holding(cluster, TWO),
    "noticed": lambda cluster, witness: not reports_holding(cluster, ONE),
}
FAULTS = [
    ("takeover", None),
    ("witness-down", None),
    *(
        (name, node)
        for name in ("kill", "pause", "isolate", "cut-coordinator", "cut-witness")
        for node in (ONE, TWO)
    ),
]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "node"), FAULTS)
@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize(
    ("request_", "mode"), [(MOVE, QuorumMode.DISK_ONLY), (DRAIN, SHARE)], ids=["move", "drain"]
)
def test_fault_at_a_step_breaks_no_invariant(request_, mode, step, name, node):
    cluster = lab(2, mode)
    witness = WITNESS_BY_MODE[mode]
    world = cluster.world
    cluster.submit(request_)
    world.run_while(lambda: not STEPS[step](cluster, witness), world.now + 5.0, 0.0002)
    assert STEPS[step](cluster, witness)

    fault = LAB_FAULTS[name](cluster) if node is None else NODE_FAULTS[name](cluster, node)
    assert fault.inject()
    cluster.run(25.0)
    fault.heal()
    cluster.run(30.0)

    assert_recovers(cluster)
    assert not is_moving(cluster)
    assert not node_rows(cluster)[ONE]["draining"]
    if request_ is DRAIN or name == "takeover":
        assert cluster.witness_holder(witness) == TWO
