"""Listening on addresses that may be absent for a while.

systemd-networkd removes an adapter's addresses when its carrier goes. A program that starts then
must serve the other networks, and this one as soon as it returns.
"""

import errno
import os
import socket
from collections.abc import Callable, Iterable
from typing import Any

from protocol.errors import Refused

IP_FREEBIND = 15
"""See ip(7). It needs no privilege, and applies to IPv6 sockets too."""


def bind_even_if_absent(sock: socket.socket, endpoint: tuple[Any, ...]) -> None:
    """Bind the socket. It receives whenever the machine has the address."""
    try:
        sock.bind(endpoint)
    except OSError as error:
        if error.errno != errno.EADDRNOTAVAIL:
            raise
        sock.setsockopt(socket.IPPROTO_IP, IP_FREEBIND, 1)
        sock.bind(endpoint)


def listening_socket(address: str, port: int) -> socket.socket:
    """Return a TCP socket that listens, even if the address is absent. Raises OSError."""
    sock = socket.socket(_family(address), socket.SOCK_STREAM)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bind_even_if_absent(sock, (address, port))
        sock.listen()  # with SO_REUSEADDR, bind alone does not claim the port
    except OSError:
        sock.close()
        raise
    return sock


def is_absent(address: str) -> bool:
    try:
        with socket.socket(_family(address), socket.SOCK_DGRAM) as probe:
            probe.bind((address, 0))
    except OSError as error:
        return error.errno == errno.EADDRNOTAVAIL
    return False


def require_any_address(addresses: Iterable[str], warn: Callable[..., object]) -> None:
    """Log the absent addresses. Raises `Refused` if all are, as on the wrong machine."""
    wanted = list(dict.fromkeys(addresses))
    absent = list(filter(is_absent, wanted))
    if absent and absent == wanted:
        raise Refused(
            f"cannot listen on {' or '.join(absent)}: {os.strerror(errno.EADDRNOTAVAIL)}; connect "
            "the network, or give an address that this machine has"
        )
    for address in absent:
        warn("address-absent", address=address, reason="it is used once this machine has it")


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET
