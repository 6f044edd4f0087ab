"""A DHCP server (RFC 2131) for one guest, whose address never changes.

Besides the address it hands out the host name and, in private options, the lab's ssh key and the
address that clients use.
"""

import struct
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface

from lab.net.vmswitch.forwarding import BROADCAST
from lab.net.vmswitch.udp import PAYLOAD_AT, is_to_port, udp_frame
from protocol.vm_switch import host_label

SERVER_PORT, CLIENT_PORT = 67, 68
DISCOVER, OFFER, REQUEST, ACK, NAK = 1, 2, 3, 5, 6
NETMASK, HOST_NAME, REQUESTED_ADDRESS, LEASE_TIME, MESSAGE_TYPE, SERVER_ID = 1, 12, 50, 51, 53, 54
ROUTER, NAME_SERVER, PARAMETER_LIST = 3, 6, 55
AUTHORIZED_KEY = 224
"""The first site-specific option: a line for the guest's authorized_keys."""

OUTER_ADDRESS = 225
"""As text, the address in 127/8 at which clients reach the guest. Only on the loopback fabric."""

_PAD, _END = 0, 255
_BOOTP = struct.Struct(">BBBx4sxxH4s4s8x16s192x4s")
"""Operation, hardware type and length, id, flags, client and offered address, MAC, cookie."""

_COOKIE = b"\x63\x82\x53\x63"
_BOOTP_BYTES_MIN = 300


@dataclass(frozen=True, slots=True)
class GuestSettings:
    """What a guest is told. `authorized_key` is empty if the lab has no key."""

    interface: IPv4Interface
    server: IPv4Address
    host_name: str
    authorized_key: str
    outer_address: str = ""


def is_request(frame: bytes) -> bool:
    """Return whether `frame` is addressed to a DHCP server."""
    return is_to_port(frame, SERVER_PORT)


def wants_outer_address(frame: bytes) -> bool:
    """Return whether a DHCP request asks for `OUTER_ADDRESS`, as the built-in image does."""
    asked = parse_options(frame[PAYLOAD_AT + _BOOTP.size :])
    return OUTER_ADDRESS in asked.get(PARAMETER_LIST, b"")


def reply_to(frame: bytes, settings: GuestSettings) -> bytes | None:
    """Return the frame that answers a DHCP request, or None if it needs no answer."""
    if len(frame) < PAYLOAD_AT + _BOOTP.size:
        return None
    _, _, _, transaction, flags, current, _, mac, cookie = _BOOTP.unpack_from(frame, PAYLOAD_AT)
    asked = parse_options(frame[PAYLOAD_AT + _BOOTP.size :])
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
            ROUTER: settings.server.packed,  # the switch answers for it: see `unreachable_reply`
            NAME_SERVER: settings.server.packed,
            HOST_NAME: host_label(settings.host_name).encode(),
            AUTHORIZED_KEY: settings.authorized_key.encode(),
            OUTER_ADDRESS: settings.outer_address.encode(),
        }
    offered = bytes(4) if answer == NAK else address
    body = _BOOTP.pack(2, 1, 6, transaction, flags, current, offered, mac, _COOKIE)
    body += b"".join(bytes((code, len(value))) + value for code, value in options.items() if value)
    body = (body + bytes((_END,))).ljust(_BOOTP_BYTES_MIN, b"\0")
    return udp_frame(
        body,
        source=(settings.server.packed, SERVER_PORT),
        destination=(b"\xff" * 4, CLIENT_PORT),
        destination_mac=BROADCAST,
    )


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
