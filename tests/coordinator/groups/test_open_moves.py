"""Placement sees the moves that are under way, and a migration sees a changed setting."""

import pytest

from coordinator.membership.pauses import PauseNode
from coordinator.migration.drain_forecast import DrainForecast
from coordinator.migration.migrate_request import MigrateVm
from coordinator.resources.control import SetResource
from coordinator.vms.group_operations import MoveGroup
from protocol.messages import SaveVm
from protocol.names import Verify
from tests.coordinator.groups.rules.clusters import bring_back, cluster, lose, migrations, rule, vm
from tests.coordinator.migration.clusters import with_volumes
from tests.coordinator.operating import accepted, add_vm, placement, refusal
from tests.support.coordinator.vm_memory import intercept

DC = {"AntiAffinityClassNames": ("dc",)}


def with_slow_migrations(names="abc"):
    """Node c has the most groups, so only a rule sends a VM there."""
    world = cluster(names=names, MigrationsPerNode=4)
    for number in range(3):
        vm(world, f"web{number}", "c")
    for name in names:
        world[name].requests_commit = False
    return world


def begin_migration(world, name, node):
    accepted(world, MigrateVm(name, node, "", Verify.OFF), 0)


def finish_migrations(world, source):
    for order in list(world[source].sources.values()):
        world[source].request_commit(order)
    world.after(3)


def test_drain_sends_a_class_to_different_nodes():
    world = with_slow_migrations()
    vm(world, "dc1", "a", **DC)
    vm(world, "dc2", "a", **DC)

    accepted(world, PauseNode("a", drain=True))

    assert migrations(world) == [("dc1", "b"), ("dc2", "c")]


def test_drain_spreads_simultaneous_migrations():
    world = cluster(MigrationsPerNode=2)
    world["a"].requests_commit = False
    vm(world, "one", "a")
    vm(world, "two", "a")

    accepted(world, PauseNode("a", drain=True))

    assert migrations(world) == [("one", "b"), ("two", "c")]


def test_forecast_of_a_drain_counts_its_own_earlier_moves():
    world = with_slow_migrations()
    vm(world, "dc1", "a", **DC)
    vm(world, "dc2", "a", **DC)
    state = world.core.state
    forecast = DrainForecast("a", 2)

    assert [forecast.place(state, state.cache.vms[name]) for name in ("dc1", "dc2")] == ["b", "c"]


def test_failover_avoids_the_target_of_its_class():
    world = with_slow_migrations("abcd")
    vm(world, "dc1", "a", **DC)
    vm(world, "dc2", "d", **DC)
    begin_migration(world, "dc1", "b")

    lose(world, "d")

    assert placement(world, "dc2") == ["Online@c"]


def test_failback_returns_only_one_of_a_class():
    world = with_slow_migrations()
    for name in ("dc1", "dc2"):
        vm(world, name, "a", AutoFailbackType=1, PreferredOwners=("a",), **DC)
    lose(world, "a")

    bring_back(world, "a")

    assert migrations(world) == [("dc1", "a")]


def test_quick_migration_keeps_its_room_while_it_is_saved():
    world = with_volumes("2012")
    add_vm(world, "one", "a", shared=True, memory_bytes=600 << 20)
    add_vm(world, "two", "c", shared=True, memory_bytes=600 << 20)
    intercept(world["a"], SaveVm)
    accepted(world, MoveGroup("one", "b"), 0)

    assert refusal(world, MigrateVm("two", "b", "", Verify.OFF)).code == "no-memory"


def remove_possible_owner(world):
    accepted(world, SetResource("Virtual Machine dc1", (("PossibleOwners", ("a", "b")),)), 0)


def add_hard_rule(world):
    rule(world, "DifferentNode", "dc1", "web0")


@pytest.mark.parametrize(
    ("change", "cause"),
    [(remove_possible_owner, "not a possible owner"), (add_hard_rule, "because of web0")],
)
def test_migration_fails_if_a_setting_has_ruled_out_its_target(change, cause):
    world = with_slow_migrations()
    vm(world, "dc1", "a")
    begin_migration(world, "dc1", "c")

    change(world)
    finish_migrations(world, "a")

    assert placement(world, "dc1") == ["Online@a"]
    assert cause in world.attempt(1)["reason"]
