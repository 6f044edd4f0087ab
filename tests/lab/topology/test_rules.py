import pytest

from lab.common.errors import TopologyError
from lab.topology.rules import rule_requests
from lab.topology.topology import dump_topology, parse_topology

SMALL = """\
name: small
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {node1: {}, node2: {}}
vms: {dc1: {memory: 1MiB}, dc2: {memory: 1MiB}, lone: {memory: 1MiB, ha: false}}
"""


def with_lines(lines, personality=2022):
    return parse_topology(f"{SMALL}personality: {personality}\n{lines}\n")


def test_rules_round_trip_and_providers_are_created_first():
    topology = with_lines(
        "affinity_rules: {dcs: {type: DifferentNode, groups: [dc1, DC2]}}\n"
        "group_sets: {web: {providers: [DB]}, db: {groups: [dc1], startup_setting: Online}}"
    )

    assert parse_topology(dump_topology(topology)) == topology
    assert [body["name"] for _, body in rule_requests(topology)] == ["dcs", "db", "web"]


@pytest.mark.parametrize(
    ("lines", "personality", "named"),
    [
        ("affinity_rules: {r: {}}", 2019, "2022"),
        ("group_sets: {s: {}}", "2012r2", "2016"),
        ("affinity_rules: {r: {groups: [dc3]}}", 2022, "dc3"),
        ("affinity_rules: {r: {groups: [lone]}}", 2022, "highly available"),
        ("affinity_rules: {r: {type: SameFaultDomain}}", 2022, "site"),
        ("affinity_rules: {r: {type: Apart}}", 2022, "DifferentNode"),
        ("affinity_rules: {r: {group: []}}", 2022, "groups"),
        ("affinity_rules: {r: {}, R: {}}", 2022, "twice"),
        ("group_sets: {s: {provider: []}}", 2016, "providers"),
        ("group_sets: {s: {providers: [t]}}", 2016, "unknown set 't'"),
        ("group_sets: {s: {providers: [t]}, t: {providers: [s]}}", 2016, "wait for each other"),
        ("group_sets: {s: {groups: [dc1]}, t: {groups: [dc1]}}", 2016, "one set"),
    ],
)
def test_invalid_rule_is_reported_with_its_cause(lines, personality, named):
    with pytest.raises(TopologyError, match=named):
        with_lines(lines, personality)
