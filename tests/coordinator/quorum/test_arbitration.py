"""The witness vote: who holds it, who is asked to acquire it, and which views it commits."""

from dataclasses import replace

import pytest

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.events import LinkId
from coordinator.membership.evicting import EvictNode
from coordinator.quorum.arbitration import Arbitration, have_quorum, holders, vote_configs
from coordinator.requests import Declined
from coordinator.vms.lifecycle import StartVm
from protocol.messages import Arbitrate, WitnessStatus
from protocol.names import Incarnation, NodeName, ViewNumber, VmName, WitnessState
from protocol.windows.personalities import Personality
from tests.coordinator.builders import TIMING, A, B, C
from tests.coordinator.driver import World, another, with_vm
from tests.support.coordinator.quorum_arbitration import pair, register
from tests.support.coordinator.quorum_assignment import DISK, NODES_DISK, NODES_SHARE, SHARE, lab

D = NodeName("d")


def asked(world: World) -> list[str]:
    """Return the nodes that were told to arbitrate for the witness, in order."""
    links = {link: name for name, link in world.links.items()}
    return [links.get(send.link, "?") for send in world.sent(Arbitrate)]


def members(world: World) -> list[str]:
    return [member["node"] for member in world.row("view")["members"]]


def restarted(world: World, *names: str) -> World:
    """Return a new coordinator on the same store, with every agent restarted."""
    second = another(world)
    register(world).holder = None
    for agent in second.agents.values():
        agent.restart()
    second.make_all_reachable()
    second.begin()
    second.connect(*names)
    return second


# ---- leading


def test_half_of_nodes_with_witness_have_quorum() -> None:
    second = restarted(pair(), "b")
    second["b"].reachable.clear()

    assert second.core.leads
    assert second["b"].holds
    second.after(10)
    assert members(second) == ["b"]
    assert second.row("view")["held"] is True


def test_half_of_nodes_have_no_quorum_while_another_holds_witness() -> None:
    world = pair()
    second = another(world)
    second.begin()
    second.connect("b")
    second.after(60)
    assert not second.core.leads
    answer = second.ask(StartVm(VmName("sql01")))
    assert isinstance(answer, Declined)
    assert "none of these nodes holds the witness Disk 1" in answer.message

    register(second).holder = None  # what its holder promised has run out
    second.after(TIMING.arbitration_max_s + 1)
    assert second.core.leads


def test_no_arbitration_if_witness_vote_would_not_give_quorum() -> None:
    world = lab("abcd", NODES_SHARE, SHARE)
    second = another(world)
    second.begin()
    second.connect("a")
    second.after(30)

    assert asked(second) == []
    assert not second.core.leads


def test_arbitration_skips_node_that_cannot_reach_witness() -> None:
    world = lab("abcd", NODES_SHARE, SHARE)
    at = register(world)
    second = another(world)
    at.holder = None
    second["a"].witness = None
    second.begin()
    second.connect("a", "b")
    second.after(3 * TIMING.delay_s)

    assert asked(second) == ["b"]
    assert second.core.leads
    assert second["b"].holds


def test_witness_holder_without_current_view_counts_for_quorum() -> None:
    world = pair()
    second = another(world)
    register(world).holder = None
    second["b"].view = None
    second.begin()
    second.connect("b")

    assert second.core.leads
    second["b"].reachable.clear()
    second.after(10)
    assert members(second) == ["b"]
    assert second.row("view")["number"] > 1


def test_leader_keeps_quorum_with_only_the_witness_holder() -> None:
    world = with_vm(pair(), node="b")
    world.die("b")
    world.after(20)

    assert world.core.leads
    assert world.core.term == 1
    assert members(world) == ["a"]
    assert world.running()["a"] == ["sql01"]


def test_quorum_returns_when_survivor_acquires_witness_of_dead_holder() -> None:
    world = with_vm(pair(), node="a")
    world.die("a")
    world.after(TIMING.grant_s + 2)
    assert not world.core.leads, "one of three votes"
    world.connect("b")
    world.after(2)
    assert not world.core.leads, "the dead one's promises last still"

    register(world).holder = None
    world.after(TIMING.arbitration_max_s + 2)
    assert world.core.leads
    assert members(world) == ["b"]
    assert world.running()["b"] == ["sql01"]
    assert 1177 in world.events()


def test_unreachable_witness_holder_is_not_removed_if_its_vote_is_needed() -> None:
    """The holder is alive on the other side of the partition, and its guests still run."""
    world = with_vm(pair(), node="a")
    world.disconnect("a")
    world["b"].reachable.clear()
    world.after(60)

    assert not world.core.leads
    assert members(world) == ["a", "b"]
    assert world.row("view")["left"] == []


def test_node_with_prevent_quorum_does_not_count_for_forming_but_joins() -> None:
    world = lab("abc")
    second = another(world)
    for agent in second.agents.values():
        agent.restart()
    second["b"].prevents = True
    second.begin()
    second.connect("a", "b")
    assert not second.core.leads

    second.connect("c")
    assert second.core.leads
    second.make_all_reachable()
    second.after(10)
    assert "b" in members(second), "it joins"


def test_node_with_prevent_quorum_counts_once_it_is_a_member() -> None:
    world = lab("abc")
    second = another(world)
    second["b"].prevents = True
    second.begin()
    second.connect("a", "b")

    assert second.core.leads


# ---- keeping it


def test_leader_has_witness_acquired_before_it_is_needed() -> None:
    world = lab("abcd", NODES_DISK, DISK)
    assert world["a"].holds
    assert entries.witness_acquired("", A).id in world.events()
    register(world).holder = None
    world.after(2 * TIMING.delay_s)

    assert world["a"].holds
    assert entries.witness_failed("", "").id in world.events()


def test_unreachable_witness_is_logged_once() -> None:
    world = lab("abcd", NODES_SHARE, SHARE)
    world["c"].witness = None
    world.after(10)

    note = entries.witness_unreachable("", C, True).id
    assert world.events().count(note) == 1


# ---- views


def test_view_commits_only_after_witness_holder_acknowledges() -> None:
    world = pair()
    state = world.core._context.state
    world["a"].acks = False
    number = world.row("view")["number"]
    world["b"].restart()
    world.connect("b")
    world.after(3)
    assert world.row("view")["number"] > number
    assert world.row("view")["held"] is False, "b is one of three, and a has not acknowledged"

    agent = state.agents.by_node(A)
    assert agent is not None
    agent.acked = state.cache.view.view.number  # type: ignore[union-attr]
    world.after(1)
    assert world.row("view")["held"] is True


def test_witness_of_old_configuration_is_acquired_to_commit_new_one() -> None:
    world = lab("ab", NODES_DISK, DISK, Personality.R2012)
    witness = register(world)
    assert world["a"].holds
    world["b"].witness = None
    world.ask_later(EvictNode(A))
    world.die("a")
    world.after(3)
    view = world.row("view")
    assert (members(world), view["votes"]["witness_votes"], view["held"]) == (["b"], 0, False)

    witness.holder, world["b"].witness = None, witness
    world.after(TIMING.grant_s)
    world.connect("b")
    world.after(3)

    assert world.row("view")["held"] is True


def test_witness_holder_does_not_count_for_a_different_witness() -> None:
    world = lab("abcd", NODES_DISK, DISK)
    state = world.core._context.state
    row = state.cache.view
    assert row is not None
    other = replace(row.view.votes, index=2, witness=replace(DISK, name="Disk 2", path="/san/2"))
    agent = state.agents.by_node(A)
    assert agent is not None
    agent.acked_with_witness = ViewNumber(row.view.number + 1)

    assert holders(state, row.view.votes) == {A}
    assert holders(state, other) == set()


def test_witness_vote_counts_only_together_with_its_holder() -> None:
    world = lab("abcd", NODES_DISK, DISK)
    state = world.core._context.state

    assert have_quorum(state, {A, B})
    assert not have_quorum(state, {B, C})
    assert have_quorum(state, {B, C, D})


# ---- whom to ask


def agent(name: str, state: WitnessState | None = None) -> Agent:
    world = World(name)
    hello = world[name].hello()
    status = None if state is None else WitnessStatus(1, state)
    return Agent(LinkId(1), hello, 0.0, {}, {}, witness=status)


def test_arbitration_rotates_to_next_candidate_after_timeout() -> None:
    turns = Arbitration()
    agents = [agent("b"), agent("a")]
    order = []
    for now in range(60):
        chosen = turns.next_candidate(float(now), agents, delay_s=1.0, arbitration_max_s=20.0)
        if chosen is not None:
            order.append((now, str(chosen.node)))

    assert order == [(0, "a"), (20, "b"), (40, "a")]


@pytest.mark.parametrize("state", [WitnessState.OTHER, WitnessState.CONTENDING, None])
def test_arbitration_prefers_nodes_that_can_reach_witness(state: WitnessState | None) -> None:
    turns = Arbitration()
    agents = [agent("a", WitnessState.UNREACHABLE), agent("b", state)]

    first = turns.next_candidate(0.0, agents, 1.0, 20.0)
    assert first is not None
    assert first.node == "b"
    assert turns.next_candidate(5.0, agents, 1.0, 20.0) is None
    assert turns.next_candidate(6.0, [], 1.0, 20.0) is None


def test_reset_allows_immediate_new_arbitration() -> None:
    turns = Arbitration()
    first = turns.next_candidate(0.0, [agent("a")], 1.0, 20.0)
    turns.reset()

    assert first is not None
    assert first.incarnation == Incarnation("a-1")
    assert turns.next_candidate(0.1, [agent("a")], 1.0, 20.0) is not None


def test_holder_of_the_former_witness_does_not_hold_the_new_one():
    world = lab("abcd", NODES_DISK, DISK)
    world.after(25)
    state = world.core.state
    (config,) = vote_configs(state)
    (name,) = holders(state, config)
    holder = state.agents.by_node(name)

    holder.acked_with_witness = 0
    holder.witness = replace(holder.witness, is_former=True)

    assert holders(state, config) == set()
