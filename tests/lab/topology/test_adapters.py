"""Network adapters and the types of switches in a topology."""

import pytest

from lab.common.errors import TopologyError
from lab.topology.topology import dump_topology, parse_topology

TOPOLOGY = """\
name: net
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes:
  a: {switches: [external, lab], switch_types: {LAB: Private}}
  b: {switches: [external]}
vms:
  web: {memory: 4MiB, %s}
"""


@pytest.mark.parametrize("adapters", ["[]", "[{}, {switch: LAB, vlan_id: 7}]"])
def test_adapters_survive_a_dump(adapters):
    topology = parse_topology(TOPOLOGY % f"adapters: {adapters}")

    assert topology.nodes["a"].switch_types == {"lab": "Private"}
    assert len(topology.vms["web"].adapters) == adapters.count("{")
    assert parse_topology(dump_topology(topology)) == topology


@pytest.mark.parametrize(
    ("keys", "problem"),
    [
        ("switch: external, adapters: []", "both switch and adapters"),
        ("node: b, adapters: [{}, {switch: lab}]", "no switch 'lab'"),
        ("adapters: [{static_mac: 'zz'}]", "Invalid MAC address"),
        ("adapters: [{vlan_id: 4095}]", "vlan_id"),
    ],
)
def test_invalid_adapter_is_reported(keys, problem):
    with pytest.raises(TopologyError, match=problem):
        parse_topology(TOPOLOGY % keys)
