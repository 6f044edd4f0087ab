"""Where clients reach the ports of a Linux guest."""

import pytest

from protocol.guest_ports import (
    BUILT_IN_FORWARDS,
    Forward,
    Holder,
    all_forwards,
    assign_forwards,
    avoid_host_ports,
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


def placed(forwards, *, of_host=(), of_vm=()):
    holders = dict.fromkeys(of_host, Holder.HOST) | dict.fromkeys(of_vm, Holder.VM)
    moved = avoid_host_ports(
        "127.9.1.9", forwards, lambda _, port: holders.get(port, Holder.NOBODY)
    )
    return {forward.guest: forward.client for forward in moved}


def test_port_that_the_host_has_taken_since_the_creation_gets_a_standby():
    assert placed(BUILT_IN_FORWARDS, of_host=[8080]) == {22: 8022, 80: 30002, 6379: 6379}


def test_standby_is_no_port_of_the_host_or_of_the_vm():
    forwards = [Forward(6379, 6379), Forward(30000, 30000)]

    assert placed(forwards, of_host=[6379, 30002]) == {6379: 30004, 30000: 30000}


def test_standby_stays_while_the_vm_holds_it():
    assert placed(BUILT_IN_FORWARDS, of_vm=[8022, 30002, 6379])[80] == 30002


def test_ports_are_unchanged_on_a_real_network():
    assert reached([80], address="10.0.1.254") == {22: 22, 80: 80}


def test_ports_as_people_write_them():
    assert parse_ports([80, "80", " 443/TCP"]) == (80, 443)


@pytest.mark.parametrize("port", [0, 65536, "53/udp", "8080:80", True, ""])
def test_invalid_port_is_refused(port):
    with pytest.raises(ValueError, match="invalid port"):
        parse_ports([port])
