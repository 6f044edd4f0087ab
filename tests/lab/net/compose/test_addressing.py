from ipaddress import IPv4Network

import pytest

from lab.common.errors import LabError
from lab.net.compose.addressing import gateway, operators_subnet, unsupported_links
from lab.topology.topology import builtin, parse_topology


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


def test_networks_and_sites_with_unsupported_delay_or_loss_are_listed() -> None:
    assert unsupported_links(builtin("one-wire")) == ()
    assert unsupported_links(builtin("stretched")) == ("east", "west")
    slow = (
        "name: a\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {b: {networks: {lan: {loss: 1%}}}}"
    )
    assert unsupported_links(parse_topology(slow)) == ("lan",)
