from ipaddress import IPv4Network

import pytest

from lab.containers.addressing import gateway, operators_subnet, unsupported_links
from lab.errors import LabError
from lab.topology.topology import builtin, parse_topology


def test_the_way_to_the_api_is_apart_from_every_network_of_the_topology() -> None:
    usual = operators_subnet([IPv4Network("10.0.1.0/24")])

    other = operators_subnet([usual, IPv4Network("10.0.1.0/24")])

    assert not other.overlaps(usual)


def test_docker_takes_the_last_address_that_nobody_has() -> None:
    given = parse_topology(
        "name: small\n"
        "networks: {lan: {subnet: 10.0.1.0/29}}\n"
        "nodes: {one: {networks: {lan: {address: 10.0.1.6}}}}\n"
    )
    assert str(gateway(given, "lan")) == "10.0.1.5"

    full = parse_topology("name: full\nnetworks: {lan: {subnet: 10.0.1.0/30}}\nnodes: {one: }\n")
    with pytest.raises(LabError, match="larger subnet"):
        gateway(full, "lan")


def test_networks_and_sites_whose_delays_are_left_out_are_named() -> None:
    assert unsupported_links(builtin("one-wire")) == ()
    assert unsupported_links(builtin("stretched")) == ("east", "west")
    slow = (
        "name: a\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {b: {networks: {lan: {loss: 1%}}}}"
    )
    assert unsupported_links(parse_topology(slow)) == ("lan",)
