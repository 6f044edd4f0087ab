"""A DNS server (RFC 1035) that knows the lab's Linux VMs, by name and by address, and no others."""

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
_POINTER_TYPE_AND_CLASS = b"\0\x0c\0\1"
_REVERSE_ZONE = [b"in-addr", b"arpa"]
_QUESTION_NAME = b"\xc0\x0c"
_TIME_TO_LIVE_S = 5


def is_query(frame: bytes, server: IPv4Address) -> bool:
    return is_to_port(frame, PORT) and frame[30:34] == server.packed


def reply_to(
    frame: bytes,
    look_up: Callable[[str], IPv4Address | None],
    name_of: Callable[[str], str | None],
) -> bytes | None:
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
    data = None
    if [label.lower() for label in labels[4:]] == _REVERSE_ZONE:
        kind = _POINTER_TYPE_AND_CLASS
        if name := name_of(b".".join(reversed(labels[:4])).decode(errors="replace")):
            data = bytes([len(name)]) + name.encode("ascii") + b"\0"
    else:
        kind = _ADDRESS_TYPE_AND_CLASS
        if address := look_up(b".".join(labels).decode(errors="replace")):
            data = address.packed
    answer = b""
    if data is None:
        flags |= _NO_SUCH_NAME
    elif question.endswith(kind):
        answer = _QUESTION_NAME + kind + struct.pack(">IH", _TIME_TO_LIVE_S, len(data)) + data
    return udp_frame(
        _HEADER.pack(query_id, flags, 1, bool(answer)) + question + answer,
        source=(frame[30:34], PORT),
        destination=(frame[26:30], int.from_bytes(frame[34:36])),
        destination_mac=frame[6:12],
    )
