"""A client's link to a volume's owner: over TCP with network failover, or in-process."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Protocol

from agent.storage.csv import client_events
from agent.storage.csv.client_events import Address, ClientEvent, Placement
from agent.storage.csv.failback import PROBE_INTERVAL_S
from agent.storage.csv.io.framing import Buffers, FrameProtocol
from agent.storage.csv.io.ownership import OwnerDriver
from agent.storage.csv.network_choice import ATTACH_TIMEOUT_S, RETRY_INTERVAL_S, NetworkChoice
from agent.storage.csv.silence import PROGRESS_INTERVAL_S, SILENCE_TIMEOUT_S, SilenceDetector
from agent.storage.io.disk_loop import run_to_completion
from protocol import messages
from protocol.auth.handshake import Service
from protocol.auth.io.authenticator import NO_SECRET, Authenticator, NotAuthenticated
from protocol.disks import DiskId
from protocol.errors import BadFrame, PeerUnreachable, ProtocolError
from protocol.io import timeouts
from protocol.io.os_errors import in_words
from protocol.messages import VolumeAnswer, VolumeMessage, VolumeRequest
from protocol.names import ClusterId, Incarnation

NO_DISK = DiskId("")
"""A probe attaches to this. The refusal shows that the network works, and ends no connection."""

OWNER = "the volume's owner"
NO_DATA = memoryview(b"")


class OwnerLink(Protocol):
    """A link to the owner at one epoch. It feeds `OwnerConnected` and `OwnerLost` events."""

    async def run(self) -> None: ...
    async def send_request(
        self, request: VolumeRequest, data: Buffers = (), target: memoryview = NO_DATA
    ) -> VolumeAnswer:
        """Send a request and return the reply. The data of a `FileRead` goes into `target`.

        Raises `PeerUnreachable` if there is no connection or it is lost.
        """

    def reconnect(self, reason: str) -> None:
        """Drop the connection because the owner denied a request, and reconnect."""


class _AttachRefused(PeerUnreachable):
    """The node has answered, but does not serve the disk."""


@dataclass(slots=True)
class _PendingRequest:
    reply: asyncio.Future[VolumeAnswer]
    target: memoryview


@dataclass(slots=True)
class _Connection:
    """One TCP connection and its pending requests."""

    protocol: FrameProtocol
    lost: asyncio.Future[str]
    pending: dict[int, _PendingRequest] = field(default_factory=dict)


class RemoteLink:
    """A link to an owner on another node. `NetworkChoice` decides on failover and failback."""

    def __init__(
        self,
        cluster: ClusterId,
        disk: DiskId,
        me: Incarnation,
        placement: Placement,
        feed: Callable[[ClientEvent], None],
        auth: Authenticator = NO_SECRET,
    ) -> None:
        self._auth = auth
        self._hello = messages.Attach(cluster, disk, placement.epoch, me)
        self._placement = placement
        self._feed = feed
        self._connection: _Connection | None = None
        self._up = asyncio.Event()
        self._reason = "this node shares no network with the owner"
        self._choice = NetworkChoice(len(placement.addresses))
        self.address: Address | None = None
        """The addresses of the current connection."""

    async def run(self) -> None:
        try:
            while True:
                try:
                    connection = await self._connect()
                except PeerUnreachable as error:
                    is_refusal = isinstance(error, _AttachRefused)
                    backoff_s = self._choice.on_attach_failed(is_refusal=is_refusal)
                    if backoff_s is not None:
                        self._report_lost(self._reason)
                else:
                    backoff_s = await self._run_connection(connection)
                if backoff_s:
                    await asyncio.sleep(backoff_s)
        finally:
            self._up.set()  # waiting requests fail at once, and their callers use the next link
            if self._connection is not None:
                self._connection.protocol.abort("the link is no longer needed")

    async def _connect(self) -> _Connection:
        """Attach on the chosen network. Raises `PeerUnreachable`."""
        if not self._placement.addresses:
            raise PeerUnreachable(self._reason)
        address = self._placement.addresses[self._choice.network]
        _, host, port = address
        try:
            async with timeouts.timeout(ATTACH_TIMEOUT_S) as timeout:
                connection = await self._attach(address, self._hello, timeout)
        except (OSError, PeerUnreachable, ProtocolError) as error:  # OSError: also timeouts
            self._reason = f"{host}:{port}: {in_words(error) or 'timed out'}"
            if isinstance(error, _AttachRefused):
                raise
            raise PeerUnreachable(self._reason) from error
        self.address = address
        return connection

    async def _attach(
        self, address: Address, hello: messages.Attach, timeout: asyncio.Timeout
    ) -> _Connection:
        local, host, port = address
        loop = asyncio.get_running_loop()
        lost: asyncio.Future[str] = loop.create_future()
        attached: asyncio.Future[PeerUnreachable | None] = loop.create_future()
        pending: dict[int, _PendingRequest] = {}

        def restart_timeout() -> None:
            if not timeout.expired():
                timeout.reschedule(loop.time() + ATTACH_TIMEOUT_S)

        def on_message(message: VolumeMessage, payload: memoryview | None) -> None:
            match message:
                case messages.Attached() if not attached.done():
                    attached.set_result(None)
                case messages.Done() if not attached.done():
                    restart_timeout()  # the owner is finishing the last connection's requests
                case messages.Failed(0, _, reason):
                    if attached.done():
                        frames.abort(reason)
                    else:
                        attached.set_result(_AttachRefused(reason))
                case (
                    messages.FileOpened()
                    | messages.FolderListed()
                    | messages.FileRead()
                    | messages.Done()
                ):
                    _complete_request(pending, message)
                case messages.Failed():
                    _complete_request(pending, message)
                case _:
                    frames.abort(f"unexpected {type(message).__name__} from the owner")

        def payload_buffer(message: messages.FileRead | messages.WriteFile) -> memoryview:
            entry = pending.get(message.request)
            if entry is None or len(entry.target) != message.payload_bytes:
                raise BadFrame("received file data that was not requested")
            return entry.target

        def on_lost(reason: str) -> None:
            if not lost.done():
                lost.set_result(reason)
            if not attached.done():
                attached.set_result(PeerUnreachable(reason))
            for entry in pending.values():
                if not entry.reply.done():
                    entry.reply.set_exception(
                        PeerUnreachable(f"the connection to the owner was lost: {reason}")
                    )
                    entry.reply.exception()

        def on_auth(message: messages.Message) -> None:
            try:
                self._auth.check_reply(message, OWNER, host)
            except NotAuthenticated as error:
                frames.abort(str(error))

        has_secret = self._auth.secret is not None
        frames = FrameProtocol(
            on_message, payload_buffer, on_lost, awaits_session=has_secret, on_auth=on_auth
        )
        await loop.create_connection(lambda: frames, host, port, local_addr=(local, 0))
        try:
            restart_timeout()
            if has_secret:
                channel = await frames.channel()
                frames.start(await self._auth.initiate(Service.VOLUME, channel, OWNER))
                restart_timeout()
            frames.write(hello)
            refusal = await attached
            if refusal is not None:
                raise refusal
        except BaseException:
            frames.abort("attach failed")
            raise
        return _Connection(frames, lost, pending)

    async def _run_connection(self, connection: _Connection) -> float:
        """Use the connection until it ends, and return the delay before the next one."""
        self._connection = connection
        self._up.set()
        if self._choice.on_attached():
            self._feed(client_events.OwnerConnected(self._placement.epoch))
        loop = asyncio.get_running_loop()
        leaving = loop.create_task(self._leave_fallback(self._choice.network, connection))
        try:
            await _watch_for_silence(connection)
        finally:
            leaving.cancel()
        self._reason = connection.lost.result()
        self._connection = None
        self._up.clear()
        better = leaving.result() if leaving.done() else None
        return self._choice.on_closed(loop.time(), better)

    async def _leave_fallback(self, network: int, connection: _Connection) -> int | None:
        """End the connection, with no request on it, once a better network works. Return that."""
        if not network:
            return None
        while True:
            await asyncio.sleep(PROBE_INTERVAL_S)
            answers = await asyncio.gather(*map(self._probe, self._placement.addresses[:network]))
            better = self._choice.on_probes(answers)
            if better is not None:
                self._up.clear()
                if await _drain(connection):
                    connection.protocol.abort("a better network works again")
                    return better
                self._up.set()

    async def _probe(self, address: Address) -> bool:
        try:
            async with timeouts.timeout(ATTACH_TIMEOUT_S) as timeout:
                await self._attach(address, replace(self._hello, disk=NO_DISK), timeout)
        except (OSError, PeerUnreachable, ProtocolError) as error:
            return isinstance(error, _AttachRefused)
        raise AssertionError("an owner accepted a connection for no disk")

    def _report_lost(self, reason: str) -> None:
        self._feed(
            client_events.OwnerLost(
                self._placement.epoch, f"The volume's owner is unreachable: {reason}"
            )
        )

    async def send_request(
        self, request: VolumeRequest, data: Buffers = (), target: memoryview = NO_DATA
    ) -> VolumeAnswer:
        if not self._up.is_set():
            if not self._choice.has_owner:
                raise PeerUnreachable(self._reason)
            async with timeouts.timeout(len(self._placement.addresses) * ATTACH_TIMEOUT_S + 1):
                await self._up.wait()
        connection = self._connection
        if connection is None:
            raise PeerUnreachable(self._reason)
        return await run_to_completion(_round_trip(connection, request, data, target))

    def reconnect(self, reason: str) -> None:
        self._choice.on_denied()
        self._feed(client_events.OwnerLost(self._placement.epoch, reason))
        if self._connection is not None:
            self._connection.protocol.abort(reason)


async def _watch_for_silence(connection: _Connection) -> None:
    """Wait until the connection is lost. Abort it if requests wait and nothing arrives."""
    frames, detector = connection.protocol, SilenceDetector()
    while not connection.lost.done():
        received_bytes, was_waiting = frames.received_bytes, bool(connection.pending)
        await asyncio.wait([connection.lost], timeout=PROGRESS_INTERVAL_S)
        if detector.is_dead_after(was_waiting, frames.received_bytes != received_bytes):
            frames.abort(f"the owner sent nothing for {SILENCE_TIMEOUT_S:g} s")


async def _drain(connection: _Connection) -> bool:
    """Wait for all replies. Return False if they stop, as they do while a thin LUN is full."""
    await asyncio.sleep(0)  # for requests that have chosen the connection, and are about to be sent
    waiting = {entry.reply for entry in connection.pending.values()}
    while waiting:
        done, waiting = await asyncio.wait(waiting, timeout=SILENCE_TIMEOUT_S)
        if not done:
            return False
    return True


async def _round_trip(
    connection: _Connection, request: VolumeRequest, data: Buffers, target: memoryview
) -> VolumeAnswer:
    reply: asyncio.Future[VolumeAnswer] = asyncio.get_running_loop().create_future()
    connection.pending[request.request] = _PendingRequest(reply, target)
    try:
        connection.protocol.write(request, data)
        await connection.protocol.drain()
        return await reply
    finally:
        connection.pending.pop(request.request, None)


def _complete_request(pending: dict[int, _PendingRequest], message: VolumeAnswer) -> None:
    entry = pending.get(message.request)
    if entry is not None and not entry.reply.done():
        entry.reply.set_result(message)


class LocalLink:
    """An in-process link, for when this node is the owner."""

    def __init__(
        self,
        me: Incarnation,
        placement: Placement,
        find_driver: Callable[[], OwnerDriver | None],
        feed: Callable[[ClientEvent], None],
    ) -> None:
        self._me = me
        self._placement = placement
        self._find_driver = find_driver
        self._feed = feed
        self._driver: OwnerDriver | None = None
        self._dropped = asyncio.Event()
        self._reason = ""

    async def run(self) -> None:
        try:
            while True:
                self._dropped.clear()
                driver = self._find_driver()
                if (
                    driver is None
                    or driver.owner.epoch != self._placement.epoch
                    or not await driver.wait_owned()
                    or driver.owner.check_attach(self._me) is not None
                ):
                    await asyncio.sleep(RETRY_INTERVAL_S / 4)
                    continue
                await driver.admit(self._me, self)
                self._driver = driver
                self._feed(client_events.OwnerConnected(self._placement.epoch))
                await self._dropped.wait()
                self._driver = None
                self._feed(client_events.OwnerLost(self._placement.epoch, self._reason))
        finally:
            self._driver = None

    async def send_request(
        self, request: VolumeRequest, data: Buffers = (), target: memoryview = NO_DATA
    ) -> VolumeAnswer:
        driver = self._driver
        if driver is None:
            raise PeerUnreachable("this node does not serve the volume yet")
        payload = memoryview(b"".join(data)) if data else None
        reply, read = await run_to_completion(driver.serve(self._me, request, payload))
        if read is not None:
            target[:] = read
        return reply

    def reconnect(self, reason: str) -> None:
        self.drop(reason)

    def drop(self, reason: str) -> None:
        self._reason = reason
        self._dropped.set()

    async def wait_idle(self) -> None:
        """Return at once: local requests are covered by the wait for all requests."""
