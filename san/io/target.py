"""Executes the core's actions: socket writes, medium operations and log entries."""

import asyncio
import os
import time
from collections import deque
from collections.abc import Callable, Mapping

import structlog

from protocol.io.clock import boottime
from protocol.io.thread_pool import ThreadPool
from protocol.iscsi.chap import CHALLENGE_BYTES
from san.actions import BeginFullFeature, Close, Log, RunOperation, Send, SendData
from san.core import TargetCore
from san.events import ConnectionOpened, Event, OperationDone, OperationFailed, Tick
from san.io.connection import InitiatorConnection
from san.io.medium import Medium
from san.medium import MediumFailed, ReadMedium

THREADS = 4
TICK_INTERVAL_S = 1.0


class Target:
    """The I/O driver of one core. Only medium operations run outside the event loop."""

    def __init__(self, core: TargetCore, media: Mapping[int, Medium]) -> None:
        self.core = core
        self.connections: dict[int, InitiatorConnection] = {}
        self.cut: set[tuple[str, str | None]] = set()
        """Source addresses (and portals) whose connections are reset, to simulate a cut link."""
        self.reset_sources: set[str] = set()
        """The addresses of `cut` that have lost a connection, or were refused one."""
        self.delay_s = 0.0
        self.has_delayed = False
        self._media = dict(media)
        self._loop = asyncio.get_running_loop()
        self._pool = ThreadPool(THREADS, "medium")
        self._done: deque[Event] = deque()
        self._queue: deque[Event] = deque()
        self._is_dispatching = False
        self._woken = False
        self._count = 0
        self._log = structlog.get_logger()
        self._timer = self._loop.call_later(TICK_INTERVAL_S, self._tick)
        self._handlers: dict[type, Callable[..., None]] = {
            Send: self._send,
            SendData: self._send_data,
            RunOperation: self._run_operation,
            BeginFullFeature: self._begin,
            Close: self._close,
            Log: self._write_log,
        }

    # ---- connections

    def next_connection_number(self) -> int:
        self._count += 1
        return self._count

    def on_opened(self, connection: InitiatorConnection) -> None:
        if {(connection.peer, None), (connection.peer, connection.portal)} & self.cut:
            self.reset_sources.add(connection.peer)
            connection.abort()
            return
        self.connections[connection.number] = connection
        # One byte for the identifier, the rest for the challenge.
        challenge = os.urandom(1 + CHALLENGE_BYTES)
        self.handle(ConnectionOpened(connection.number, connection.portal, challenge))

    def on_closed(self, connection: InitiatorConnection) -> None:
        self.connections.pop(connection.number, None)

    # ---- events and actions

    def handle(self, event: Event) -> None:
        """Process an event and execute its actions. The caller must flush the connections."""
        queue = self._queue
        queue.append(event)
        if self._is_dispatching:
            return  # re-entered from an action: the event runs after the earlier actions
        self._is_dispatching = True
        handlers, core = self._handlers, self.core
        try:
            while queue:
                now = boottime()
                for action in core.handle(queue.popleft(), now):
                    handlers[type(action)](action)
        finally:
            self._is_dispatching = False

    def flush(self) -> None:
        for connection in list(self.connections.values()):
            connection.flush()

    async def close(self) -> None:
        """Close all connections, wait for running operations, then close the media."""
        self._timer.cancel()
        for connection in list(self.connections.values()):
            connection.close()
        await self._loop.run_in_executor(None, self._pool.shutdown)
        for medium in self._media.values():
            medium.close()

    def _send(self, action: Send) -> None:
        connection = self.connections.get(action.connection)
        if connection is not None:
            connection.send(action.pdu)

    def _send_data(self, action: SendData) -> None:
        connection = self.connections.get(action.connection)
        if connection is not None:
            for pdu in action.pdus:
                connection.send(pdu)

    def _begin(self, action: BeginFullFeature) -> None:
        connection = self.connections.get(action.connection)
        if connection is not None:
            # Queued login responses stay without digests, because `send` already framed them.
            connection.begin(action.header_digest, action.data_digest, action.receive_bytes_max)

    def _close(self, action: Close) -> None:
        connection = self.connections.pop(action.connection, None)
        if connection is not None:
            connection.close()

    def _write_log(self, action: Log) -> None:
        self._log.info(action.what, **dict(action.about))

    def _run_operation(self, action: RunOperation) -> None:
        medium = self._media[action.lun]
        if isinstance(action.operation, ReadMedium):
            connection = self.connections.get(action.connection)
            if connection is not None and connection.is_full:
                connection.deferred_reads.append(lambda: self._submit(medium, action))
                return
            if not self.delay_s:
                cached = medium.try_read_cached(action.operation)
                if cached is not None:
                    self.handle(OperationDone(action.work, cached))
                    return
        self._submit(medium, action)

    # ---- media

    def _submit(self, medium: Medium, action: RunOperation) -> None:
        self._pool.submit(self._work, medium, action)

    def _work(self, medium: Medium, action: RunOperation) -> None:
        """Run one operation in a pool thread."""
        event: Event
        if self.delay_s:
            self.has_delayed = True
            time.sleep(self.delay_s)
        try:
            event = OperationDone(action.work, medium.execute(action.operation, action.nexus))
        except MediumFailed as error:
            self._log.warning("medium-failed", lun=action.lun, reason=error.message)
            event = OperationFailed(action.work, error.failure, error.block)
        self._done.append(event)
        if not self._woken:
            self._woken = True
            self._loop.call_soon_threadsafe(self._collect)

    def _collect(self) -> None:
        self._woken = False
        done = self._done
        while done:
            self.handle(done.popleft())
        self.flush()

    def _tick(self) -> None:
        self.handle(Tick())
        self.flush()
        self._timer = self._loop.call_later(TICK_INTERVAL_S, self._tick)
