import typing
from pathlib import Path

import pytest

from coordinator.properties import PROPERTIES
from lab.topology.topology import PersonalityName, parse_topology
from lab.verify.scenarios.script import parse
from protocol.windows.personalities import Feature, Personality

LAB = "name: x\nnetworks: {a: {subnet: 10.0.1.0/24}}\nnodes: {n1: {}}\n"


def test_each_personality_has_all_features_of_the_previous():
    sets = [set(personality.features()) for personality in Personality]
    assert sets[0] == set()
    assert sets == sorted(sets)
    assert len(Personality.V2025.features(strict=True)) == len(Feature.__members__)


def test_missing_feature_names_first_release_that_has_it():
    assert "personality 2016 or later" in Personality.R2012.missing(Feature.CLOUD_WITNESS)
    assert Personality.V2016.missing(Feature.CLOUD_WITNESS) == ""


def test_defaults_are_properties_that_the_personality_has():
    for personality in Personality:
        for name in personality.defaults(strict=True):
            assert PROPERTIES[name].missing_in(personality) == ""


def test_topologies_accept_every_personality():
    literal = typing.get_args(PersonalityName)[0]
    assert typing.get_args(literal) == tuple(personality.value for personality in Personality)


@pytest.mark.parametrize(
    ("more", "threshold"),
    [
        ("", 5),
        ("personality: 2012", 5),
        ("personality: 2012 R2", 10),
        ("personality: 2016\ntiming: {delay: 200ms}", 10),
        ("personality: 2022", 20),
        ("personality: 2022\ntiming: {threshold: 5}", 5),
    ],
)
def test_topology_takes_heartbeat_threshold_of_its_personality(more, threshold):
    assert parse_topology(LAB + more).clocks.threshold == threshold


def test_docs_list_each_release_as_the_table_has_it():
    page = (Path(__file__).parents[3] / "docs/reference/windows-versions.md").read_text()
    for personality in Personality:
        facts = (
            personality.release.version,
            personality.release.functional_level,
            personality.release.vm_version_range,
        )
        cells = (f"`{personality.value}`", *facts, personality.heartbeat_threshold)
        assert f"| {' | '.join(map(str, cells))} |" in page


def test_only_strict_topology_has_the_strict_features_and_defaults_of_its_release():
    lenient, strict = parse_topology(LAB), parse_topology(LAB + "strict: true")
    assert lenient.clocks.grace_s == strict.clocks.grace_s == 0
    assert strict.supports(Feature.CHECKPOINT_FILES)
    assert not lenient.supports(Feature.CHECKPOINT_FILES)
    assert not strict.supports(Feature.VMCX_FILES)


def test_scenario_can_be_strict_with_or_without_a_topology():
    assert parse("with strict on").is_strict
    assert parse("with topology demo strict on").topology.strict
