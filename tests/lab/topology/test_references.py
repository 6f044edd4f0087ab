"""Names in a topology are case-preserving and case-insensitive."""

import pytest

from lab.common.errors import TopologyError
from lab.topology.topology import dump_topology, parse_topology

TEXT = """\
name: office
networks: {Lan: {subnet: 10.0.0.0/24}}
nodes:
  HV1: {networks: [LAN], switches: [External]}
  HV2: {networks: {lan: {}}, switches: [EXTERNAL]}
vms:
  Büro Server 01: {memory: 1MiB, node: hv2, switch: external}
"""


def test_references_take_the_spelling_of_the_definition():
    topology = parse_topology(TEXT)

    vm = topology.vms["Büro Server 01"]
    assert (vm.node, vm.switch) == ("HV2", "External")
    assert topology.networks_of("HV1") == topology.networks_of("HV2") == ("Lan",)
    assert parse_topology(dump_topology(topology)) == topology


@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("BÜRO server 01", "already the name of one of the vms"),
        ("hv1", "already the name of one of the nodes"),
        ('"a\\nb"', "invalid name"),
    ],
)
def test_name_differing_only_in_case_or_with_control_character_is_rejected(name, problem):
    with pytest.raises(TopologyError, match=problem):
        parse_topology(f"{TEXT}  {name}: {{memory: 1MiB}}\n")


def test_only_a_vm_may_have_a_reserved_name():
    assert "SAN" in parse_topology(f"{TEXT}  SAN: {{memory: 1MiB}}\n").vms
    with pytest.raises(TopologyError, match="reserved"):
        parse_topology("name: a\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {SAN: }")
