import pytest

from coordinator.groups.rules.plans import DeleteRule, SetRule, SetSites
from coordinator.membership.removing import RemoveCluster
from coordinator.store import database
from coordinator.store.cache import StoreCache
from coordinator.store.rule_rows import AffinityRule, GroupSet, RuleType
from coordinator.vms.lifecycle import DeleteVm
from coordinator.vms.reconfigure import RenameVm
from coordinator.vms.roles import SetVmRole
from protocol.windows.personalities import Personality
from tests.coordinator.builders import MIB
from tests.coordinator.operating import accepted, add_vm, formed_as, refusal

APART = (("type", RuleType.DIFFERENT_NODE),)


def cluster_with(*vms):
    world = formed_as(Personality.V2022)
    for vm in vms:
        add_vm(world, vm, start=False)
    return world


def new_set(name, *groups, providers=()):
    return SetRule(GroupSet, name, True, add_groups=groups, add_providers=providers)


def test_rule_is_changed_under_any_spelling_and_keeps_its_other_settings():
    world = cluster_with("dc1", "dc2")
    accepted(world, SetRule(AffinityRule, "DCs", True, APART, ("DC1",)), 0)

    change = SetRule(AffinityRule, "dcs", False, (("enabled", False),), ("dc2",), ("dc1",))

    assert accepted(world, change, 0) == {
        "name": "DCs",
        "type": "DifferentNode",
        "enabled": False,
        "soft": False,
        "groups": ["dc2"],
    }


def test_membership_follows_a_rename_and_ends_with_the_vm_or_its_role():
    world = cluster_with("a1", "a2", "a3")
    accepted(world, new_set("s", "a1", "a2", "a3"), 0)

    for request in (RenameVm("a1", "b1"), DeleteVm("a2"), SetVmRole("a3", False)):
        accepted(world, request, 0)

    assert accepted(world, SetRule(GroupSet, "s"), 0)["groups"] == ["b1"]


@pytest.mark.parametrize(
    ("request_", "code"),
    [
        (new_set("DB"), "rule-exists"),
        (new_set(".."), "bad-name"),
        (new_set("x", "nobody"), "unknown-group"),
        (new_set("x", "Cluster Group"), "unknown-group"),
        (new_set("x", "sql01"), "group-in-set"),
        (new_set("x", providers=("nothing",)), "unknown-set"),
        (new_set("x", providers=("X",)), "circular-dependency"),
        (SetRule(GroupSet, "db", add_providers=("web",)), "circular-dependency"),
        (DeleteRule(GroupSet, "db"), "set-is-provider"),
        (DeleteRule(AffinityRule, "db"), "unknown-rule"),
        (SetRule(AffinityRule, "x", True, (("type", RuleType.SAME_FAULT_DOMAIN),)), "no-sites"),
        (SetSites((("z", "east"),)), "unknown-node"),
    ],
)
def test_invalid_request_is_refused(request_, code):
    world = cluster_with("sql01")
    accepted(world, new_set("db", "sql01"), 0)
    accepted(world, new_set("app", providers=("db",)), 0)
    accepted(world, new_set("web", providers=("app",)), 0)

    answer = refusal(world, request_)
    assert answer.code == code
    assert answer.is_lab_limit == (code == "no-sites")


@pytest.mark.parametrize(
    ("kind", "personality", "first"),
    [(GroupSet, Personality.R2012, "2016"), (AffinityRule, Personality.V2019, "2022")],
)
def test_earlier_personality_refuses_and_names_the_first_version(kind, personality, first):
    refused = refusal(formed_as(personality), SetRule(kind, "x", True))

    assert refused.code == "personality"
    assert first in refused.message


def test_rule_with_more_groups_than_a_transaction_holds_is_created_and_deleted():
    world, names = cluster_with(), tuple(f"vm{number:03}" for number in range(130))
    for name in names:
        add_vm(world, name, start=False, memory_bytes=MIB)

    assert accepted(world, new_set("all", *names), 0)["groups"] == list(names)
    accepted(world, DeleteRule(GroupSet, "all"), 0)
    assert not any(row.rules for row in world.core.state.cache.groups.values())


def test_database_copy_holds_rules_sets_and_sites():
    world = cluster_with("dc1")
    accepted(world, SetSites((("A", "east"),)), 0)
    accepted(world, SetRule(AffinityRule, "dcs", True, APART, ("dc1",)), 0)
    accepted(world, new_set("first", "dc1"), 0)
    cache, copy = world.core.state.cache, StoreCache()

    for key, value in database.export_rows(cache).items():
        copy.apply(key, 1, value)

    assert vars(copy.rules) == vars(cache.rules)
    assert copy.rules.sites == {"a": "east"}
    assert copy.set_of("dc1").name == "first"


def test_removing_the_cluster_removes_its_rules():
    world = cluster_with()
    accepted(world, new_set("first"), 10)

    accepted(world, RemoveCluster(), 0)

    assert not world.store.range("placement/")
