"""Where clients reach the ports of a Linux guest."""

import pytest

from protocol.guest_ports import (
    all_forwards,
    assign_forwards,
    by_guest_port,
    endpoints,
    parse_ports,
)


def reached(ports, *, has_program=True, address="127.9.101.254", of_host=()):
    declared = assign_forwards(ports, lambda port: port not in of_host, has_program=has_program)
    return by_guest_port(endpoints(address, all_forwards(declared, has_program=has_program)))


def test_built_in_servers_keep_their_ports_beside_a_declared_one():
    assert reached([8080], has_program=False) == {22: 8022, 80: 8080, 6379: 6379, 8080: 20000}


def test_no_two_ports_share_a_client_port():
    assert reached([80, 8080, 20000]) == {22: 8022, 80: 8080, 8080: 20000, 20000: 20001}


def test_port_of_the_hosts_own_server_is_avoided():
    assert reached([5432], of_host=[5432])[5432] == 20000


def test_ports_are_unchanged_on_a_real_network():
    assert reached([80], address="10.0.1.254") == {22: 22, 80: 80}


def test_ports_as_people_write_them():
    assert parse_ports([80, "80", " 443/TCP"]) == (80, 443)


@pytest.mark.parametrize("port", [0, 65536, "53/udp", "8080:80", True, ""])
def test_invalid_port_is_refused(port):
    with pytest.raises(ValueError, match="invalid port"):
        parse_ports([port])
