"""A new witness replaces the present one only after every member has tried it."""

from dataclasses import replace

import pytest

from coordinator.quorum.reconfigure import SetQuorum
from coordinator.requests import Accepted
from coordinator.txn.dry_run import DryRun
from protocol.messages import ProbeWitness
from tests.support.coordinator.quorum_assignment import DISK, NODES_DISK, NODES_SHARE, SHARE, lab

OTHER_SHARE = SetQuorum(NODES_SHARE, replace(SHARE, path="/elsewhere"))


def with_witness():
    world = lab("abcd")
    assert isinstance(world.ask(SetQuorum(NODES_SHARE, SHARE)), Accepted)
    world.after(8)
    return world


def probes(world, node):
    return [message for message in world[node].received if isinstance(message, ProbeWitness)]


@pytest.mark.parametrize("request_", [OTHER_SHARE, SetQuorum(NODES_DISK, DISK)])
@pytest.mark.parametrize("failing", ["a", "d", "bc"])
def test_witness_that_a_member_cannot_use_is_refused(request_, failing):
    world = with_witness()
    before = world.row("view")
    for node in failing:
        world[node].witness_problem = "it does not exist"

    refusal = world.ask(request_)

    assert refusal.code == "bad-witness"
    assert request_.witness.path in refusal.message
    assert f"node {failing[0]} cannot use it: it does not exist" in refusal.message
    assert world.row("view") == before


def test_member_that_does_not_answer_leaves_the_witness():
    world = with_witness()
    before = world.row("view")
    world["b"].witness_problem = world["c"].witness_problem = None

    assert world.ask(OTHER_SHARE) is None
    world.after(8)

    assert world.answers[max(world.answers)].code == "node-unreachable"
    assert world.row("view") == before


def test_every_member_probes_a_new_witness_once():
    world = with_witness()

    assert isinstance(world.ask(SetQuorum(NODES_SHARE, SHARE)), Accepted)

    assert [len(probes(world, node)) for node in "abcd"] == [1, 1, 1, 1]


def test_dry_run_is_answered_without_a_probe():
    world = lab("abcd")

    assert isinstance(world.ask(DryRun(OTHER_SHARE)), Accepted)
    assert not probes(world, "a")
