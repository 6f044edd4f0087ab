import pytest

from coordinator.groups.rules.plans import SetRule, SetSites
from coordinator.membership.pauses import PauseNode
from coordinator.migration.estimates import EstimateDrain
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperties
from coordinator.resources.control import FailResource
from coordinator.store.rule_rows import AffinityRule
from coordinator.vms.group_operations import MoveGroup
from coordinator.vms.lifecycle import StartVm, StopVm
from protocol.names import Verify
from protocol.windows.personalities import Personality
from tests import mutants
from tests.coordinator.groups.rules.clusters import (
    bring_back,
    cluster,
    flags,
    lose,
    migrations,
    rule,
    vm,
)
from tests.coordinator.operating import accepted, group, placement, refusal

DC = {"AntiAffinityClassNames": ("dc",)}


def migrate(name, node=None):
    return MigrateVm(name, node, "", Verify.OFF)


def by_class(nodes="abc"):
    world = cluster(Personality.V2012, ClusterEnforcedAntiAffinity=1)
    for number, node in enumerate(nodes, 1):
        vm(world, f"dc{number}", node, **DC)
    return world


def by_rule(nodes="abc", **settings):
    world = cluster()
    for number, node in enumerate(nodes, 1):
        vm(world, f"dc{number}", node)
    rule(world, "DifferentNode", *world.core.state.cache.vms, **settings)
    return world


hard = pytest.mark.parametrize("apart", [by_class, by_rule])


@hard
def test_group_without_a_free_node_waits_and_starts_when_one_returns(apart):
    world = apart()

    lose(world, "a")

    assert placement(world, "dc1") == ["Offline@a"]
    assert flags(world, "dc1") == {"OfflineAntiAffinityConflict"}
    assert "dc2" in group(world, "dc1")["reason"]
    assert world.events().count(1639) == 1
    bring_back(world, "a")
    assert (placement(world, "dc1"), flags(world, "dc1")) == (["Online@a"], set())


@hard
@pytest.mark.parametrize(
    "move", [migrate("dc1", "b"), migrate("dc1"), MoveGroup("dc1", "b"), MoveGroup("dc1", None)]
)
def test_move_to_a_conflicting_node_is_refused(apart, move):
    refused = refusal(apart(), move)

    assert refused.code == "affinity-conflict"
    assert "dc2" in refused.message


@hard
def test_drain_and_its_estimate_name_the_conflict(apart):
    world = apart()

    (stays,) = accepted(world, EstimateDrain("a"), 0)["stay"]
    accepted(world, PauseNode("a", drain=True), 10)

    assert "anti-affinity conflict" in stays["reason"]
    assert "anti-affinity conflict" in world.row("node/a")["drain"]["failure"]
    assert placement(world, "dc1") == ["Online@a"]


@hard
def test_groups_that_share_a_node_run_on_until_their_next_start(apart):
    world = apart("aab")
    world.after(10)
    assert placement(world, "dc1", "dc2") == ["Online@a", "Online@a"]

    accepted(world, FailResource("Virtual Machine dc1"))

    assert placement(world, "dc1") == ["Online@c"]


@hard
def test_group_that_is_off_is_in_nobodys_way_and_cannot_start_into_a_conflict(apart):
    world = apart()
    accepted(world, StopVm("dc2"))
    lose(world, "a")

    refused = refusal(world, StartVm("dc2"))

    assert placement(world, "dc1", "dc2") == ["Online@b", "Offline@b"]
    assert (refused.code, world.events()[-1]) == ("affinity-conflict", 1639)
    accepted(world, MoveGroup("dc2", "c"))


def second_migration_to_one_node():
    world = by_class("ab")
    accepted(world, SetProperties((("MigrationsPerNode", 2),)), 0)
    world["a"].requests_commit = False
    accepted(world, migrate("dc1", "c"), 0)
    return getattr(world.ask(migrate("dc2", "c")), "code", "accepted")


def test_node_that_a_peer_is_migrating_to_is_barred():
    assert second_migration_to_one_node() == "affinity-conflict"
    with mutants.overlook_arriving_groups():
        assert second_migration_to_one_node() == "accepted"


@pytest.mark.parametrize("settings", [{"soft": True}, {"enabled": False}])
def test_soft_or_disabled_rule_lets_groups_share_a_node(settings):
    world = by_rule(**settings)

    lose(world, "a")

    assert placement(world, "dc1") == ["Online@b"]


def test_soft_rule_outweighs_the_number_of_groups():
    world = by_rule("ab", soft=True)
    vm(world, "x", "c")
    vm(world, "y", "c")

    lose(world, "a")

    assert placement(world, "dc1") == ["Online@c"]


def together(first_mib=300):
    world = cluster()
    vm(world, "app", "a", first_mib)
    vm(world, "db", "a", 300)
    rule(world, "SameNode", "app", "db")
    return world


def test_same_node_groups_fail_over_to_the_node_with_room_for_all():
    world = together()
    vm(world, "big", "b", 600)
    vm(world, "x", "c")
    vm(world, "y", "c")

    lose(world, "a")

    assert placement(world, "app", "db") == ["Online@c", "Online@c"]
    assert migrations(world) == []


def test_same_node_groups_run_apart_if_no_node_has_room_for_all():
    world = together()
    vm(world, "x", "b", 600)
    vm(world, "y", "c", 600)

    lose(world, "a", then_s=30)

    assert placement(world, "app", "db") == ["Online@b", "Online@c"]
    assert migrations(world) == []


def test_same_node_group_follows_each_move_once():
    world = together()
    world.after(3)

    accepted(world, migrate("db", "c"), 10)
    accepted(world, migrate("app", "a"), 600)

    assert migrations(world) == [("db", "c"), ("app", "c"), ("app", "a"), ("db", "a")]
    assert "SameNode" in world.attempt(2)["because"]


def test_stopped_same_node_group_starts_beside_the_running_one():
    world = together()
    accepted(world, StopVm("db"))
    accepted(world, migrate("app", "c"))

    accepted(world, StartVm("db"), 10)

    assert placement(world, "app", "db") == ["Online@c", "Online@c"]


def with_sites(kind):
    world = cluster(names="abcd")
    sites = ("a", "east"), ("b", "west"), ("c", "west"), ("d", "east")
    accepted(world, SetSites(sites), 0)
    vm(world, "one", "a")
    vm(world, "two", "b" if kind.startswith("Different") else "d")
    vm(world, "other", "d")
    rule(world, kind, "one", "two")
    return world


@pytest.mark.parametrize("kind", ["DifferentFaultDomain", "SameFaultDomain"])
def test_fault_domain_rule_keeps_a_failover_in_its_site(kind):
    world = with_sites(kind)

    lose(world, "a")

    assert placement(world, "one") == ["Online@d"]


def test_different_fault_domain_bars_all_nodes_of_the_site_until_it_is_disabled():
    world = with_sites("DifferentFaultDomain")

    assert refusal(world, migrate("one", "c")).code == "affinity-conflict"
    accepted(world, SetRule(AffinityRule, "DifferentFaultDomain", False, (("enabled", False),)))
    accepted(world, migrate("one", "c"))
