"""A DNS server (RFC 1035) that knows the names of the lab's Linux VMs, and no others."""

import struct
from collections.abc import Callable
from ipaddress import IPv4Address

from lab.net.vmswitch.udp import PAYLOAD_AT, is_to_port, udp_frame

PORT = 53
_HEADER = struct.Struct(">2sHHH4x")
"""Id, flags, and the numbers of questions and of answers."""

_RESPONSE = 0x8480
"""An authoritative response of a server that offers recursion, which stub resolvers insist on."""

_RECURSION_DESIRED = 0x0100
_NO_SUCH_NAME = 3
_ADDRESS_TYPE_AND_CLASS = b"\0\1\0\1"
_RECORD = b"\xc0\x0c" + _ADDRESS_TYPE_AND_CLASS + struct.pack(">IH", 5, 4)
"""For the question's name, valid for five seconds, with four bytes of data."""


def is_query(frame: bytes, server: IPv4Address) -> bool:
    return is_to_port(frame, PORT) and frame[30:34] == server.packed


def reply_to(frame: bytes, look_up: Callable[[str], IPv4Address | None]) -> bytes | None:
    """Return the frame that answers a query, or None if that is malformed."""
    query = frame[PAYLOAD_AT:][:512]
    labels = []
    at = _HEADER.size
    while at < len(query) and query[at]:
        labels.append(query[at + 1 : at + 1 + query[at]])
        at += 1 + query[at]
    end = at + 5
    if end > len(query):
        return None
    query_id, asked_flags, _, _ = _HEADER.unpack_from(query)
    question = query[_HEADER.size : end]
    flags = _RESPONSE | (asked_flags & _RECURSION_DESIRED)
    answer = b""
    address = look_up(b".".join(labels).decode(errors="replace"))
    if address is None:
        flags |= _NO_SUCH_NAME
    elif question.endswith(_ADDRESS_TYPE_AND_CLASS):
        answer = _RECORD + address.packed
    return udp_frame(
        _HEADER.pack(query_id, flags, 1, bool(answer)) + question + answer,
        source=(frame[30:34], PORT),
        destination=(frame[26:30], int.from_bytes(frame[34:36])),
        destination_mac=frame[6:12],
    )
