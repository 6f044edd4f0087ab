"""Set the size of a TCP socket's receive buffer, without privileges."""

import contextlib
import socket

SO_BUF_LOCK = 72
"""Socket option of Linux 5.14: which buffers have a fixed size, and are not tuned by the kernel."""

RECEIVE_BUFFER_LOCK = 2


def set_receive_buffer(sock: socket.socket, size_bytes: int | None) -> None:
    """Fix the size, or with None leave it to the kernel.

    Before Linux 5.14 the buffer can stay smaller than that, which is only slower.
    """
    if size_bytes is None:
        with contextlib.suppress(OSError):
            sock.setsockopt(socket.SOL_SOCKET, SO_BUF_LOCK, 0)
        return
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, size_bytes)
    if sock.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) >= size_bytes:
        return
    # net.core.rmem_max, often 208 KiB, limits SO_RCVBUF to a fraction of a fast link's chunk. It
    # does not limit the room that TCP makes for a low-water mark, which outlasts the mark.
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, SO_BUF_LOCK, 0)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, size_bytes)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, 1)
        sock.setsockopt(socket.SOL_SOCKET, SO_BUF_LOCK, RECEIVE_BUFFER_LOCK)
