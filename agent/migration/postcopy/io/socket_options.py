"""Socket setup for both ends of the post-copy connection.

The kernel sizes the buffers, so that a long link can be filled. The source's window limits the
pages that are ahead of a faulted one.
"""

import contextlib
import fcntl
import socket
import struct
import termios
import time
from collections.abc import Callable

from agent.migration.dialing import PEER_TIMEOUT_S
from agent.migration.stream.io.connection import CONGESTION_CONTROL, TCP_NOTSENT_LOWAT
from agent.migration.stream.io.tls_socket import EncryptedSocket
from protocol.errors import PeerUnreachable
from protocol.names import PAGE_BYTES

UNSENT_BYTES_MAX = 128 * 1024
"""Bounds what a faulted page waits behind if TCP's window is smaller than the source's."""

PROGRESS_INTERVAL_S = 0.5
"""How often a blocked call returns, so that its caller can tell a slow link from a broken one."""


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


def set_timeout(sock: socket.socket, option: int, timeout_s: float) -> None:
    """Set SO_RCVTIMEO or SO_SNDTIMEO. A call that times out returns what it has transferred."""
    value = struct.pack("ll", *divmod(round(timeout_s * 1e6), 1_000_000))
    sock.setsockopt(socket.SOL_SOCKET, option, value)


def receive_into(
    sock: socket.socket, target: memoryview, on_slow_pages: Callable[[], None] = lambda: None
) -> None:
    """Fill `target` completely, or raise.

    If that takes long, `on_slow_pages` is called at intervals in which a page has arrived.
    """
    got = 0
    noted_pages = 0
    noted_at = time.monotonic()
    while got < len(target):
        try:
            count = sock.recv_into(target[got:], 0, socket.MSG_WAITALL)
        except BlockingIOError:
            continue
        if count == 0:
            raise PeerUnreachable("closed by the peer")
        got += count
        is_due = got < len(target) and time.monotonic() - noted_at >= PROGRESS_INTERVAL_S / 2
        if is_due and got // PAGE_BYTES > noted_pages:
            noted_pages = got // PAGE_BYTES
            noted_at = time.monotonic()
            on_slow_pages()


def send_all(
    sock: socket.socket, data: bytes | memoryview, flags: int, is_heard: Callable[[], bool]
) -> None:
    """Send all of `data`. Raises TimeoutError if that blocks while the peer is silent.

    A slow link can keep the send buffer full for minutes, so only the peer can tell it from a cut.
    The caller may be the socket's only reader: what is unread counts as heard too.
    """
    if isinstance(sock, EncryptedSocket):
        data = sock.session.encrypt(data)
    sent = 0
    unread_bytes = 0
    heard_at = time.monotonic()
    while True:
        with contextlib.suppress(BlockingIOError):
            sent += sock.send(data[sent:], flags)
        if sent == len(data):
            return
        before = unread_bytes
        (unread_bytes,) = struct.unpack("i", fcntl.ioctl(sock, termios.FIONREAD, bytes(4)))
        if unread_bytes > before or is_heard():
            heard_at = time.monotonic()
        elif time.monotonic() - heard_at > PEER_TIMEOUT_S:
            raise TimeoutError(f"the target did not answer for {PEER_TIMEOUT_S} s")
