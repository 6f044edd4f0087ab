"""Which frames are forwarded, and the answers to DHCP and DNS requests."""

import struct
from ipaddress import IPv4Address, IPv4Interface, IPv4Network

import pytest

from lab.net.vmswitch import dhcp, dns
from lab.net.vmswitch.forwarding import ARP, BROADCAST, IPV4, may_forward
from protocol.vm_switch import host_label, mac_address

MAC, SUBNET = mac_address("10.0.1.254"), IPv4Network("10.0.1.0/24")
KEY = "ssh-ed25519 AAAA hvlab"
SETTINGS = dhcp.GuestSettings(IPv4Interface("10.0.1.254/24"), SUBNET[5], "web01", KEY)


def ip_frame(destination, source_mac=MAC, ethertype=IPV4):
    header = b"\x45" + bytes(8) + b"\x11" + bytes(6) + IPv4Address(destination).packed
    return BROADCAST + source_mac + ethertype + header


def dhcp_frame(kind, options=b""):
    bootp = b"\x01\x01\x06\x00" + b"xid!" + bytes(20) + MAC.ljust(16, b"\0") + bytes(192)
    body = bootp + b"\x63\x82\x53\x63" + bytes((0, 53, 1, kind)) + options + b"\xff"
    return ip_frame("255.255.255.255") + struct.pack(">HHHH", 68, 67, 8 + len(body), 0) + body


@pytest.mark.parametrize(
    ("frame", "expected"),
    [
        (ip_frame("10.0.1.5"), True),
        (ip_frame("0.0.0.0", ethertype=ARP), True),
        (ip_frame("10.0.2.5"), False),
        (ip_frame("10.0.1.5", source_mac=mac_address("10.0.1.253")), False),
        (ip_frame("10.0.1.5", ethertype=b"\x86\xdd"), False),
        (ip_frame("10.0.1.5")[:-1], False),
        (b"", False),
    ],
    ids=["subnet", "arp", "other-subnet", "foreign-source", "ipv6", "truncated", "empty"],
)
def test_only_own_frames_for_own_subnet_are_forwarded(frame, expected):
    assert may_forward(frame, MAC, SUBNET) is expected


@pytest.mark.parametrize(
    ("request_frame", "answer"),
    [
        (dhcp_frame(dhcp.DISCOVER), dhcp.OFFER),
        (dhcp_frame(dhcp.REQUEST, bytes((50, 4, 10, 0, 1, 254))), dhcp.ACK),
    ],
    ids=["discover", "request"],
)
def test_guest_is_told_address_name_and_key(request_frame, answer):
    assert dhcp.is_request(request_frame)
    reply = dhcp.reply_to(request_frame, SETTINGS)
    options = dhcp.parse_options(reply[282:])
    assert (reply[46:50], reply[58:62]) == (b"xid!", bytes((10, 0, 1, 254)))
    assert (options[53], options[1]) == (bytes((answer,)), bytes((255, 255, 255, 0)))
    assert (options[12], options[224]) == (b"web01", KEY.encode())
    assert sum(struct.unpack(">10H", reply[14:34])) % 0xFFFF == 0


def test_request_for_another_address_is_refused():
    reply = dhcp.reply_to(dhcp_frame(dhcp.REQUEST, bytes((50, 4, 10, 0, 1, 7))), SETTINGS)
    assert dhcp.parse_options(reply[282:])[53] == bytes((dhcp.NAK,))


def test_truncated_requests_get_no_answer():
    frame = dhcp_frame(dhcp.DISCOVER)
    assert {dhcp.reply_to(frame[:size], SETTINGS) for size in range(len(frame) - 1)} == {None}


@pytest.mark.parametrize(
    ("name", "label"), [("Web 01_a", "Web-01-a"), ("数据库", "linux"), ("a" * 100, "a" * 63)]
)
def test_vm_name_becomes_valid_host_name(name, label):
    assert host_label(name) == label


def dns_frame(name, kind):
    labels = b"".join(bytes((len(label),)) + label for label in name.split(b"."))
    question = labels + struct.pack(">xHH", kind, 1)
    return ip_frame("10.0.1.5") + struct.pack(">HH4xHHH6x", 999, 53, 7, 0x100, 1) + question


@pytest.mark.parametrize(
    ("name", "kind", "code", "answers"), [(b"db", 1, 0, 1), (b"db", 28, 0, 0), (b"other", 1, 3, 0)]
)
def test_dns_has_only_the_ipv4_addresses_of_vms(name, kind, code, answers):
    reply = dns.reply_to(dns_frame(name, kind), {"db": SUBNET[9]}.get, {}.get)
    assert reply[45] & 0xF == code
    assert reply[49] == answers
    assert reply.endswith(SUBNET[9].packed) is bool(answers)


@pytest.mark.parametrize(
    ("name", "code", "answers"),
    [
        (b"9.1.0.10.in-addr.arpa", 0, 1),
        (b"9.1.0.10.IN-ADDR.ARPA", 0, 1),
        (b"8.1.0.10.in-addr.arpa", 3, 0),
    ],
)
def test_dns_has_the_name_of_an_address(name, code, answers):
    reply = dns.reply_to(dns_frame(name, 12), {}.get, {"10.0.1.9": "db"}.get)
    assert reply[45] & 0xF == code
    assert reply[49] == answers
    assert reply.endswith(b"\0\4\2db\0") is bool(answers)


def test_truncated_dns_query_gets_no_answer():
    frame = dns_frame(b"db", 1)
    assert not any(dns.reply_to(frame[:length], {}.get, {}.get) for length in range(len(frame)))
