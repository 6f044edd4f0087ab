"""What leaves through the NICs that pages travel over, of whatever it is: the kernel counts it."""

import fcntl
import socket
import struct
from collections.abc import Collection
from pathlib import Path

COUNTERS = Path("/proc/self/net/dev")
_GET_ADDRESS = 0x8915
_REQUEST = struct.Struct("=16s24x")
_SENT_BYTES = 8
"""The field of a line of COUNTERS, behind the name."""


class Meter:
    """Counts from now on, for the NICs that have these addresses of this node."""

    def __init__(self, addresses: Collection[str]) -> None:
        self._nics = _names_of(addresses)
        self._before = _sent_bytes(self._nics)

    def sent_bytes(self) -> int | None:
        """None where nobody can tell: over loopback all nodes of a lab speak."""
        return _sent_bytes(self._nics) - self._before if self._nics else None


def _names_of(addresses: Collection[str]) -> frozenset[str]:
    if any(address.startswith("127.") for address in addresses):
        return frozenset()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        found = {name for _, name in socket.if_nameindex() if _address(sock, name) in addresses}
    return frozenset(found)


def _address(sock: socket.socket, name: str) -> str:
    """Empty for a NIC that has none."""
    try:
        answer = fcntl.ioctl(sock, _GET_ADDRESS, _REQUEST.pack(name.encode()))
    except OSError:
        return ""
    return socket.inet_ntoa(answer[20:24])


def _sent_bytes(names: Collection[str]) -> int:
    if not names:
        return 0
    lines = (line.partition(":") for line in COUNTERS.read_text().splitlines())
    return sum(int(rest.split()[_SENT_BYTES]) for name, _, rest in lines if name.strip() in names)
