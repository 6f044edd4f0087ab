from dataclasses import replace

import pytest

from coordinator.membership.forming import FormCluster, JoinNode
from coordinator.properties import (
    PROPERTIES,
    SetProperties,
    SetProperty,
    list_properties,
    number,
    value,
)
from coordinator.requests import Accepted, Declined
from protocol.messages import Welcome
from protocol.names import NodeName, Timing
from protocol.windows.personalities import Personality
from tests.coordinator.driver import World, formed

RANGES = [
    ("SameSubnetDelay", 250, 2000),
    ("SameSubnetThreshold", 3, 120),
    ("QuorumArbitrationTimeMax", 1, 3600),
    ("QuorumGraceTime", 0, 3600),
    ("AddEvictDelay", 0, 600),
    ("ClusSvcRegroupOpeningTimeout", 0, 3600),
    ("ClusSvcRegroupPruningTimeout", 0, 3600),
]


def cluster_of(personality: Personality = Personality.R2008) -> World:
    world = World("abc")
    world.make_all_reachable()
    world.begin()
    world.connect()
    world.ask(FormCluster("test", tuple(map(NodeName, "abc")), personality=personality))
    world.after(20)
    return world


@pytest.mark.parametrize(("name", "least", "most"), RANGES)
def test_property_accepts_range_limits_and_refuses_values_outside(
    name: str, least: int, most: int
) -> None:
    world = formed()
    cache = world.core._context.state.cache
    for fitting in (least, most):
        assert world.ask(SetProperty(name, fitting)) == Accepted({name: fitting})
        assert number(cache, name) == fitting
    before = world.row("cluster")
    for beyond in (least - 1, most + 1, "many", 10**20):
        answer = world.ask(SetProperty(name, beyond))
        assert isinstance(answer, Declined)
        assert (answer.status, answer.code) == (422, "out-of-range")
        assert "(5913)" in answer.message
    assert world.row("cluster") == before


@pytest.mark.parametrize(
    ("name", "value", "code"),
    [
        ("CrossSubnetDelay", 4000, "not-emulated"),
        ("CrossSubnetDelay", 4001, "out-of-range"),
        ("CrossSubnetThreshold", 120, "not-emulated"),
        ("CrossSubnetThreshold", 2, "out-of-range"),
        ("ClusSvcRegroupStageTimeout", 9, "not-emulated"),
    ],
)
def test_property_that_is_not_emulated_is_refused_with_its_whole_request(name, value, code):
    world = formed()
    before = world.row("cluster")

    answer = world.ask(SetProperties((("AddEvictDelay", 1), (name, value))))

    assert answer.code == code
    assert name in answer.message
    assert world.row("cluster") == before


def test_cross_subnet_property_takes_its_default_and_the_value_that_applies_to_all_routes():
    world = formed()
    both = SetProperties((("CrossSubnetThreshold", 20), ("SameSubnetThreshold", 20)))

    assert isinstance(world.ask(both), Accepted)
    world.after(30)
    assert isinstance(world.ask(SetProperty("CrossSubnetThreshold", 5)), Accepted)


def test_setting_several_properties_is_atomic() -> None:
    world = formed()
    good, bad = ("AddEvictDelay", 30), ("SameSubnetThreshold", 2)
    before = world.row("cluster")
    assert isinstance(world.ask(SetProperties((good, bad))), Declined)
    assert world.row("cluster") == before

    answer = world.ask(SetProperties((good, ("description", "for tests"))))
    assert answer == Accepted({"AddEvictDelay": 30, "Description": "for tests"})
    assert value(world.core._context.state.cache, "Description") == "for tests"


def test_unknown_property_error_suggests_nearest_name() -> None:
    answer = formed().ask(SetProperty("SameSubnetTreshold", 5))

    assert isinstance(answer, Declined)
    assert answer.status == 404
    assert "did you mean 'SameSubnetThreshold'?" in answer.message


@pytest.mark.parametrize("name", ["FixQuorum", "PreventQuorum", "BackupInProgress"])
def test_read_only_property_cannot_be_set(name: str) -> None:
    answer = formed().ask(SetProperty(name, 1))

    assert isinstance(answer, Declined)
    assert answer.code == "read-only"


def test_properties_are_gated_by_personality() -> None:
    older, later = cluster_of(), cluster_of(Personality.R2012)
    refused = older.ask(SetProperty("DynamicQuorum", 0))
    assert isinstance(refused, Declined)
    assert "requires personality 2012 " in refused.message
    assert later.ask(SetProperty("DynamicQuorum", 0)) == Accepted({"DynamicQuorum": 0})

    between = cluster_of(Personality.V2012)
    assert between.ask(SetProperty("MigrationsPerNode", 4)) == Accepted({"MigrationsPerNode": 4})
    refused = between.ask(SetProperty("LowerQuorumPriorityNodeID", 1))
    assert isinstance(refused, Declined)
    assert "2012r2" in refused.message

    names = {entry["name"] for entry in list_properties(older.core._context.state.cache)}
    assert PROPERTIES.keys() - names == {
        name for name, definition in PROPERTIES.items() if definition.feature
    }
    assert not names & {"DynamicQuorum", "MigrationsPerNode", "ResiliencyDefaultPeriod"}


def test_new_cluster_stores_the_defaults_of_its_personality() -> None:
    cache = cluster_of(Personality.V2016).core._context.state.cache
    assert dict(cache.cluster.properties)["DrainOnShutdown"] == 1
    listed = {entry["name"]: entry for entry in list_properties(cache)}
    assert (
        listed["CrossSubnetThreshold"]["value"] == listed["CrossSubnetThreshold"]["default"] == 20
    )
    assert cluster_of().core._context.state.cache.cluster.properties == ()


def test_numeric_string_is_parsed_and_name_is_case_insensitive() -> None:
    answer = formed().ask(SetProperty("samesubnetthreshold", " 10 "))

    assert answer == Accepted({"SameSubnetThreshold": 10})


def test_new_timing_is_broadcast_and_old_timeout_applies_during_transition() -> None:
    world = formed()
    world.after(10)
    world.ask(SetProperty("SameSubnetThreshold", 10))
    last_messages = [world[name].received[-1] for name in "abc"]
    assert [m.timing for m in last_messages if isinstance(m, Welcome)] == [Timing(threshold=10)] * 3

    world.ask(SetProperty("SameSubnetThreshold", 3))
    world.die("c")
    world.after(Timing(threshold=10).grant_expiry_s - 1)
    assert len(world.row("view")["members"]) == 3, "the longer clocks count as long as they may"
    world.after(3)
    assert len(world.row("view")["members"]) == 2


def test_a_much_shorter_lease_does_not_depose_the_leader_that_set_it() -> None:
    world = formed()
    world.ask(SetProperties((("SameSubnetDelay", 2000), ("SameSubnetThreshold", 10))))
    world.after(31)
    term = world.core.term
    world.ask(SetProperties((("SameSubnetDelay", 250), ("SameSubnetThreshold", 3))))
    world.after(60)

    assert world.core.leads
    assert world.core.term == term
    assert len(world.row("view")["members"]) == 3


def test_the_cluster_can_be_given_another_name() -> None:
    world = formed()
    assert world.ask(SetProperty("Name", "other")) == Accepted({"Name": "other"})

    assert world.core.snapshot().status["cluster"] == "other"
    assert isinstance(world.ask(SetProperty("Name", "")), Declined)


def test_setting_property_without_cluster_is_refused() -> None:
    world = World("a")
    world.begin()
    answer = world.ask(SetProperty("Name", "x"))

    assert isinstance(answer, Declined)
    assert answer.code == "no-cluster"


def test_quiet_period_after_vote_change_uses_longest_past_lease() -> None:
    world = formed()
    world.ask(SetProperty("SameSubnetThreshold", 20))
    world.after(21)
    world.ask(SetProperty("SameSubnetThreshold", 3))
    world.after(21)
    world.add(NodeName("d"))
    world.connect("d")
    world.make_all_reachable()
    world.ask(JoinNode(NodeName("d")))
    world.die("b")
    world.after(19)
    assert len(world.row("view")["members"]) == 4, "a node may still live by the longer ones"
    world.after(4)
    assert len(world.row("view")["members"]) == 3


@pytest.mark.parametrize("name", ["a/b\\c:*?", "two words", "-a", "x" * 33])
def test_cluster_name_follows_the_rule_of_topologies(name) -> None:
    answer = formed().ask(SetProperty("Name", name))

    assert answer.code == "bad-cluster"
    assert repr(name) in answer.message


def test_cluster_with_an_odd_stored_name_can_be_configured_and_renamed() -> None:
    world = formed()
    cache = world.core.state.cache
    cache.cluster = replace(cache.cluster, name="old_one")

    assert isinstance(world.ask(SetProperty("Description", "kept")), Accepted)
    assert world.row("cluster")["name"] == "old_one"
    assert isinstance(world.ask(SetProperty("Name", "new-one")), Accepted)
