"""The TCP server for the volumes that this node owns. It listens only on cluster networks."""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Iterable
from typing import Any, Protocol

from agent.storage.csv.io.framing import FrameProtocol, allocate_buffer
from agent.storage.csv.io.ownership import Peer
from agent.storage.csv.io.service import Reply
from agent.storage.csv.silence import PROGRESS_INTERVAL_S
from protocol import messages
from protocol.auth.handshake import Service
from protocol.auth.io.authenticator import NO_SECRET, Authenticator, NotAuthenticated
from protocol.disks import DiskId
from protocol.errors import PeerUnreachable, Refused
from protocol.io import timeouts
from protocol.io.local_addresses import (
    listening_socket,
)
from protocol.messages import VolumeMessage, VolumeRequest
from protocol.names import Incarnation

REQUESTS_MAX = 32
"""In-flight requests per connection. Reading pauses at this limit."""

CONNECTIONS_MAX = 256
"""With a cluster secret, only authenticated connections count."""

ATTACH_TIMEOUT_S = 5.0
"""A connection that has not sent `Attach` within this time is closed."""

PORT_ATTEMPTS = 8


class Host(Protocol):
    """What serves a volume: the driver of its owner, or the host of a node's local storage."""

    @property
    def me(self) -> Incarnation: ...
    def check_attach(self, hello: messages.Attach) -> str: ...
    async def admit(self, client: Incarnation, peer: Peer) -> None: ...
    async def serve(
        self, client: Incarnation, request: VolumeRequest, payload: memoryview | None
    ) -> Reply: ...


class Connection:
    """One client's connection, for one volume at one epoch."""

    def __init__(self, server: "VolumeServer") -> None:
        self._server = server
        self.frames = FrameProtocol(
            self._on_message,
            _payload_buffer,
            self._on_lost,
            awaits_session=server.auth.secret is not None,
            on_auth=self._refuse_handshake,
        )
        self._driver: Host | None = None
        self._client = Incarnation("")
        self._tasks: set[asyncio.Task[None]] = set()
        self._attach_task: asyncio.Task[None] | None = None
        self._progress_timer: asyncio.TimerHandle | None = None

    def _refuse_handshake(self, message: messages.Message) -> None:
        if (
            refusal := self._server.auth.check_first(message, self.frames.peer_address)
        ) is not None:
            self._send(refusal)

    def _on_message(self, message: VolumeMessage, payload: memoryview | None) -> None:
        if isinstance(message, messages.Attach) and self._attach_task is None:
            self._attach_task = self._server.spawn(self._attach(message))
        elif isinstance(message, VolumeRequest) and self._driver is not None:
            task = self._server.spawn(self._serve(self._driver, message, payload))
            self._tasks.add(task)
            task.add_done_callback(self._on_request_done)
            if len(self._tasks) >= REQUESTS_MAX:
                self.frames.pause_reading()
        else:
            self.frames.abort(f"unexpected {type(message).__name__}")

    def _on_request_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if len(self._tasks) < REQUESTS_MAX:
            self.frames.resume_reading()

    async def _attach(self, hello: messages.Attach) -> None:
        driver = self._server.find(hello.disk)
        denied = (
            "This node does not own the disk." if driver is None else driver.check_attach(hello)
        )
        if driver is None or denied:
            self._send(messages.Failed(0, "not-owner", denied, True))
            self.frames.close()
            return
        self._client = hello.incarnation
        self._schedule_progress()
        # Requests from this client's earlier connection may still write, so wait for them.
        await driver.admit(hello.incarnation, self)
        self._driver = driver
        self._send(messages.Attached(hello.disk, hello.epoch, driver.me))

    def _report_progress(self, received_bytes: int) -> None:
        """Show a client whose requests are slow to arrive or to execute that the path works."""
        if not self.frames.is_open:
            return
        is_attaching = self._driver is None
        if is_attaching or self._tasks or self.frames.received_bytes != received_bytes:
            self._send(messages.Done(0))  # no request has this number
        self._schedule_progress()

    def _schedule_progress(self) -> None:
        self._progress_timer = asyncio.get_running_loop().call_later(
            PROGRESS_INTERVAL_S, self._report_progress, self.frames.received_bytes
        )

    async def _serve(
        self, driver: Host, request: VolumeRequest, payload: memoryview | None
    ) -> None:
        reply, data = await driver.serve(self._client, request, payload)
        self._send(reply, data)

    def _send(self, message: messages.Message, data: memoryview | None = None) -> None:
        with contextlib.suppress(PeerUnreachable):  # the client retries on another connection
            self.frames.write(message, () if data is None else (data,))

    def _on_lost(self, reason: str) -> None:
        """Forget the connection, but not the client.

        The client may return over another network, and its in-flight requests must end first.
        """
        if self._progress_timer is not None:
            self._progress_timer.cancel()
        self._server.forget(self)

    def on_attach_timeout(self) -> None:
        if self._attach_task is None and self.frames.is_open:
            self.frames.abort("timed out waiting for Attach")

    def drop(self, reason: str) -> None:
        self._send(messages.Failed(0, "not-owner", reason, True))
        self.frames.close()

    async def wait_idle(self) -> None:
        """Stop reading, and wait for in-flight requests."""
        self.frames.pause_reading()
        if self._tasks:
            await asyncio.wait(set(self._tasks))


def _payload_buffer(message: messages.FileRead | messages.WriteFile) -> memoryview:
    return allocate_buffer(message.payload_bytes)


def _address(server: asyncio.Server) -> str:
    return str(server.sockets[0].getsockname()[0])


class VolumeServer:
    """Listens on the same port on every address."""

    def __init__(
        self, find: Callable[[DiskId], Host | None], auth: Authenticator = NO_SECRET
    ) -> None:
        self.find = find
        self.auth = auth
        self.port = 0
        self._servers: list[asyncio.Server] = []
        self._connections: set[Connection] = set()
        self._unauthenticated: set[Connection] = set()
        self._tasks: set[asyncio.Task[None]] = set()

    async def listen(self, addresses: Iterable[str], port: int) -> int:
        """Start listening and return the port. Raises `Refused` if the port is in use."""
        hosts, tries = tuple(addresses), 1 if port else PORT_ATTEMPTS
        while True:
            try:
                return await self._listen(hosts, port)
            except OSError as error:
                await self.close()
                tries -= 1  # a port that is free on one address may be in use on the next
                if not tries:
                    raise Refused(
                        f"cannot serve volumes on port {port}: {error.strerror}"
                    ) from error

    async def _listen(self, addresses: tuple[str, ...], port: int) -> int:
        loop, self.port = asyncio.get_running_loop(), port
        for address in addresses:
            sock = listening_socket(address, self.port)
            server = await loop.create_server(self._on_accept, sock=sock)
            self._servers.append(server)
            self.port = server.sockets[0].getsockname()[1]
        return self.port

    def _on_accept(self) -> FrameProtocol:
        connection = Connection(self)
        if self.auth.secret is None:
            self._add(connection)
        else:
            self._unauthenticated.add(connection)
            self.spawn(self._authenticate(connection))
        return connection.frames

    async def _authenticate(self, connection: Connection) -> None:
        frames = connection.frames
        try:
            async with timeouts.timeout(ATTACH_TIMEOUT_S):
                session = await self.auth.accept(Service.VOLUME, await frames.channel())
        except (NotAuthenticated, OSError):  # OSError: also timeouts
            frames.close()
            return
        self._unauthenticated.discard(connection)
        if frames.is_open:
            self._add(connection)
        if frames.is_open:  # unless it was over the limit
            frames.start(session)

    def _add(self, connection: Connection) -> None:
        if len(self._connections) >= CONNECTIONS_MAX:
            connection.frames.abort("too many connections")
        self._connections.add(connection)
        asyncio.get_running_loop().call_later(ATTACH_TIMEOUT_S, connection.on_attach_timeout)

    def forget(self, connection: Connection) -> None:
        self._connections.discard(connection)
        self._unauthenticated.discard(connection)

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def stop_listening_on(self, address: str) -> None:
        """Close the listener and the connections on an address whose network is gone."""
        for server in [listener for listener in self._servers if _address(listener) == address]:
            server.close()
            self._servers.remove(server)
        for connection in list(self._connections):
            if connection.frames.is_open and connection.frames.sockname[0] == address:
                connection.frames.abort("the network is gone")

    async def close(self) -> None:
        for server in self._servers:
            server.close()
        self._servers.clear()
        for connection in (*self._connections, *self._unauthenticated):
            connection.frames.abort("the node is shutting down")
        while tasks := [task for task in self._tasks if task is not asyncio.current_task()]:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
        await asyncio.sleep(0)
