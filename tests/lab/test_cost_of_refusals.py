"""Refusing a file takes work and memory in proportion to its size.

Work is counted in function calls, and memory in the errors that are built, so no test is timed.
"""

import cProfile
import json
from pathlib import Path

import pydantic
import pytest

from coordinator.resources.io.schemas import SettingsBody
from lab.bench.experiment.design import load_experiment
from lab.common.errors import TopologyError
from lab.topology.topology import Topology, parse_topology
from lab.verify.checker.record import KINDS
from lab.verify.scenarios.script import ScriptError, parse
from lab.verify.scenarios.script_checks import find_error
from protocol.naming import name_key
from windows.importing.cluster import import_cluster
from windows.importing.collected import Cluster
from windows.importing.naming import Namespace, host_name

LAB = {
    "name": "lab",
    "personality": "2022",
    "networks": {"lan": {"subnet": "10.0.1.0/24"}},
    "nodes": {"node1": {}},
}
COLLECTED = json.loads((Path(__file__).parents[1] / "windows/importing/collected.json").read_text())


def vms(names, **settings):
    return {f"vm-{name}": {"memory": "1MiB", **settings} for name in names}


def numbered(count):
    return [f"n{number}" for number in range(count)]


def assert_linear(work, ratio_max=3.3):
    """Check that three times as many names take about three times as many calls, or fewer."""
    work(numbered(70))  # deferred imports
    calls, name_lookups = [], []
    for count in (70, 210):
        name_key.cache_clear()
        with cProfile.Profile() as profile:
            work(numbered(count))
        calls.append(sum(entry.callcount for entry in profile.getstats()))
        name_lookups.append(name_key.cache_info().hits)  # the profiler does not see these
    assert calls[1] < ratio_max * calls[0]
    assert name_lookups[1] <= ratio_max * name_lookups[0]


TOPOLOGIES = {
    "nodes": lambda names: {"nodes": dict.fromkeys(names), "vms": vms(names, node="x")},
    "switch": lambda names: {
        "nodes": {"node1": {"switches": names}},
        "vms": vms(names, switch="x"),
    },
    "highly available": lambda names: {
        "vms": vms(names),
        "group_sets": {"set": {"groups": [*vms(names), "x"]}},
    },
    "unknown set": lambda names: {"group_sets": {name: {"providers": ["x"]} for name in names}},
    "LUNs": lambda names: {
        "san": {"luns": [{"name": name, "size": "1GiB"} for name in numbered(4 * len(names))]}
    },
}


@pytest.mark.parametrize("named", TOPOLOGIES)
def test_topology_with_many_references(named):
    def refuse(names):
        with pytest.raises(TopologyError, match=named):
            parse_topology(json.dumps(LAB | TOPOLOGIES[named](names)))

    assert_linear(refuse)


@pytest.mark.parametrize("lines", ["1 vm {0} on node1\nexpect {0} on node1", "1 add {0}"])
def test_scenario_with_many_lines(lines):
    def refuse(names):
        text = "\n".join([*map(lines.format, names), "expect x on node1"])
        assert "'x'" in str(find_error(parse(text)))

    assert_linear(refuse)


@pytest.mark.parametrize("key", ["Nodes", "Networks"])
def test_collected_cluster_with_too_many_parts(key):
    def refuse(names):
        parts = [COLLECTED[key][0] | {"Name": name} for name in names]
        with pytest.raises(TopologyError, match=f"{len(names)} {key.lower()}"):
            import_cluster(Cluster.model_validate(COLLECTED | {key: parts}), "file")

    assert_linear(refuse)


def test_collected_names_that_all_collide():
    def assign(names):
        given = Namespace(None).assign("VM", [f"abcdef{name}" for name in names], host_name(6))
        assert (given[:2], given[9]) == (["abcdef", "abcd-2"], "abc-10")
        assert len(set(given)) == len(names)

    assert_linear(assign, ratio_max=4)  # the numbers gain a digit


@pytest.mark.parametrize(
    ("validate", "data"),
    [
        (Cluster.model_validate, COLLECTED | {"VMs": [{}] * 1000}),
        (Cluster.model_validate, COLLECTED | {"Nodes": [{"Switches": [{}] * 1000}]}),
        (Topology.model_validate, LAB | {"vms": vms(numbered(1000), memory="x")}),
        (Topology.model_validate, LAB | {"vms": vms("a", group={"key": [{}] * 1000})}),
        (SettingsBody.model_validate_json, json.dumps({"settings": dict.fromkeys(numbered(1000))})),
        (
            KINDS["view"].validate_python,
            {"members": [1] * 1000, "votes": dict.fromkeys(numbered(1000))},
        ),
    ],
    ids=["collected", "nested", "topology", "union", "request", "record"],
)
def test_validation_stops_at_the_first_invalid_item(validate, data):
    with pytest.raises(pydantic.ValidationError) as raised:
        validate(data)

    assert raised.value.error_count() < 10


EXPERIMENTS = {
    "wrong": json.dumps(
        {"fixed": {"name": "{a}" * 40, "memory": "wrong"}, "factors": {"a": "{a}{a}"}}
    ),
    "4096": json.dumps({"fixed": {"name": "{a}" * 1000}, "factors": {"a": "x" * 1000}}),
    "101 factors": json.dumps({"factors": {name: [1, 2] for name in numbered(101)}}),
    "300 networks": json.dumps({"fixed": {f"networks.{name}.loss": 0 for name in numbered(300)}}),
    "fewer aliases": f"policies: [&a {'x' * 5000}{', *a' * 1000}]",
    "shorter keys": f"{{? {'x' * 10_000}: [{'1, ' * 500}]}}",
    "a number": f"repeats: 1{':1' * 1000}",
}


@pytest.mark.parametrize("named", EXPERIMENTS)
def test_yaml_that_would_grow_is_refused_with_its_line(named, tmp_path):
    (tmp_path / "e.yaml").write_text(f"\n{EXPERIMENTS[named]}")

    with pytest.raises(TopologyError, match=f"line 2: .*{named}"):
        load_experiment(tmp_path / "e.yaml")


@pytest.mark.parametrize("line", ["with seed {}", "expect event {}", "when event {}: sync"])
def test_scenario_with_a_huge_token(line):
    with pytest.raises(ScriptError, match="16384"):
        parse(line.format("x" * 20_000))
