"""Socket setup for both ends of the post-copy connection.

The kernel sizes the buffers, so that a long link can be filled. The source's window limits the
pages that are ahead of a faulted one.
"""

import contextlib
import socket

from agent.migration.dialing import PEER_TIMEOUT_S
from agent.migration.stream.io.connection import CONGESTION_CONTROL, TCP_NOTSENT_LOWAT
from protocol.errors import PeerUnreachable

UNSENT_BYTES_MAX = 128 * 1024
"""Bounds what a faulted page waits behind if TCP's window is smaller than the source's."""


def configure_socket(sock: socket.socket) -> None:
    """Set the socket options. Call this before connecting, or right after accepting."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (
        (socket.TCP_NODELAY, 1),
        (TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX),
        (socket.TCP_KEEPIDLE, 1),
        (socket.TCP_KEEPINTVL, 1),
        (socket.TCP_KEEPCNT, PEER_TIMEOUT_S - 1),
        (socket.TCP_USER_TIMEOUT, PEER_TIMEOUT_S * 1000),
    ):
        sock.setsockopt(socket.IPPROTO_TCP, option, value)
    with contextlib.suppress(OSError):  # the host may forbid this algorithm
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, CONGESTION_CONTROL)


def receive_into(sock: socket.socket, target: memoryview) -> None:
    """Fill `target` completely, or raise."""
    got = 0
    while got < len(target):
        count = sock.recv_into(target[got:], 0, socket.MSG_WAITALL)
        if count == 0:
            raise PeerUnreachable("closed by the peer")
        got += count
