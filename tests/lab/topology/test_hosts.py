"""The `hosts` section of a topology."""

import pytest

from lab.common.errors import TopologyError
from lab.topology.topology import dump_topology, parse_topology

TEXT = """\
name: campus
networks:
  lan: {subnet: 10.0.1.0/24}
nodes: {node1: {}, node2: {}}
store: etcd
coordinators: 2
hosts:
  alpha: {addresses: [10.0.1.11], runs: [node1, c1, e1]}
  beta: {addresses: 10.0.1.12, runs: "node2, c2, e2"}
  gamma: {addresses: [192.168.0.9], runs: [e3]}
"""


def test_hosts_may_be_lists_or_text_and_survive_a_dump():
    topology = parse_topology(TEXT)

    assert topology.hosts["beta"].runs == ("node2", "c2", "e2")
    assert parse_topology(dump_topology(topology)) == topology


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        ("[node1,", "[nod1,", "did you mean 'node1'"),
        ("[node1, c1,", "[node1,", "no host runs c1"),
        ("c1, e1]", "c1]", "no host runs e1"),
        ("[e3]", "[e3, e1]", "'e1' already runs on host 'alpha'"),
        ("[e3]", "[]", "runs nothing"),
        ("[node1,", "[node1, node2,", "several nodes"),
        ("[10.0.1.11]", "[10.0.2.11]", "no address in 10.0.1.0/24"),
        ("[10.0.1.11]", "[10.0.1.11, 10.0.1.21]", "several addresses on 'lan'"),
        ("[10.0.1.11]", "[10.0.1.12]", "already an address of host 'alpha'"),
        ("[10.0.1.11]", "[alpha.example.org]", "invalid address"),
        ("[192.168.0.9]", "[]", "has no address"),
        ("gamma:", "Admin:", "reserved"),
        ("runs: [e3]", "runs: [e3], adresses: []", "did you mean 'addresses'"),
    ],
)
def test_invalid_hosts_section_error_names_the_problem(old, new, named):
    with pytest.raises(TopologyError) as error:
        parse_topology(TEXT.replace(old, new))

    assert named in str(error.value)
