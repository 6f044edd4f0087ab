"""Forced quorum: the operator confirms that no other node is running."""

import pytest

from coordinator.eventlog import entries
from coordinator.leadership.forcing import CONNECT_WAIT_S
from coordinator.membership.evicting import EvictNode
from coordinator.membership.forming import JoinNode
from coordinator.quorum.force import ForceQuorum
from coordinator.quorum.reconfigure import SetWeight
from coordinator.requests import Accepted, Declined
from coordinator.vms.lifecycle import StartVm
from protocol.names import NodeName, Term, ViewNumber, VmName
from protocol.windows.personalities import Personality
from tests.coordinator.builders import TIMING, A, B, C
from tests.coordinator.driver import World, another, formed, with_vm
from tests.support.coordinator.quorum_assignment import DISK, NODES_DISK, lab


def alone(world: World, *names: str) -> World:
    """Return a new coordinator to which only these nodes are connected."""
    second = another(world)
    second.make_all_reachable()
    for name in names:
        second[name].reachable &= set(map(NodeName, names))
    second.begin()
    second.connect(*names)
    assert not second.core.leads
    return second


def refused(world: World, body: ForceQuorum) -> Declined:
    answer = world.ask(body)
    assert isinstance(answer, Declined), answer
    return answer


def quorum(world: World) -> dict[str, object]:
    return dict(world.row("view")["votes"])


def test_unconfirmed_force_is_refused_and_names_missing_nodes() -> None:
    world = alone(formed("abcde"), "a", "b")
    answer = refused(world, ForceQuorum((A, B), confirmed=False))

    assert (answer.status, answer.code) == (409, "confirmation-missing")
    assert "c, d, e" in answer.message
    assert not world.core.leads


def test_force_with_unknown_or_duplicate_nodes_is_refused() -> None:
    world = alone(formed("abc"), "a")

    assert refused(world, ForceQuorum((), True)).status == 422
    assert refused(world, ForceQuorum((A, A), True)).status == 422
    assert refused(world, ForceQuorum((NodeName("x"),), True)).code == "unknown-node"
    assert not world.core.leads


def test_force_is_refused_with_quorum_or_without_cluster() -> None:
    assert refused(formed("abc"), ForceQuorum((A,), True)).code == "quorum-present"
    empty = World("a")
    empty.begin()
    empty.connect()
    assert refused(empty, ForceQuorum((A,), True)).code == "no-cluster"


def test_forced_quorum_fails_over_vms_only_after_lease_grants_expire() -> None:
    world = alone(with_vm(formed("abc"), node="b"), "a")
    assert world.ask(ForceQuorum((A,), confirmed=True)) is None, "answered once it holds"
    forced = quorum(world)
    assert (forced["forced"], forced["votes"], forced["index"]) == (True, [["a", 1]], 2)
    assert world.row("view")["held"] is False

    world.after(TIMING.grant_expiry_s - 0.5)
    assert world.row("view")["held"] is False
    assert world.running()["a"] == []
    world.after(TIMING.grant_expiry_s + 5)
    assert world.answers[1] == Accepted({"nodes": ["a"], "forced": True})
    assert world.running()["a"] == ["sql01"]
    assert entries.quorum_forced((A,)).id in world.events()
    assert world.core.leads


def test_nothing_else_is_decided_before_the_forced_view_is_written() -> None:
    world = alone(formed("abc"), "a")
    before = {row.key for row in world.store.range("")}
    answer = world.ask(StartVm(VmName("x")))
    assert isinstance(answer, Declined)
    assert answer.status == 503
    assert {row.key for row in world.store.range("")} == before

    world.ask(ForceQuorum((A,), confirmed=True))
    transactions = [action for action in world.actions if hasattr(action, "txn")]
    puts = [{put.key for put in action.txn.puts} for action in transactions]
    assert "view" in next(keys for keys in puts if keys)


def test_forced_quorum_ends_when_enough_nodes_return() -> None:
    world = alone(formed("abc"), "a")
    world.ask(ForceQuorum((A,), confirmed=True))
    world.after(TIMING.grant_expiry_s + 2)
    world["b"].restart()
    world.make_all_reachable()
    world["a"].reachable.discard(C)
    world.connect("b")
    world.after(30)

    normal = quorum(world)
    assert (normal["forced"], normal["votes"]) == (False, [["a", 1], ["b", 1], ["c", 1]])
    assert world.row("view")["held"] is True
    assert entries.forced_quorum_ended().id in world.events()


def test_forced_quorum_continues_while_too_few_nodes_have_returned() -> None:
    world = alone(formed("abcde"), "a")
    world.ask(ForceQuorum((A,), confirmed=True))
    world.after(TIMING.grant_expiry_s + 2)
    world["b"].restart()
    world.make_all_reachable()
    world.connect("b")
    world.after(30)

    assert quorum(world)["forced"] is True


def test_evicting_lost_nodes_ends_forced_quorum() -> None:
    world = alone(formed("abc"), "a")
    world.ask(ForceQuorum((A,), confirmed=True))
    world.after(2 * TIMING.grant_expiry_s + 2)
    assert isinstance(world.ask(EvictNode(B)), Accepted)
    world.after(20)
    assert quorum(world)["forced"] is True, "a is one of two"
    assert isinstance(world.ask(EvictNode(C)), Accepted)
    world.after(20)

    assert (quorum(world)["forced"], quorum(world)["votes"]) == (False, [["a", 1]])
    assert world.row("view")["held"] is True


def test_dynamic_votes_do_not_end_a_forced_quorum_before_enough_are_back() -> None:
    world = alone(lab("abc", personality=Personality.R2012), "a")
    world.ask(ForceQuorum((A,), confirmed=True))
    world.after(30)

    assert quorum(world)["forced"] is True


def test_new_leader_waits_for_grant_expiry_before_committing_forced_view() -> None:
    world = alone(with_vm(formed("abc"), node="b"), "a")
    world.ask(ForceQuorum((A,), confirmed=True))
    second = another(world)
    second.begin()
    second.connect("a")
    assert second.core.leads, "the forced votes stand alone"

    second.after(TIMING.grant_expiry_s - 1)
    assert second.row("view")["held"] is False
    second.after(3)
    assert second.row("view")["held"] is True


def test_the_witness_has_no_vote_while_a_quorum_is_forced() -> None:
    world = lab("ab", NODES_DISK, DISK)
    world["b"].witness = None
    second = alone(world, "b")
    second.ask(ForceQuorum((B,), confirmed=True))
    second.after(TIMING.grant_expiry_s + 2)

    forced = quorum(second)
    assert (forced["witness_votes"], forced["mode"]) == (0, "NodeAndDiskMajority")
    assert second.core.leads


def test_quorum_can_be_forced_on_node_with_zero_weight() -> None:
    world = lab("abc")
    world.ask(SetWeight(A, 0))
    world.after(10)
    second = alone(world, "a")
    second.ask(ForceQuorum((A,), confirmed=True))
    second.after(TIMING.grant_expiry_s + 2)

    assert second.core.leads
    assert second.row("view")["held"] is True


def test_forced_quorum_exceeds_every_reported_term_and_view() -> None:
    """Also on a store that is older than what the node knows."""
    second = another(formed("abc"))
    second["a"].term, second["a"].highest_view = Term(40), ViewNumber(17)
    second.begin()
    second.connect("a")
    second.ask(ForceQuorum((A,), confirmed=True))

    assert second.core.leads
    assert second.core.term == 41
    assert second.row("view")["number"] == 18


def test_force_replaces_pending_vote_change_that_cannot_commit() -> None:
    """The survivors have a quorum under the old votes, but not under the pending ones."""
    world = formed("abc")
    world.after(20)
    world.add(NodeName("d")).acks = world["c"].acks = False
    world.connect("d")
    world.make_all_reachable()
    world.ask(JoinNode(NodeName("d")))
    world.after(1)
    world.die("c", "d")
    world.after(3 * TIMING.grant_s)
    world.connect("a", "b")
    assert not world.core.leads

    world.ask_later(ForceQuorum((A, B), confirmed=True))
    world.drain()
    world.after(2 * TIMING.grant_s)
    assert world.core.leads
    assert world.row("view")["held"] is True
    assert quorum(world)["votes"] == [["a", 1], ["b", 1]]


def test_force_right_after_quorum_loss_waits_for_resignation_and_reconnect():
    world = formed("abc")
    world.die("b", "c")
    assert not world.core.snapshot().quorum["has_quorum"]
    world.answers.clear()

    assert world.ask(ForceQuorum((A,), confirmed=True)) is None
    while world.core.leads:
        world.after(0.1)
    assert world.answers == {}
    world.connect("a")
    world.after(2 * TIMING.grant_expiry_s + 5)

    assert list(world.answers.values()) == [Accepted({"nodes": ["a"], "forced": True})]


def test_waiting_request_is_declined_if_quorum_returns():
    world = formed("abc")
    world.disconnect("b", "c")
    world.answers.clear()

    assert world.ask(ForceQuorum((A,), confirmed=True)) is None
    world.connect("b")

    assert [answer.code for answer in world.answers.values()] == ["quorum-present"]


def test_waiting_request_is_declined_if_its_node_does_not_reconnect():
    world = formed("abc")
    world.die("a", "b", "c")
    world.answers.clear()

    assert world.ask(ForceQuorum((A,), confirmed=True)) is None
    world.after(2 * TIMING.grant_s + CONNECT_WAIT_S)

    assert [answer.code for answer in world.answers.values()] == ["node-unreachable"]


@pytest.mark.parametrize("since_loss_s", [12.0, 300.0])
def test_request_waits_for_a_survivor_that_is_between_two_connections(since_loss_s):
    world = formed("abc")
    world.die("b", "c")
    world.after(since_loss_s)
    world.answers.clear()

    assert world.ask(ForceQuorum((A,), confirmed=True)) is None
    world.after(3.0)
    world.connect("a")
    world.after(2 * TIMING.grant_expiry_s)

    assert list(world.answers.values()) == [Accepted({"nodes": ["a"], "forced": True})]


def test_refusal_names_the_node_that_never_connected():
    world = alone(formed("abc"), "a")

    assert world.ask(ForceQuorum((A, B), confirmed=True)) is None
    world.disconnect("a")
    world.after(CONNECT_WAIT_S + 0.1)

    (refusal,) = world.answers.values()
    assert refusal.code == "node-unreachable"
    assert "Node b " in refusal.message
    assert not world.core.is_force_waiting


def test_request_waits_while_the_leases_have_ended_but_no_split_is_declared():
    world = formed("abc")
    for name in "abc":
        world[name].lease_s = 0.0
        world[name].reachable = set()
    world.after(TIMING.delay_s)
    assert not world.core.state.is_split

    assert world.ask(ForceQuorum((A,), confirmed=True)) is None
    world.after(2 * TIMING.grant_s)

    assert quorum(world)["forced"]
