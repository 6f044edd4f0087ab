"""Each host's own migration limits, performance option and networks."""

from dataclasses import replace

import pytest

from coordinator.groups.migration_slots import slots_per_node
from coordinator.membership.pauses import PauseNode
from coordinator.migration import options
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperty
from coordinator.storage.vm.moves import CancelStorageMove, MoveVmStorage
from coordinator.store.rows import CLUSTER
from coordinator.vms.create_request import CreateVm
from coordinator.vms.host_settings import SetHostSettings
from protocol.messages import Migrate, MoveStorage, Reserve
from protocol.migration_options import Compress
from protocol.names import Verify
from protocol.windows.personalities import Personality
from tests.coordinator.builders import spec
from tests.coordinator.migration.clusters import with_volumes
from tests.coordinator.operating import accepted, add_vm, formed_as, refusal
from tests.coordinator.plan_harness import PlanHarness


def configure(world, node, **settings):
    return accepted(world, SetHostSettings(node, settings), 0)


def slots(world):
    return [world.node(name)["migration_slots"] for name in "abc"]


def order_for(world, vm, target):
    accepted(world, MigrateVm(vm, target, "2008r2", Verify.OFF), 1)
    return world.sent(Migrate)[-1].message


@pytest.mark.parametrize(
    ("personality", "limit", "option"),
    [
        ("2008r2", 1, "TCPIP"),
        ("2012", 2, "TCPIP"),
        ("2012r2", 2, "Compression"),
        ("2019", 2, "Compression"),
        ("2022", 1, "Compression"),
    ],
)
def test_new_cluster_has_the_defaults_of_its_release(personality, limit, option):
    node = formed_as(Personality(personality)).node("a")

    assert (node["migrations_max"], node["migration_slots"]) == (limit, limit)
    assert node["migration_performance"] == option


def test_stored_cluster_keeps_one_uncompressed_migration():
    harness = PlanHarness()
    cache = harness.state.cache
    harness.put(CLUSTER, replace(cache.cluster, personality=Personality.R2012).data())

    assert (slots_per_node(cache, "a"), options.defaults(cache).compress.value) == (
        1,
        "off",
    )


def test_drain_respects_the_limits_of_source_and_target():
    world = formed_as(Personality.V2012)
    configure(world, "a", migrations_max=4)
    configure(world, "b", migrations_max=1)
    for number in range(5):
        add_vm(world, f"vm{number}")

    world["b"].reserves = world["c"].reserves = False
    accepted(world, PauseNode("a", True), 0)

    reserved = [
        (name, message.max_concurrent)
        for name in "bc"
        for message in world[name].received
        if isinstance(message, Reserve)
    ]
    assert reserved == [("b", 1), ("c", 2), ("c", 2)]


def test_migrations_per_node_replaces_the_limits_of_all_hosts():
    world = formed_as(Personality.V2012)
    configure(world, "a", migrations_max=4, numa_spanning=False)
    assert slots(world) == [4, 2, 2]

    accepted(world, SetProperty("MigrationsPerNode", 3), 0)

    assert (slots(world), world.node("a")["numa_spanning"]) == ([3, 3, 3], False)


def test_maximum_parallel_migrations_overrides_the_hosts():
    world = formed_as(Personality.V2022)
    changed = accepted(world, SetProperty("MaximumParallelMigrations", 3), 0)
    configure(world, "a", migrations_max=8)

    assert (changed, slots(world)) == ({"MaximumParallelMigrations": 3}, [3, 3, 3])


def test_limit_above_one_needs_2012():
    declined = refusal(formed_as(Personality.R2008), SetHostSettings("a", {"migrations_max": 2}))

    assert declined.code == "personality"
    assert "2012" in declined.message


@pytest.mark.parametrize(
    ("personality", "option", "compress"),
    [
        ("2012", "Compression", Compress.AUTO),
        ("2012r2", "TCPIP", Compress.OFF),
    ],
)
def test_performance_option_of_the_source_decides(personality, option, compress):
    world = formed_as(Personality(personality))
    add_vm(world, "vm")
    configure(world, "a", migration_performance=option)

    assert order_for(world, "vm", "b").options.compress is compress
    assert world.node("b")["migration_performance"] != option


@pytest.mark.parametrize(
    ("clustered", "any_network", "networks"),
    [
        (False, False, ("management", "csv")),
        (False, True, ("management", "csv", "migration")),
        (True, False, ("migration", "management", "csv")),
    ],
)
def test_networks_of_the_target_apply_only_to_unclustered_vms(clustered, any_network, networks):
    world = formed_as(Personality.V2012)
    accepted(world, CreateVm("vm", spec(), "a", True, clustered=clustered))
    listed = configure(
        world, "b", migration_networks="csv=9 127.3.0.2=5", migration_any_network=any_network
    )

    assert listed["migration_networks"] == "127.3.0.2=5 127.1.0.0/16=9"
    assert order_for(world, "vm", "b").networks == networks


def test_migration_is_refused_if_no_network_of_the_target_matches():
    world = formed_as(Personality.V2012)
    accepted(world, CreateVm("vm", spec(), "a", True, clustered=False))
    configure(world, "b", migration_networks="10.9.0.0/24 fd00::/64")

    assert refusal(world, MigrateVm("vm", "b", "", Verify.OFF)).code == "no-network"


@pytest.mark.parametrize("text", ["ghost", "10.0.2.0/33", "csv=-1", "csv=x", "csv 127.1.0.0/16"])
def test_invalid_network_list_is_refused(text):
    request = SetHostSettings("a", {"migration_networks": text})

    assert refusal(formed_as(Personality.V2012), request).code == "bad-request"


@pytest.mark.parametrize(("personality", "at_once"), [("2008r2", 3), ("2012", 2)])
def test_storage_migrations_beyond_the_limit_wait_from_2012(personality, at_once):
    world = with_volumes(personality)
    for name in ("vm3", "vm2", "vm1"):
        add_vm(world, name, shared=True)
        accepted(world, MoveVmStorage(name, "Volume2"), 1)

    def ordered():
        return {action.message.vm for action in world.sent(MoveStorage)}

    assert len(ordered()) == at_once
    assert ("vm1" in ordered()) == (at_once == 3)
    assert ("waits" in world.vm("vm1")["storage_move"]["reason"]) == (at_once == 2)
    accepted(world, CancelStorageMove("vm3"), 2)
    assert len(ordered()) == 3
