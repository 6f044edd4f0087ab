"""Sockets that listen on one port of several addresses."""

import errno
import socket
from collections.abc import Sequence

from protocol.errors import Refused

TRIES = 16
"""So often a port of the kernel's choice may turn out to be taken on another address."""


def listeners(addresses: Sequence[str], port: int, backlog: int) -> list[socket.socket]:
    """One on each address, all on the same port: `port`, or where that is 0 one that is free on all
    of them. Raises Refused, and leaves none open then.
    """
    for left in reversed(range(TRIES)):
        socks: list[socket.socket] = []
        chosen = port
        try:
            for address in addresses:
                sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
                socks.append(sock)
                sock.setblocking(False)
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                sock.bind((address, chosen))
                sock.listen(backlog)
                chosen = sock.getsockname()[1]
            return socks
        except OSError as error:
            for sock in socks:
                sock.close()
            if port or error.errno != errno.EADDRINUSE or not left:
                raise Refused(
                    f"cannot listen for migrations on {address} TCP port {chosen}: "
                    f"{error.strerror}; end what uses it or choose another --migration-port"
                ) from error
    raise AssertionError("the last try returns or raises")
