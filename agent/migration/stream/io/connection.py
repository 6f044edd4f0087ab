"""A blocking TCP stream for pages, with complete transfers, typed errors and a progress timeout.

Many pages move in one system call, without the GIL. The timeout uses SO_RCVTIMEO and SO_SNDTIMEO,
because Python's socket timeouts make the socket non-blocking and so disable MSG_WAITALL. A call
that made progress returns a partial count; only one that moved nothing fails.
"""

import contextlib
import ctypes
import errno
import os
import select
import socket
import struct
import threading
from collections.abc import Iterator

import numpy as np
from numpy.typing import NDArray

from protocol.errors import ClusterError, PeerUnreachable
from protocol.io.os_errors import in_words

VECTORS_MAX = 1024
"""Maximum number of buffers per system call (IOV_MAX)."""

CONGESTION_CONTROL = b"reno"
"""Needs no privileges, and has three times the throughput of bbr on a fast local path."""

TCP_NOTSENT_LOWAT = 25
"""`socket` lacks this name if Python was built for an old C library."""

IOVEC = np.dtype([("base", np.uint64), ("bytes", np.uint64)])
Vectors = NDArray[np.void]

_libc = ctypes.CDLL(None, use_errno=True)


class _MsgHdr(ctypes.Structure):
    """`struct msghdr`."""

    _fields_ = (
        ("name", ctypes.c_void_p),
        ("name_bytes", ctypes.c_uint32),
        ("vectors", ctypes.c_void_p),
        ("vector_count", ctypes.c_size_t),
        ("control", ctypes.c_void_p),
        ("control_bytes", ctypes.c_size_t),
        ("flags", ctypes.c_int),
    )


for _call in (_libc.sendmsg, _libc.recvmsg):
    _call.argtypes = (ctypes.c_int, ctypes.c_void_p, ctypes.c_int)
    _call.restype = ctypes.c_ssize_t


class StreamClosed(ClusterError):
    """The stream was closed locally while in use, because the attempt ended."""


class Stream:
    """Takes ownership of a connected socket. One thread uses it; any thread may interrupt it."""

    def __init__(self, sock: socket.socket, progress_timeout_s: float) -> None:
        assert progress_timeout_s > 0, "the progress timeout must be positive"
        self.progress_timeout_s = progress_timeout_s
        self._sock = sock
        self._closing = False
        self._lock = threading.Lock()
        self._unsent_bytes_max = 0
        _configure_socket(sock, progress_timeout_s)

    def limit_unsent(self, bytes_max: int) -> None:
        """Make writes wait while the socket holds this much that TCP has not sent yet.

        Unlike a small send buffer, this does not limit the bytes in flight on a long link.
        """
        if bytes_max == self._unsent_bytes_max or self._sock.family == socket.AF_UNIX:
            return
        self._unsent_bytes_max = bytes_max
        with self._translate_errors():
            self._sock.setsockopt(socket.IPPROTO_TCP, TCP_NOTSENT_LOWAT, bytes_max)

    def send(self, data: bytes | memoryview, *, more: bool = False) -> None:
        """Send all of `data`.

        `more` sets MSG_MORE, so that the pages that follow share its segment.
        """
        try:
            self._sock.sendall(data, socket.MSG_MORE if more else 0)
        except (OSError, EOFError) as error:
            raise self._translated(error) from error

    def send_vectors(self, vectors: Vectors) -> None:
        """Send scattered memory, which must stay mapped until this returns."""
        self._transfer(_libc.sendmsg, vectors, socket.MSG_NOSIGNAL)

    def send_file(self, fd: int, offset: int, count: int) -> None:
        """Send part of a file without copying.

        The peer may see writes made before it reads the data.
        """
        end = offset + count
        try:
            while offset < end:
                offset += os.sendfile(self._sock.fileno(), fd, offset, end - offset)
        except OSError as error:
            raise self._translated(error) from error

    def wait_readable(self) -> None:
        """Wait without a timeout for data or end of stream."""
        with self._translate_errors():
            poll = select.poll()
            poll.register(self._sock, select.POLLIN)
            poll.poll()

    def receive_into(self, target: memoryview) -> None:
        """Fill `target` completely, or raise."""
        got = 0
        try:
            while got < len(target):
                count = self._sock.recv_into(target[got:], 0, socket.MSG_WAITALL)
                if count == 0:
                    raise EOFError("closed by the peer")
                got += count
        except (OSError, EOFError) as error:
            raise self._translated(error) from error

    def receive_vectors(self, vectors: Vectors) -> None:
        """Receive into scattered memory, which must stay mapped until this returns."""
        self._transfer(_libc.recvmsg, vectors, socket.MSG_WAITALL)

    def interrupt(self) -> None:
        """Shut the stream down. A thread that is blocked in it gets `StreamClosed`."""
        with self._lock:
            self._closing = True
            with contextlib.suppress(OSError):
                self._sock.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Close the socket. No thread may be using it, because the kernel reuses the descriptor."""
        with self._lock:
            self._closing = True
            self._sock.close()

    def _transfer(self, call: "ctypes._NamedFuncPointer", vectors: Vectors, flags: int) -> None:
        with self._translate_errors():
            for first in range(0, len(vectors), VECTORS_MAX):
                remaining = vectors[first : first + VECTORS_MAX]
                while len(remaining):
                    remaining = advance_vectors(
                        remaining, _call_msg(call, self._sock.fileno(), remaining, flags)
                    )

    @contextlib.contextmanager
    def _translate_errors(self) -> Iterator[None]:
        """For rare calls. Those for each piece avoid the cost of a context manager."""
        try:
            yield
        except (OSError, EOFError) as error:
            raise self._translated(error) from error

    def _translated(self, error: OSError | EOFError) -> StreamClosed | PeerUnreachable:
        if self._closing:
            return StreamClosed("the stream was closed locally")
        if isinstance(error, BlockingIOError):
            timeout_s = self.progress_timeout_s
            return PeerUnreachable(f"a page stream made no progress for {timeout_s:g} s")
        return PeerUnreachable(f"a page stream broke: {in_words(error)}")


def advance_vectors(vectors: Vectors, moved_bytes: int) -> Vectors:
    """Return the vectors that remain after `moved_bytes`, without modifying the input."""
    ends = np.cumsum(vectors["bytes"])
    first = int(np.searchsorted(ends, moved_bytes, side="right"))
    if first == len(vectors):
        return vectors[first:]
    rest = vectors[first:].copy()
    cut = moved_bytes - int(ends[first] - vectors["bytes"][first])
    rest["base"][0] += np.uint64(cut)
    rest["bytes"][0] -= np.uint64(cut)
    return rest


def _call_msg(call: "ctypes._NamedFuncPointer", fd: int, vectors: Vectors, flags: int) -> int:
    message = _MsgHdr(vectors=vectors.ctypes.data, vector_count=len(vectors))
    while True:
        moved: int = call(fd, ctypes.byref(message), flags)
        if moved > 0:
            return moved
        if moved == 0:
            raise EOFError("closed by the peer")
        code = ctypes.get_errno()
        if code != errno.EINTR:
            raise OSError(code, os.strerror(code))


def _configure_socket(sock: socket.socket, progress_timeout_s: float) -> None:
    """Set blocking mode, timeouts and TCP_NODELAY. Buffer sizes are left to kernel autotuning."""
    sock.setblocking(True)
    seconds = int(progress_timeout_s)
    timeval = struct.pack("@ll", seconds, max(1, int((progress_timeout_s - seconds) * 1e6)))
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, timeval)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, timeval)
    if sock.family in (socket.AF_INET, socket.AF_INET6):
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # The host may forbid this algorithm, which only makes the stream slower.
        with contextlib.suppress(OSError):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, CONGESTION_CONTROL)
