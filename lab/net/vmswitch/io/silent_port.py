"""A TCP port of this machine that answers no SYN, like that of a host behind a cut link.

An ordinary user cannot filter packets. But Linux drops the SYNs for a listener whose accept queue
is full, and counts them.
"""

import contextlib
import socket
import struct

_SO_MEMINFO = 55
_MEMINFO = struct.Struct("=32xI")
"""Of the socket's counters: SK_MEMINFO_DROPS."""


class SilentPort:
    """Raises OSError if the port is in use."""

    def __init__(self, address: str, port: int) -> None:
        with contextlib.ExitStack() as opened:
            self._listener = opened.enter_context(socket.create_server((address, port), backlog=0))
            filler = opened.enter_context(socket.socket())
            filler.setblocking(False)
            filler.connect_ex((address, port))
            self._opened = opened.pop_all()
        self._drop_count = 0

    def take_attempts(self) -> int:
        """Return how many SYNs it has dropped since the last call."""
        counters = self._listener.getsockopt(socket.SOL_SOCKET, _SO_MEMINFO, _MEMINFO.size)
        before = self._drop_count
        (self._drop_count,) = _MEMINFO.unpack(counters)
        return self._drop_count - before

    def close(self) -> None:
        self._opened.close()
