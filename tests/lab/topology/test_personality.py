"""Loading a topology with another personality, as `hvlab up --personality` does."""

import pytest

from lab.common.errors import TopologyError
from lab.topology.changes import compare, settings_of
from lab.topology.topology import (
    builtin_text,
    dump_topology,
    find_topology,
    load_stored_topology,
    parse_topology,
)
from protocol.windows.personalities import Personality

LAB = "name: lab\nnetworks: {lan: {subnet: 10.0.1.0/24}}\n"
NODES = "nodes: {node1: , node2: }\n"


@pytest.mark.parametrize("name", [personality.value for personality in Personality])
def test_sample_takes_every_personality_as_if_its_file_named_it(name):
    written = parse_topology(f"{builtin_text('sample')}personality: {name}")

    assert find_topology("sample", personality=name) == written


def test_node_keeps_its_own_personality_if_the_cluster_can_have_it():
    text = LAB + "personality: 2016\nnodes: {node1: , node2: {personality: 2019}}"

    assert parse_topology(text, personality="2019").nodes["node2"].personality == "2019"
    with pytest.raises(TopologyError, match=r"node2.*2019.*2022"):
        parse_topology(text, personality="2022")


@pytest.mark.parametrize(
    ("timing", "in_2022", "in_2016"),
    [("", 20, 10), ("timing: {threshold: 5}", 5, 5), ("timing: {threshold: 7}", 7, 7)],
)
def test_stored_topology_keeps_a_chosen_threshold_but_not_a_default(
    tmp_path, timing, in_2022, in_2016
):
    started = parse_topology(LAB + NODES + timing, personality="2022")
    path = tmp_path / "topology.yaml"
    path.write_text(dump_topology(started))

    changed = load_stored_topology(path, personality="2016")

    assert load_stored_topology(path).timing.threshold == in_2022
    assert settings_of(load_stored_topology(path, personality="2022")) == settings_of(started)
    assert changed.timing.threshold == in_2016
    changes = compare(settings_of(started), settings_of(changed))
    assert 'personality was "2022" and is now "2016"' in map(str, changes)
