from coordinator.membership.stopping import StartNode, StopNode
from coordinator.requests import Accepted, Declined
from protocol.messages import StartVm
from protocol.names import NodeName
from tests.coordinator.driver import World, formed, with_vm

A = NodeName("a")


def old_cluster(names: str = "abc") -> World:
    world = formed(names)
    world.after(10)
    return world


def members(world: World) -> list[str]:
    return [member["incarnation"] for member in world.row("view")["members"]]


def test_stopped_node_moves_its_groups_and_leaves_without_failure_events() -> None:
    world = with_vm(old_cluster(), node="a")
    assert world.ask(StopNode(A)) == Accepted({"node": "a", "state": "Paused"})
    world.after(3)

    assert members(world) == ["b-1", "c-1"]
    assert world.running()["a"] == []
    row = world.row("vm/sql01")
    assert row["owner"] in ("b", "c")
    assert row["live"] is True
    assert world.node("a")["state"] == "Down"
    assert 1135 not in world.events()
    assert 1069 not in world.events()


def test_a_stopped_node_stays_out_and_down_until_it_is_started() -> None:
    world = old_cluster()
    world.ask(StopNode(A))
    world.after(3)
    world.disconnect("a")
    world["a"].restart()
    world.connect("a")
    world.after(30)
    assert members(world) == ["b-1", "c-1"]
    assert world.node("a")["state"] == "Down"
    assert world.node("a")["connected"] is True

    world.ask(StartNode(A))
    world.after(3)
    assert members(world) == ["a-2", "b-1", "c-1"]
    assert world.node("a")["state"] == "Up"


def test_no_vm_is_placed_on_stopped_node() -> None:
    world = old_cluster()
    world.ask(StopNode(A))
    world = with_vm(world, node=None)

    assert world.row("vm/sql01")["owner"] != "a"
    assert not any(isinstance(message, StartVm) for message in world["a"].received)


def test_node_stop_that_would_lose_quorum_is_refused() -> None:
    world = old_cluster()
    world.ask(StopNode(NodeName("c")))
    world.after(3)
    answer = world.ask(StopNode(NodeName("b")))

    assert isinstance(answer, Declined)
    assert answer.code == "quorum-would-be-lost"
    assert "Stop-Cluster" in answer.message


def test_node_that_is_still_leaving_does_not_count_for_the_next_stop() -> None:
    world = with_vm(old_cluster(), node="a")
    world.disconnect("a")  # it cannot stop its VM, and so stays a member
    world.ask(StopNode(A))
    world.connect("a")

    assert "a-1" in members(world)
    assert world.ask(StopNode(NodeName("b"))).code == "quorum-would-be-lost"


def test_redundant_or_unknown_node_stop_and_start_are_refused() -> None:
    world = old_cluster()
    codes = []
    for body in (StartNode(A), StopNode(NodeName("x")), StartNode(NodeName("x"))):
        answer = world.ask(body)
        assert isinstance(answer, Declined)
        codes.append(answer.code)
    world.ask(StopNode(A))
    again = world.ask(StopNode(A))
    assert isinstance(again, Declined)

    assert codes == ["node-not-stopped", "unknown-node", "unknown-node"]
    assert again.code == "node-stopped"


def test_start_of_a_dead_node_says_that_it_is_down() -> None:
    world = old_cluster()
    world.die("a")
    world.after(30)

    answer = world.ask(StartNode(A))

    assert answer.code == "node-down"
    assert "hvlab fault restart a" in answer.message
