"""A DHCP server (RFC 2131) for one guest, whose address never changes.

Besides the address it hands out the host name and, in a private option, the lab's ssh key.
"""

import struct
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface

from lab.net.vmswitch.forwarding import BROADCAST, ETHERNET_BYTES, IPV4, checksum

SERVER_MAC = b"\x52\x56\x00\x00\x00\x00"
SERVER_PORT, CLIENT_PORT = 67, 68
DISCOVER, OFFER, REQUEST, ACK, NAK = 1, 2, 3, 5, 6
NETMASK, HOST_NAME, REQUESTED_ADDRESS, LEASE_TIME, MESSAGE_TYPE, SERVER_ID = 1, 12, 50, 51, 53, 54
AUTHORIZED_KEY = 224
"""The first site-specific option: a line for the guest's authorized_keys."""

_PAD, _END, _UDP = 0, 255, 17
_IP = struct.Struct(">BxHxxxxBBH4s4s")
_UDP_HEADER = struct.Struct(">HHHxx")
_BOOTP = struct.Struct(">BBBx4sxxH4s4s8x16s192x4s")
"""Operation, hardware type and length, id, flags, client and offered address, MAC, cookie."""

_COOKIE = b"\x63\x82\x53\x63"
_BOOTP_AT = ETHERNET_BYTES + _IP.size + _UDP_HEADER.size
_BOOTP_BYTES_MIN = 300


@dataclass(frozen=True, slots=True)
class GuestSettings:
    """What a guest is told. `authorized_key` is empty if the lab has no key."""

    interface: IPv4Interface
    server: IPv4Address
    host_name: str
    authorized_key: str


def is_request(frame: bytes) -> bool:
    """Return whether `frame` is addressed to a DHCP server."""
    return (
        frame[12:15] == IPV4 + b"\x45"
        and frame[23:24] == bytes((_UDP,))
        and frame[36:38] == SERVER_PORT.to_bytes(2)
    )


def reply_to(frame: bytes, settings: GuestSettings) -> bytes | None:
    """Return the frame that answers a DHCP request, or None if it needs no answer."""
    if len(frame) < _BOOTP_AT + _BOOTP.size:
        return None
    _, _, _, transaction, flags, current, _, mac, cookie = _BOOTP.unpack_from(frame, _BOOTP_AT)
    asked = parse_options(frame[_BOOTP_AT + _BOOTP.size :])
    kind = asked.get(MESSAGE_TYPE)
    if cookie != _COOKIE or kind not in (bytes((DISCOVER,)), bytes((REQUEST,))):
        return None
    address = settings.interface.ip.packed
    if kind == bytes((DISCOVER,)):
        answer = OFFER
    else:
        answer = ACK if asked.get(REQUESTED_ADDRESS, current) == address else NAK
    options = {MESSAGE_TYPE: bytes((answer,)), SERVER_ID: settings.server.packed}
    if answer != NAK:
        options |= {
            LEASE_TIME: b"\xff" * 4,  # infinite
            NETMASK: settings.interface.netmask.packed,
            HOST_NAME: host_label(settings.host_name).encode(),
            AUTHORIZED_KEY: settings.authorized_key.encode(),
        }
    offered = bytes(4) if answer == NAK else address
    body = _BOOTP.pack(2, 1, 6, transaction, flags, current, offered, mac, _COOKIE)
    body += b"".join(bytes((code, len(value))) + value for code, value in options.items() if value)
    body = (body + bytes((_END,))).ljust(_BOOTP_BYTES_MIN, b"\0")
    return _broadcast_frame(settings.server, body)


def host_label(name: str) -> str:
    """Return a VM's name as a valid host name, which DHCP clients insist on."""
    label = "".join(c if c.isascii() and c.isalnum() else "-" for c in name)
    return label[:63].strip("-") or "linux"


def parse_options(data: bytes) -> dict[int, bytes]:
    """Return DHCP options by code. A truncated option ends the list."""
    options, at = {}, 0
    while at + 1 < len(data) and data[at] != _END:
        if data[at] == _PAD:
            at += 1
            continue
        end = at + 2 + data[at + 1]
        if end <= len(data):
            options[data[at]] = data[at + 2 : end]
        at = end
    return options


def _broadcast_frame(source: IPv4Address, body: bytes) -> bytes:
    datagram = _UDP_HEADER.pack(SERVER_PORT, CLIENT_PORT, _UDP_HEADER.size + len(body)) + body

    def ip_header(check: int) -> bytes:
        length = _IP.size + len(datagram)
        return _IP.pack(0x45, length, 64, _UDP, check, source.packed, b"\xff" * 4)

    return BROADCAST + SERVER_MAC + IPV4 + ip_header(checksum(ip_header(0))) + datagram
