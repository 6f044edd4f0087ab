import ipaddress

import pytest

from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.netns.naming import OPERATORS, Names
from lab.net.netns.plan import Plan, hosts, layout_of, plan, port_of
from lab.topology.topology import Topology, builtin, builtin_names, parse_topology

TINY = """
name: tiny
networks:
  wire: {subnet: 10.0.1.0/24%s}
  csv: {subnet: 10.0.2.0/28, mtu: 9000, loss: 1%%}
nodes: {n1: , n2: }
%s
"""


def tiny(words: str = "", more: str = "") -> Topology:
    return parse_topology(TINY % (words, more))


def planned(topology: Topology) -> Plan:
    return plan(topology, Names("3f2a"), "hvlab:mark", "169.254.77", DEFAULT_PORTS)


@pytest.mark.parametrize("name", builtin_names())
def test_plan_has_unique_valid_names_and_addresses(name: str) -> None:
    made = planned(builtin(name))
    wires = (*made.nics, made.outside)
    assert len({wire.port for wire in wires}) == len(wires)
    assert len({(wire.namespace, wire.name) for wire in wires}) == len(wires)
    assert len({wire.address for wire in wires}) == len(wires)
    assert all(len(wire.name) <= 15 and len(wire.port) <= 15 for wire in wires)
    assert all(ord("!") <= ord(sign) <= ord("~") for wire in wires for sign in wire.name)


def test_addresses_are_those_of_the_topologys_own_subnets() -> None:
    topology = builtin("demo")
    layout = layout_of(topology, planned(topology), DEFAULT_PORTS)
    for given in (*layout.nodes.values(), *layout.coordinators.values()):
        for network, address in given.items():
            assert ipaddress.ip_address(address) in topology.networks[network].subnet


def test_every_host_has_a_namespace_and_only_coordinators_join_operator_network() -> None:
    topology = builtin("san-two-nodes")
    made = planned(topology)
    layout = layout_of(topology, made, DEFAULT_PORTS)
    assert set(layout.namespaces) == set(hosts(topology))
    reached = {nic.host for nic in made.nics if nic.bridge == OPERATORS}
    assert reached == set(topology.all_coordinators)
    assert layout.loop == "169.254.77.1"
    assert list(layout.api_addresses.values()) == ["169.254.77.2"]
    assert all(OPERATORS not in given for given in layout.coordinators.values())


def test_nic_settings_follow_the_topology() -> None:
    words = "nodes: {n1: {networks: {csv: {mtu: 1400}, wire: {rate: 10Mbit/s}}}, n2: }"
    made = planned(parse_topology(TINY.replace("nodes: {n1: , n2: }", words) % ("", "")))
    nics = {(nic.host, nic.network): nic for nic in made.nics}
    assert [nics[host, "csv"].mtu for host in ("n1", "n2")] == [1400, 9000]
    limited, free = nics["n1", "wire"].shape, nics["n2", "wire"].shape
    assert (limited is not None and limited.rate, free) == (1_250_000, None)
    assert {bridge.name: bridge.mtu for bridge in made.bridges}["csv"] == 9000


def test_ports_are_found_by_names_without_a_plan() -> None:
    topology = builtin("demo")
    made = planned(topology)
    for nic in made.nics:
        if nic.bridge != OPERATORS:
            assert port_of(topology, nic.host, nic.network) == nic.port
