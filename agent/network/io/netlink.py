"""A minimal rtnetlink client for VM adapters.

It avoids a netlink library because a worker must be forked within milliseconds.
"""

import os
import socket
import struct
import sys
from ipaddress import IPv4Interface

_ROUTE, _ERROR = 0, 2
_REQUEST, _ACK, _REPLACE, _EXCL, _CREATE = 0x1, 0x4, 0x100, 0x200, 0x400
_NEW_LINK, _NEW_ADDRESS, _NEW_ROUTE = 16, 20, 24
_HEADER = struct.Struct("=IHHII")
_LINK = struct.Struct("=BxHiII")
_ADDRESS = struct.Struct("=BBBBI")
_ROUTE_MESSAGE = struct.Struct("=8BI")
_UP = 0x1
_NESTED = 0x8000
_MACVLAN_BRIDGE = 4
_MAIN_TABLE, _PROTO_STATIC, _SCOPE_LINK, _UNICAST = 254, 4, 253, 1
LOOPBACK = 1
"""The index of `lo` in every namespace."""


class Netlink:
    """A netlink socket, which stays bound to the network namespace in which it was created."""

    def __init__(self) -> None:
        self._sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, _ROUTE)
        self._sequence = 0

    def close(self) -> None:
        self._sock.close()

    def add_macvlan(
        self, name: str, index: int, mac: bytes, parent: int, namespace_fd: int
    ) -> None:
        """Create a macvlan interface on `parent`, in the namespace `namespace_fd`."""
        kind = _attribute(1, b"macvlan\0") + _attribute(
            2 | _NESTED, _attribute(1, struct.pack("=I", _MACVLAN_BRIDGE))
        )
        self._request(
            _NEW_LINK,
            _CREATE | _EXCL,
            _LINK.pack(socket.AF_UNSPEC, 0, index, 0, 0),
            _attribute(3, name.encode() + b"\0"),
            _attribute(5, struct.pack("=I", parent)),
            _attribute(1, mac),
            _attribute(28, struct.pack("=I", namespace_fd)),
            _attribute(18 | _NESTED, kind),
        )

    def set_up(self, index: int, is_up: bool) -> None:
        flags = _UP if is_up else 0
        self._request(_NEW_LINK, 0, _LINK.pack(socket.AF_UNSPEC, 0, index, flags, _UP))

    def set_address(self, index: int, address: IPv4Interface, seconds: int) -> None:
        """Add or replace an address, which the kernel removes after `seconds`."""
        packed, length = address.ip.packed, address.network.prefixlen
        self._request(
            _NEW_ADDRESS,
            _CREATE | _REPLACE,
            _ADDRESS.pack(socket.AF_INET, length, 0, 0, index),
            _attribute(2, packed),
            _attribute(1, packed),
            _attribute(6, struct.pack("=4I", seconds, seconds, 0, 0)),
        )

    def add_default_route(self, index: int) -> None:
        self._request(
            _NEW_ROUTE,
            _CREATE | _EXCL,
            _ROUTE_MESSAGE.pack(
                socket.AF_INET, 0, 0, 0, _MAIN_TABLE, _PROTO_STATIC, _SCOPE_LINK, _UNICAST, 0
            ),
            _attribute(4, struct.pack("=I", index)),
        )

    def _request(self, kind: int, flags: int, *parts: bytes) -> None:
        """Send a request and wait for its acknowledgement.

        Raises OSError if the kernel rejects it.
        """
        self._sequence += 1
        body = b"".join(parts)
        length = _HEADER.size + len(body)
        head = _HEADER.pack(length, kind, flags | _REQUEST | _ACK, self._sequence, 0)
        self._sock.send(head + body)
        while True:
            reply = self._sock.recv(65536)
            _, reply_type, _, sequence, _ = _HEADER.unpack_from(reply)
            if reply_type == _ERROR and sequence == self._sequence:
                code = -int.from_bytes(reply[16:20], sys.byteorder, signed=True)
                if code:
                    raise OSError(code, os.strerror(code))
                return


def _attribute(kind: int, value: bytes) -> bytes:
    return struct.pack("=HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)
