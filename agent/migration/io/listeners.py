"""Listening sockets that share one port number across several addresses."""

import errno
import socket
from collections.abc import Sequence

from protocol.errors import Refused
from protocol.io.local_addresses import (
    bind_even_if_absent,
)

BIND_ATTEMPTS = 16
"""A port that the kernel picked on one address may be in use on another."""


def open_listeners(addresses: Sequence[str], port: int, backlog: int) -> list[socket.socket]:
    """Listen on `port` on every address; with port 0, on one that is free on all of them.

    Raises `Refused` and leaves no socket open on failure.
    """
    for attempts_left in reversed(range(BIND_ATTEMPTS)):
        socks: list[socket.socket] = []
        bound_port = port
        try:
            for address in addresses:
                sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
                socks.append(sock)
                sock.setblocking(False)
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                bind_even_if_absent(sock, (address, bound_port))
                sock.listen(backlog)
                bound_port = sock.getsockname()[1]
            return socks
        except OSError as error:
            for sock in socks:
                sock.close()
            if port or error.errno != errno.EADDRINUSE or not attempts_left:
                raise Refused(
                    f"cannot listen for migrations on {address} TCP port {bound_port}: "
                    f"{error.strerror}; stop the program that uses it or choose another "
                    "--migration-port"
                ) from error
    raise AssertionError("unreachable: the last attempt returns or raises")
