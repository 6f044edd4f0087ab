from coordinator.membership.evicting import EvictNode, check_evict_delay
from coordinator.membership.forming import JoinNode
from coordinator.membership.pauses import PauseNode
from coordinator.properties import SetProperty
from coordinator.requests import Accepted, Declined
from coordinator.store.tombstones import EvictedRow
from coordinator.vms.lifecycle import StartVm
from coordinator.vms.saving import SaveVm
from protocol.messages import Evicted
from protocol.names import NodeName, Term
from tests.coordinator.driver import World, formed, with_vm
from tests.coordinator.plan_harness import PlanHarness

A, C = NodeName("a"), NodeName("c")


def old_cluster(names: str = "abc") -> World:
    world = formed(names)
    world.after(10)
    return world


def declined(world: World, node: str) -> str:
    answer = world.ask(EvictNode(NodeName(node)))
    assert isinstance(answer, Declined), answer
    return answer.code


def evict(world: World, node: str) -> None:
    world.ask_later(EvictNode(NodeName(node)))
    world.drain()
    world.after(2)
    assert isinstance(world.answers[max(world.answers)], Accepted), world.answers


def test_eviction_removes_node_from_view_and_notifies_it() -> None:
    world = old_cluster()
    evict(world, "c")

    view = world.row("view")
    assert [member["incarnation"] for member in view["members"]] == ["a-1", "b-1"]
    assert view["held"] is True
    assert "c" not in world.core._context.state.cache.nodes
    assert any(isinstance(message, Evicted) for message in world["c"].received)
    assert 1011 in world.events()
    assert 1135 not in world.events(), "nothing was lost"


def test_node_evicted_while_down_is_notified_on_reconnect() -> None:
    world = old_cluster()
    world.die("c")
    world.after(10)
    evict(world, "c")
    assert not any(isinstance(message, Evicted) for message in world["c"].received)

    cluster = world["c"].cluster
    world["c"].restart()
    world["c"].cluster = cluster
    world.connect("c")
    assert isinstance(world["c"].received[-1], Evicted)
    assert C not in world.core._context.state.cache.nodes


def test_an_evicted_node_is_added_again_only_after_the_delay() -> None:
    world = old_cluster()
    evict(world, "c")
    world["c"].restart()
    world["c"].cluster = None
    world.disconnect("c")
    world.connect("c")
    world.after(10)
    early = world.ask(JoinNode(C))
    assert isinstance(early, Declined)
    assert early.code == "evict-delay"
    assert "(AddEvictDelay)" in early.message
    assert early.message.endswith(" s.")

    world.ask(SetProperty("AddEvictDelay", 15))
    world.after(10)
    world.ask(JoinNode(C))
    world.after(3)
    assert world.row("node/c")["id"] == 3, "the number is free again"
    assert world.store.get("evicted/c").value is None


def test_evict_delay_is_not_extended_by_clock_set_back() -> None:
    state = PlanHarness().state
    state.cache.evicted[C] = EvictedRow(C, state.wall + 288.0, Term(state.term - 1))
    state.leading_since = state.now

    early = check_evict_delay(state, C)
    state.now += 60.0
    late = check_evict_delay(state, C)

    assert early is not None
    assert "in 60 s" in early.message
    assert late is None


def test_evicting_unknown_last_or_group_owning_node_is_refused() -> None:
    world = with_vm(old_cluster("ab"), node="a")
    assert declined(world, "x") == "unknown-node"
    assert declined(world, "a") == "node-owns-groups"
    world.die("b")
    world.after(3)
    assert declined(formed("a"), "a") == "last-node"


def test_refusal_to_evict_a_node_with_vms_is_a_gap() -> None:
    refusal = with_vm(old_cluster(), node="a").ask(EvictNode(A))

    assert isinstance(refusal, Declined)
    assert refusal.is_lab_limit
    assert "-Wait" not in refusal.message


def test_refusal_names_a_drain_that_is_still_running() -> None:
    world = with_vm(old_cluster(), node="a")
    world["a"].copies = False
    world.ask(PauseNode(A, drain=True))

    refusal = world.ask(EvictNode(A))

    assert isinstance(refusal, Declined)
    assert refusal.code == "node-owns-groups"
    assert "-Drain -Wait" in refusal.message


def test_eviction_that_would_lose_quorum_is_refused() -> None:
    world = old_cluster("abcd")
    world.die("d")
    world.after(8)
    answer = world.ask(EvictNode(C))

    assert isinstance(answer, Declined)
    assert answer.code == "quorum-would-be-lost"
    assert not answer.is_lab_limit
    assert "5939" in answer.message


def test_the_last_node_is_not_evicted() -> None:
    world = old_cluster("a")

    assert declined(world, "a") == "last-node"


def test_eviction_reassigns_stopped_vms() -> None:
    world = with_vm(old_cluster(), node="c", start=False)
    evict(world, "c")

    assert world.row("vm/sql01")["owner"] in ("a", "b")


def test_evicting_a_node_with_a_local_saved_state_leaves_the_vm_off_and_names_it():
    world = with_vm(formed(), node="c")
    assert isinstance(world.ask(SaveVm("sql01")), Accepted)
    world.after(30)
    assert world.row("vm/sql01")["spec"]["saved"] == [1, "c"]

    assert isinstance(world.ask(EvictNode("c")), Accepted | None)
    world.after(30)

    assert world.row("vm/sql01")["spec"]["saved"] is None
    (event,) = (row.value for row in world.store.range("event/") if row.value["id"] == 9037)
    assert (event["vm"], event["node"], event["memory"]) == ("sql01", "c", "discarded")
    assert isinstance(world.ask(StartVm("sql01")), Accepted)
