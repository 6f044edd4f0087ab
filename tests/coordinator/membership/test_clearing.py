"""Clear-ClusterNode."""

from coordinator.membership.clearing import ClearNode
from coordinator.membership.forming import JoinNode
from coordinator.requests import Accepted
from tests.coordinator.driver import formed
from tests.coordinator.operating import refusal


def with_stranger(**fields):
    world = formed()
    stranger = world.add("d")
    for name, value in {"cluster": "another", "term": 40, **fields}.items():
        setattr(stranger, name, value)
    return world, stranger


def test_a_node_of_an_unknown_cluster_is_cleared_only_on_request():
    world, stranger = with_stranger()
    world.connect("d")
    assert stranger.cluster == "another"

    assert world.ask(ClearNode("D")) is None
    world.connect("d")
    assert (stranger.cluster, stranger.received[-1].term) == (None, 40)
    world.connect("d")
    world.after(2)

    assert world.answers[2] == Accepted({"node": "d", "cleared": True})
    assert world.ask(ClearNode("d")) == Accepted({"node": "d", "cleared": False})
    world.make_all_reachable()
    assert world.ask(JoinNode("d")) == Accepted({"node": "d"})


def test_a_node_that_runs_vms_is_not_cleared():
    world, stranger = with_stranger(vms={"sql01": 1})
    world.ask(ClearNode("d"))
    world.connect("d")

    assert world.answers[2].is_lab_limit
    assert (world.answers[2].code, stranger.cluster) == ("node-owns-groups", "another")


def test_a_member_and_an_absent_node_are_refused():
    world = formed()
    answer = refusal(world, ClearNode("a"))
    assert answer.code == "node-in-cluster"
    assert answer.is_lab_limit

    world.ask(ClearNode("x"))
    world.after(20)
    assert world.answers[3].code == "node-unreachable"
