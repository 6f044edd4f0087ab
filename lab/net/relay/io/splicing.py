"""Zero-copy forwarding between sockets with splice(2)."""

import asyncio
import contextlib
import fcntl
import os
import socket

PIPE_BYTES = 1 << 20
_FLAGS = os.SPLICE_F_NONBLOCK | os.SPLICE_F_MOVE


async def wait_readable(sock: socket.socket) -> None:
    """Wait until `sock` has data or is at EOF."""
    loop = asyncio.get_running_loop()
    future = loop.create_future()
    loop.add_reader(sock, _wake, future)
    try:
        await future
    finally:
        loop.remove_reader(sock)


async def wait_writable(sock: socket.socket) -> None:
    """Wait until `sock` accepts data."""
    loop = asyncio.get_running_loop()
    future = loop.create_future()
    loop.add_writer(sock, _wake, future)
    try:
        await future
    finally:
        loop.remove_writer(sock)


def _wake(future: "asyncio.Future[None]") -> None:
    if not future.done():
        future.set_result(None)


class Splice:
    """Splices one direction of a connection. Its pipe is empty between calls."""

    def __init__(self, source: socket.socket, sink: socket.socket) -> None:
        self._source, self._sink = source, sink
        self._reader, self._writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        with contextlib.suppress(OSError):  # a small pipe is only slower
            fcntl.fcntl(self._writer, fcntl.F_SETPIPE_SZ, PIPE_BYTES)

    def close(self) -> None:
        os.close(self._reader)
        os.close(self._writer)

    async def move(self) -> int:
        """Forward the available bytes and return their count: -1 if there are none yet, 0 at
        EOF.
        """
        try:
            moved = os.splice(self._source.fileno(), self._writer, PIPE_BYTES, flags=_FLAGS)
        except BlockingIOError:
            return -1
        if not moved:  # splice does not report a reset, but recv raises it
            self._source.recv(1)
        left = moved
        while left:
            try:
                left -= os.splice(self._reader, self._sink.fileno(), left, flags=_FLAGS)
            except BlockingIOError:
                await wait_writable(self._sink)
        return moved
