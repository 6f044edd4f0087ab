from ipaddress import IPv4Network

import pytest

from lab.common.errors import LabError
from lab.net.compose.addressing import (
    build_layout,
    dump_links,
    gateway,
    load_links,
    operators_subnet,
)
from lab.topology.topology import builtin, builtin_names, parse_topology


def test_operator_subnet_does_not_overlap_topology_subnets() -> None:
    usual = operators_subnet([IPv4Network("10.0.1.0/24")])

    other = operators_subnet([usual, IPv4Network("10.0.1.0/24")])

    assert not other.overlaps(usual)


def test_docker_gateway_is_the_last_free_address() -> None:
    given = parse_topology(
        "name: small\n"
        "networks: {lan: {subnet: 10.0.1.0/29}}\n"
        "nodes: {one: {networks: {lan: {address: 10.0.1.6}}}}\n"
    )
    assert str(gateway(given, "lan")) == "10.0.1.5"

    full = parse_topology("name: full\nnetworks: {lan: {subnet: 10.0.1.0/30}}\nnodes: {one: }\n")
    with pytest.raises(LabError, match="larger subnet"):
        gateway(full, "lan")


@pytest.mark.parametrize("name", builtin_names())
def test_dumped_links_give_the_same_addresses_and_links(name: str) -> None:
    topology = builtin(name)

    links = load_links(dump_links(topology))

    assert build_layout(links) == build_layout(topology)
    assert links.networks == topology.networks
    assert links.sites == topology.sites
    assert not links.vms
