"""One TCP connection to a portal, and the iSCSI session on it.

Large reads are received directly into the caller's buffer. Write data is passed to the kernel
together with its headers, without copying.
"""

import asyncio
import fcntl
import socket
import struct
import termios
from collections.abc import Callable
from dataclasses import dataclass
from typing import cast

from agent.io.clock import boottime
from agent.storage.iscsi.errors import LoginRefused, SessionBroken
from agent.storage.iscsi.initiator import Session
from agent.storage.iscsi.login import Identity
from agent.storage.iscsi.session_states import Phase, SessionTimeouts
from agent.storage.iscsi.tasks import Task
from protocol.io.os_errors import in_words
from protocol.io.timeouts import timeout
from protocol.iscsi.errors import IscsiError
from protocol.iscsi.parser import PduParser
from protocol.iscsi.pdus import frame
from protocol.iscsi.requests import TaskFunction
from protocol.iscsi.responses import TaskManagementResponse, TextResponse

TICK_S = 0.25
HARD_CLOSE = struct.pack("ii", 1, 0)
"""SO_LINGER with a zero timeout: closing discards unsent data and resets the connection."""

EndCallback = Callable[["Connection"], None]


@dataclass(frozen=True, slots=True)
class Portal:
    """A target's address, and optionally the local address to connect from."""

    host: str
    port: int
    local_host: str | None = None


class Connection(asyncio.BufferedProtocol):
    """Runs a `Session` over an asyncio transport."""

    def __init__(
        self, identity: Identity, timeouts: SessionTimeouts, on_end: EndCallback | None
    ) -> None:
        self.session = Session(identity, timeouts)
        self._on_end = on_end
        self._loop = asyncio.get_running_loop()
        self._parser = PduParser(
            identity.offered_params.receive_bytes_max, self.session.data_in_buffer
        )
        self._transport: asyncio.Transport | None = None
        self._ready: asyncio.Future[bool] = self._loop.create_future()
        self._closed: asyncio.Future[None] = self._loop.create_future()
        self._timer: asyncio.TimerHandle | None = None
        self._logging_in = True
        self._header_digest = False
        self._data_digest = False
        self._has_ended = False
        self._is_flush_scheduled = False

    # ---- public interface

    async def wait_ready(self) -> None:
        """Wait for the login. Raises `LoginRefused` or `SessionBroken`."""
        if not await self._ready:
            error = LoginRefused if self.session.refused else SessionBroken
            raise error(self.session.end_reason)

    @property
    def is_up(self) -> bool:
        return self.session.phase is Phase.FULL

    def execute(self, task: Task) -> "asyncio.Future[bool]":
        """Send a command. The future is True if it completed, and `task` then holds the result."""
        task.waiter = waiter = self._loop.create_future()
        session = self.session
        if session.phase is not Phase.FULL:
            waiter.set_result(False)
            return waiter
        session.submit(task, boottime())
        if session.outgoing and not self._is_flush_scheduled:
            # Batch all commands of this event loop iteration into one system call.
            self._is_flush_scheduled = True
            self._loop.call_soon(self._flush)
        return waiter

    async def manage(self, function: TaskFunction, lun: int, task: Task | None = None) -> int:
        """Send a task management request and return the response code."""
        if not self.is_up:
            raise SessionBroken(self.session.end_reason or "the session is not up")
        waiter: asyncio.Future[TaskManagementResponse | None] = self._loop.create_future()
        self.session.manage(function, lun, task, waiter)
        self._send()
        response = await waiter
        if response is None:
            raise SessionBroken(self.session.end_reason)
        return response.response

    async def send_text(self, text: bytes) -> TextResponse:
        """Send a text request and return the response."""
        waiter: asyncio.Future[TextResponse | None] = self._loop.create_future()
        self.session.send_text(text, waiter)
        self._send()
        response = await waiter
        if response is None:
            raise SessionBroken(self.session.end_reason)
        return response

    async def logout(self) -> None:
        """Log out and wait for the connection to close."""
        self.session.logout()
        self._process_output()
        await self._closed

    def abort(self, reason: str) -> None:
        """End the session at once, discarding unsent data."""
        self.session.end(reason)
        self._process_output()

    # ---- asyncio callbacks

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self.session.start(boottime())
        self._send()
        self._timer = self._loop.call_later(TICK_S, self._tick)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._parser.get_buffer()

    def buffer_updated(self, nbytes: int) -> None:
        parser, session = self._parser, self.session
        parser.filled(nbytes)
        now = boottime()
        session.on_bytes(now)
        try:
            while (pdu := parser.next_pdu()) is not None:
                session.on_pdu(pdu, now)
                if self._logging_in:
                    self._finish_login()
        except IscsiError as error:
            session.end(f"invalid iSCSI data: {error.message}")
        self._process_output()

    def eof_received(self) -> bool:
        self.session.end("the target closed the connection")
        self._process_output()
        return False

    def connection_lost(self, error: Exception | None) -> None:
        self.session.end(f"connection lost: {in_words(error)}" if error else "connection lost")
        self._process_output()
        if not self._closed.done():
            self._closed.set_result(None)

    # ---- internals

    def _finish_login(self) -> None:
        """Once the login is complete, apply the negotiated digests from the next PDU on."""
        if self.session.phase is Phase.LOGIN:
            return
        self._logging_in = False
        agreed = self.session.agreed
        self._parser.header_digest = self._header_digest = agreed.header_digest
        self._parser.data_digest = self._data_digest = agreed.data_digest
        if self.session.phase is Phase.FULL and not self._ready.done():
            self._ready.set_result(True)

    def _process_output(self) -> None:
        """Send queued PDUs, wake the waiters of completed requests, and close if ended."""
        session = self.session
        if session.outgoing:
            self._send()
        if session.finished:
            for task in session.finished:
                if not task.waiter.done():
                    task.waiter.set_result(True)
            session.finished.clear()
        if session.answered:
            for request in session.answered:
                if not request.waiter.done():
                    request.waiter.set_result(request.response)
            session.answered.clear()
        if session.phase is Phase.ENDED and not self._has_ended:
            self._end()

    def _flush(self) -> None:
        self._is_flush_scheduled = False
        if self.session.outgoing:
            self._send()

    def _send(self) -> None:
        pdus = self.session.outgoing
        transport = self._transport
        if transport is None or transport.is_closing():
            pdus.clear()
            return
        header_digest, data_digest = self._header_digest, self._data_digest
        if len(pdus) == 1:
            buffers = frame(pdus[0], header_digest, data_digest)
        else:
            buffers = []
            for pdu in pdus:
                buffers += frame(pdu, header_digest, data_digest)
        pdus.clear()
        transport.writelines(buffers)

    def _tick(self) -> None:
        self.session.tick(boottime(), self._unsent_bytes())
        self._process_output()
        if not self._has_ended:
            self._timer = self._loop.call_later(TICK_S, self._tick)

    def _unsent_bytes(self) -> int:
        transport = self._transport
        if transport is None or transport.is_closing() or not self.session.unanswered:
            return 0
        fd = transport.get_extra_info("socket").fileno()
        (in_kernel,) = struct.unpack("i", fcntl.ioctl(fd, termios.TIOCOUTQ, bytes(4)))
        return transport.get_write_buffer_size() + int(in_kernel)

    def _end(self) -> None:
        self._has_ended = True
        if self._timer is not None:
            self._timer.cancel()
        if self._transport is not None:
            _reset(self._transport)
        elif not self._closed.done():
            self._closed.set_result(None)
        if not self._ready.done():
            self._ready.set_result(False)
        for task in self.session.take_unanswered():
            if not task.waiter.done():
                task.waiter.set_result(False)
        for request in self.session.take_unanswered_requests():
            if not request.waiter.done():
                request.waiter.set_result(None)
        if self._on_end is not None:
            self._on_end(self)


def _reset(transport: asyncio.Transport) -> None:
    """Close and discard unsent data: an abandoned write must not reach the target later."""
    sock = transport.get_extra_info("socket")
    if sock is not None and sock.fileno() >= 0:
        try:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, HARD_CLOSE)
        except OSError:
            return transport.abort()
    transport.abort()
    return None


async def connect(
    portal: Portal,
    identity: Identity,
    timeouts: SessionTimeouts,
    on_end: EndCallback | None = None,
    connect_timeout_s: float = 3.0,
) -> Connection:
    """Connect and log in. Raises `LoginRefused` or `SessionBroken`."""
    loop = asyncio.get_running_loop()
    local = (portal.local_host, 0) if portal.local_host else None
    try:
        async with timeout(connect_timeout_s):
            _, connection = await loop.create_connection(
                lambda: Connection(identity, timeouts, on_end),
                portal.host,
                portal.port,
                local_addr=local,
            )
    except (OSError, TimeoutError) as error:
        reason = in_words(error) or f"no response within {connect_timeout_s:g} s"
        raise SessionBroken(f"{portal.host}:{portal.port}: {reason}") from None
    try:
        await connection.wait_ready()
    except BaseException:
        connection.abort("the login was abandoned")
        await asyncio.shield(connection._closed)
        raise
    return connection
