"""Parsing and validation of a topology's quorum, properties and coordinators."""

import json

import pytest

from lab.common.errors import TopologyError
from lab.topology.topology import Topology, dump_topology, parse_topology, topology_schema

SMALL = """\
name: small
networks:
  lan: {subnet: 10.0.1.0/24}
  wan: {subnet: 10.0.2.0/24}
nodes: {node1: {}, node2: {}}
"""


def with_lines(lines: str) -> Topology:
    return parse_topology(f"{SMALL}{lines}\n", "small.yaml")


def test_limit_of_a_host_needs_2012_and_survives_a_round_trip() -> None:
    text = SMALL.replace("node1: {}", "node1: {migrations_max: 2}")

    with pytest.raises(TopologyError, match="requires 2012 or later"):
        parse_topology(text, "small.yaml")
    assert "migrations_max: 2" in dump_topology(parse_topology(f"{text}personality: 2012"))


def test_quorum_properties_and_coordinators_round_trip() -> None:
    topology = with_lines(
        "quorum: {mode: NodeAndFileShareMajority, witness: {share: quorum1}}\n"
        "personality: 2012r2\n"
        "properties: {QuorumGraceTime: 7, DynamicQuorum: 0}\n"
        "store: etcd\n"
        "coordinators: {c1: , c2: {networks: [wan]}}"
    )

    witness = topology.quorum.witness
    assert witness is not None
    assert (witness.name, witness.kind.value) == ("quorum1", "FileShare")
    assert dict(topology.properties) == {"QuorumGraceTime": 7, "DynamicQuorum": 0}
    assert topology.networks_of_coordinator("c1") == ("lan", "wan")
    assert topology.networks_of_coordinator("c2") == ("wan",)
    assert parse_topology(dump_topology(topology)) == topology


@pytest.mark.parametrize("word", ["2012", "'2012'"])
def test_personality_2012_is_a_string_with_or_without_quotes(word: str) -> None:
    topology = with_lines(f"personality: {word}\nproperties: {{MigrationsPerNode: 4}}")

    assert topology.personality == "2012"
    assert parse_topology(dump_topology(topology)) == topology


def test_coordinator_count_generates_names() -> None:
    assert list(with_lines("coordinators: 3\nstore: etcd").all_coordinators) == ["c1", "c2", "c3"]
    assert list(with_lines("").all_coordinators) == ["coordinator"]


@pytest.mark.parametrize(
    ("lines", "fragment"),
    [
        ("quorum: {mode: NodeMajorty}", "did you mean 'NodeMajority'?"),
        ("quorum: {mde: NodeMajority}", "unknown key 'mde' in quorum: did you mean 'mode'?"),
        ("quorum: {witness: {dsik: q}}", "in quorum.witness: did you mean 'disk'?"),
        ("quorum: {witness: {}}", "needs exactly one of disk"),
        ("quorum: {witness: {disk: a, share: b}}", "needs exactly one of disk"),
        ("quorum: {witness: {cloud: abc, share: b}}", "needs exactly one of disk"),
        ("quorum: {witness: {cloud: abc}}", "requires personality 2016"),
        ("quorum: {witness: {cloud: ../a}}", "invalid storage account name"),
        ("quorum: {witness: {cloud: abc, endpoint: a/b}}", "invalid endpoint"),
        ("quorum: {witness: {share: a, endpoint: a.b}}", "only a cloud witness"),
        ("quorum: {witness: {disk: ../a}}", "invalid witness name '../a'"),
        ("quorum: {mode: DiskOnly}", "DiskOnly needs a witness: add witness: {disk: NAME}"),
        ("quorum: {mode: NodeMajority, witness: {disk: q}}", "NodeMajority takes no witness"),
        ("quorum: {mode: NodeAndDiskMajority, witness: {share: q}}", "needs a disk"),
        ("personality: 2003", "should be '2008r2', '2012', '2012r2', '2016'"),
        (
            "personality: 2012\nproperties: {LowerQuorumPriorityNodeID: 2}",
            "requires 2012r2 or later: set personality: 2012r2",
        ),
        ("properties: {SameSubnetDealy: 500}", "did you mean 'SameSubnetDelay'?"),
        ("properties: {SameSubnetDelay: 100}", "SameSubnetDelay 100: expected 250 to 2000 ms"),
        ("properties: {SameSubnetDelay: slow}", "expected 250 to 2000 ms"),
        ("properties: {FixQuorum: 1}", "FixQuorum is read-only"),
        ("properties: {DynamicQuorum: 1}", "requires 2012 or later"),
        ("properties: {MigrationsPerNode: 2}", "requires 2012 or later"),
        ("properties: {MigrationCompression: zst}", "did you mean 'zstd'?"),
        (
            "timing: {delay: 1s}\nproperties: {SameSubnetDelay: 500}",
            "and timing.delay are the same",
        ),
        ("store: ectd", "did you mean 'etcd'?"),
        ("coordinators: 0\nstore: etcd", "there are 0 coordinators: a lab needs 1 to 7"),
        ("coordinators: 9\nstore: etcd", "there are 9 coordinators: a lab needs 1 to 7"),
        ("coordinators: 2", "2 coordinators cannot share a SQLite store: add store: etcd"),
        ("coordinators: {c1: {netwroks: [lan]}}", "in coordinators.c1: did you mean 'networks'?"),
        ("coordinators: {c1: {networks: [lna]}}", "coordinator 'c1' refers to unknown network"),
        ("coordinators: {node1: }", "'node1' is already the name of one of the coordinators"),
        (
            "coordinators: {e1: }\nstore: etcd",
            "'e1' is already the name of one of the etcd members",
        ),
        ("coordinators: 1\ncoordinator: {networks: [lan]}", "mutually exclusive"),
    ],
)
def test_invalid_setting_is_rejected_with_a_one_line_error(lines: str, fragment: str) -> None:
    with pytest.raises(TopologyError) as refused:
        with_lines(lines)
    message = str(refused.value)
    assert message.startswith("small.yaml, line ")
    assert fragment in message, message
    assert "\n" not in message


def test_every_coordinator_shares_a_cluster_network_with_every_node() -> None:
    text = SMALL.replace("node2: {}", "node2: {networks: [lan]}")
    with pytest.raises(TopologyError, match=r"'node2' shares no cluster network with .* 'c2'"):
        parse_topology(f"{text}store: etcd\ncoordinators: {{c1: , c2: {{networks: [wan]}}}}\n")


def test_schema_has_quorum_property_and_coordinator_keys() -> None:
    schema = topology_schema()
    assert {"quorum", "properties", "personality", "store", "coordinators"} <= set(
        schema["properties"]
    )
    json.dumps(schema)
