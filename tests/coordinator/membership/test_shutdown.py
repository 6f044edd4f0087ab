"""Stop-Cluster, Start-Cluster and IgnorePersistentState."""

import pytest

from coordinator.membership.shutdown import StartCluster, StopCluster
from coordinator.membership.stopping import StartNode, StopNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.quorum.force import ForceQuorum
from coordinator.vms.lifecycle import StartVm
from protocol.event_ids import EventId
from protocol.names import Verify
from tests.coordinator.driver import another, formed, with_vm
from tests.coordinator.operating import accepted, add_vm, node_states, placement, refusal
from tests.coordinator.storage.clusters import DETECTED_S, owners_on, shared

NOTHING = {"a": [], "b": [], "c": []}


def stopped():
    world, san, disk = shared()
    add_vm(world, "sql01", "b", shared=True)
    add_vm(world, "web01", "b", shared=True)
    add_vm(world, "off", "c", start=False, shared=True)
    accepted(world, StopCluster())
    return world, san, disk


def test_a_stop_saves_the_vms_releases_the_disks_and_refuses_changes():
    world, san, disk = stopped()
    status = world.core.snapshot().status

    assert (status["state"], status["quorum"]["has_quorum"]) == ("Stopped", False)
    assert (node_states(world), world.running()) == (["Down"] * 3, NOTHING)
    assert [world.vm(name)["saved"] for name in ("sql01", "web01")] == [True, True]
    assert placement(world, "sql01", "Cluster Group") == ["Offline@b", "Offline@a"]
    assert owners_on(san, disk) == []
    assert refusal(world, StartVm("off")).code == "cluster-stopped"
    assert accepted(world, StopCluster()) == {"state": "Stopped"}


def test_a_start_resumes_what_ran_where_it_ran_without_errors():
    world, _, _ = stopped()
    accepted(world, StartCluster(), 5)

    assert node_states(world) == ["Up"] * 3
    assert world.running() == {**NOTHING, "b": ["sql01", "web01"]}
    assert not world.vm("sql01")["saved"]
    assert 1205 not in world.events()


def test_nothing_starts_when_a_node_dies_or_the_leader_changes_during_a_stop():
    world = with_vm(formed())
    world.die("a")
    accepted(world, StopCluster(), 0)
    assert world.core.snapshot().status["state"] == "Stopping"
    answer = refusal(world, StartCluster())
    assert answer.code == "cluster-busy"
    assert answer.is_lab_limit

    second = another(world)
    second.begin()
    second.connect("b", "c")
    second.after(2 * DETECTED_S)
    assert (second["b"].vms, second["c"].vms) == ({}, {})
    assert second.core.snapshot().status["state"] == "Stopped"

    accepted(second, StartCluster())
    assert len(second["b"].vms) + len(second["c"].vms) == 1


def test_ignore_persistent_state_leaves_all_groups_offline_with_their_saved_state():
    world, _, _ = stopped()
    accepted(world, StartCluster(ignores_state=True), 10)

    assert (node_states(world), world.running()) == (["Up"] * 3, NOTHING)
    assert (placement(world, "sql01"), world.vm("sql01")["saved"]) == (["Offline@b"], True)
    accepted(world, StartVm("sql01"))
    assert world.running()["b"] == ["sql01"]


def test_groups_without_auto_start_stay_offline():
    world = formed()
    add_vm(world, "auto")
    add_vm(world, "low", Priority=0)
    add_vm(world, "manual", PersistentState=0)
    accepted(world, StopCluster())
    accepted(world, StartCluster())

    assert world.running() == {**NOTHING, "a": ["auto"]}


def test_starting_nodes_one_by_one_starts_cluster_at_quorum():
    world, _, _ = stopped()
    accepted(world, StartNode("a"))
    assert (node_states(world), world.running()) == (["Joining", "Down", "Down"], NOTHING)

    accepted(world, StartNode("c"), DETECTED_S)
    assert node_states(world) == ["Up", "Down", "Up"]
    assert sorted(world.running()["a"] + world.running()["c"]) == ["sql01", "web01"]


def test_a_start_of_a_running_cluster_starts_its_stopped_nodes_and_stops_nothing():
    world = with_vm(formed())
    accepted(world, StopNode("c"), DETECTED_S)
    world["c"].restart()  # leaving the view ends its incarnation
    world.connect("c")
    accepted(world, StartCluster(ignores_state=True), DETECTED_S)

    assert (node_states(world), world.running()["a"]) == (["Up"] * 3, ["sql01"])


@pytest.mark.parametrize(
    ("stop", "code"), [(StopCluster(), "cluster-busy"), (StopNode("b"), "node-busy")]
)
def test_a_stop_is_refused_during_a_migration(stop, code):
    world = with_vm(formed())
    world["a"].requests_commit = False
    accepted(world, MigrateVm("sql01", "b", "2008r2", Verify.OFF), 0)

    answer = refusal(world, stop)
    assert answer.code == code
    assert answer.is_lab_limit


def test_a_forced_start_that_ignores_persistent_state_restarts_nothing():
    world = formed()
    add_vm(world, "here", "a")
    add_vm(world, "lost", "b")
    world.die("b", "c")
    world.after(DETECTED_S)
    world.connect("a")

    world.ask(ForceQuorum(("a",), confirmed=True, ignores_state=True))
    world.after(2 * DETECTED_S)

    assert world.running()["a"] == ["here"]
    assert world.vm("lost")["state"] == "Offline"
    accepted(world, StartVm("lost"))
    assert world.running()["a"] == ["here", "lost"]


def test_turning_off_the_nodes_of_a_stopped_cluster_is_no_failure():
    world, _, _ = stopped()
    for node in "cba":
        world.die(node)
        world.after(3 * DETECTED_S)

    assert EventId.NODE_LEFT in world.events()
    assert EventId.NODE_REMOVED not in world.events()
    assert EventId.QUORUM_LOST not in world.events()


def test_quorum_can_be_lost_while_vms_are_still_stopping():
    world = with_vm(formed())
    world.die("a")
    accepted(world, StopCluster(), 0)
    world.die("b")
    world.after(3 * DETECTED_S)

    assert EventId.QUORUM_LOST in world.events()


def test_node_that_restarted_while_stopped_is_not_lost_after_an_early_start():
    world, _, _ = stopped()
    world.disconnect("c")
    accepted(world, StartCluster(), 0)

    world["c"].restart()
    world.connect("c")
    world.after(DETECTED_S)

    assert node_states(world) == ["Up"] * 3
    assert EventId.NODE_LEFT in world.events()
    assert EventId.NODE_REMOVED not in world.events()


def test_node_that_was_only_late_for_the_start_is_lost_if_it_then_dies():
    world, _, _ = stopped()
    world.disconnect("c")
    accepted(world, StartCluster(), 0)
    world.connect("c")
    world.after(2)

    world.die("c")
    world.after(DETECTED_S)

    assert EventId.NODE_REMOVED in world.events()
