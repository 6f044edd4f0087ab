"""A TCP relay that forwards bytes until a test cuts its connections."""

import asyncio
import contextlib
import socket
import struct

RESET = struct.pack("ii", 1, 0)
"""SO_LINGER: a close throws away what lies in the buffers, as a cut does."""


class Relay:
    """Listens on `address` at the port of `to`, and counts the bytes from the source."""

    def __init__(self, address: str, to: tuple[str, int]) -> None:
        self.address = address
        self.to = to
        self.passed_bytes = 0
        self.received: bytearray | None = None
        """All that passes, both ways, for a test that listens on the wire."""

        self.reply_delay_s = 0.0
        """Makes the source take the link for a long one."""

        self.cuts = 0
        self.turned_away = 0
        self.is_down = False
        self._cut_at_bytes = float("inf")
        self._wires: set[asyncio.StreamWriter] = set()
        self._delays: set[asyncio.Event] = set()
        self._handlers: set[asyncio.Task] = set()
        self._server: asyncio.Server | None = None

    async def __aenter__(self) -> "Relay":
        self._server = await asyncio.start_server(self._accepted, self.address, self.to[1])
        return self

    async def __aexit__(self, *exc: object) -> None:
        assert self._server is not None
        self._server.close()
        self.cut()
        self.reply_delay_s = 0.0
        for is_due in self._delays:  # a delayed reply would outlast the test
            is_due.set()
        if self._handlers:
            await asyncio.wait(self._handlers, timeout=5)
        await self._server.wait_closed()

    def cut_after(self, more_bytes: int) -> None:
        """Cut all connections after the source has sent `more_bytes` more."""
        self._cut_at_bytes = self.passed_bytes + more_bytes

    def cut(self) -> None:
        self.cuts += 1
        self._cut_at_bytes = float("inf")
        for wire in list(self._wires):
            sock = wire.get_extra_info("socket")
            with contextlib.suppress(OSError):
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
            wire.transport.abort()

    async def _accepted(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._handlers.add(asyncio.current_task())
        self._wires.add(writer)
        try:
            if self.is_down:
                self.turned_away += 1
                return
            there_reader, there = await asyncio.open_connection(*self.to)
            self._wires.add(there)
            try:
                await asyncio.gather(self._out(reader, there), self._back(there_reader, writer))
            finally:
                self._wires.discard(there)
                there.transport.abort()
        except OSError:
            pass  # an end is gone, or the wire was cut
        finally:
            self._wires.discard(writer)
            writer.transport.abort()

    async def _out(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(64 * 1024):
            self._listen(data)
            writer.write(data)
            await writer.drain()
            self.passed_bytes += len(data)
            if self.passed_bytes >= self._cut_at_bytes:
                self.cut()
        if writer.can_write_eof() and not writer.is_closing():
            writer.write_eof()

    def _listen(self, data: bytes) -> None:
        if self.received is not None:
            self.received += data

    async def _back(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(64 * 1024):
            if self.reply_delay_s:
                is_due = asyncio.Event()
                asyncio.get_running_loop().call_later(self.reply_delay_s, is_due.set)
                self._delays.add(is_due)
                await is_due.wait()
                self._delays.discard(is_due)
            self._listen(data)
            writer.write(data)
            await writer.drain()
        if writer.can_write_eof() and not writer.is_closing():
            writer.write_eof()
