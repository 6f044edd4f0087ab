"""A client's link to a volume's owner: over TCP with network failover, or in-process."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Protocol

from agent.storage.csv import client_events
from agent.storage.csv.client_events import Address, ClientEvent, Place
from agent.storage.csv.io.framing import Buffers, Wire
from agent.storage.csv.io.ownership import Ownership
from agent.storage.io.disk_loop import whole
from protocol import messages
from protocol.disks import DiskId
from protocol.errors import BadFrame, PeerUnreachable
from protocol.messages import VolumeAnswer, VolumeMessage, VolumeRequest
from protocol.names import ClusterId, Incarnation

CONNECT_WITHIN_S = 1.0
AGAIN_AFTER_S = 0.2

NO_DATA = memoryview(b"")


class OwnerLink(Protocol):
    """A link to the owner at one epoch. It feeds `OwnerConnected` and `OwnerLost` events."""

    async def run(self) -> None: ...
    async def ask(
        self, request: VolumeRequest, data: Buffers = (), target: memoryview = NO_DATA
    ) -> VolumeAnswer:
        """Send a request and return the reply. The data of a `FileRead` goes into `target`.

        Raises `PeerUnreachable` if there is no connection or it is lost.
        """

    def renew(self, reason: str) -> None:
        """Drop the connection because the owner denied a request, and reconnect."""


@dataclass(slots=True)
class _Asked:
    answer: asyncio.Future[VolumeAnswer]
    target: memoryview


@dataclass(slots=True)
class _Line:
    """One TCP connection and its pending requests."""

    wire: Wire
    lost: asyncio.Future[str]
    asked: dict[int, _Asked] = field(default_factory=dict)


class RemoteLink:
    """A link to an owner on another node.

    When a connection fails, the next network is tried at once. The owner is reported lost only
    after all networks have failed.
    """

    def __init__(
        self,
        cluster: ClusterId,
        disk: DiskId,
        me: Incarnation,
        to: Place,
        feed: Callable[[ClientEvent], None],
    ) -> None:
        self._hello = messages.Attach(cluster, disk, to.epoch, me)
        self._to = to
        self._feed = feed
        self._line: _Line | None = None
        self._up = asyncio.Event()
        self._is_reached = False
        self._reason = "this node shares no network with the owner"
        self._renewed = False
        self.address: Address | None = None
        """The addresses of the current connection."""

    async def run(self) -> None:
        first = 0
        try:
            while True:
                found = await self._connect(first)
                if found is None:
                    self._lose(self._reason)
                    await asyncio.sleep(AGAIN_AFTER_S)
                    continue
                first, line = found
                await self._use(line)
                first += 1  # this network has just failed, so start with the next
                if self._renewed:
                    self._renewed = False
                    await asyncio.sleep(AGAIN_AFTER_S)
        finally:
            self._up.clear()
            if self._line is not None:
                self._line.wire.abort("the link is no longer needed")

    async def _connect(self, first: int) -> tuple[int, _Line] | None:
        addresses = self._to.addresses
        for step in range(len(addresses)):
            number = (first + step) % len(addresses)
            local, host, port = addresses[number]
            try:
                async with asyncio.timeout(CONNECT_WITHIN_S):
                    line = await self._attach(local, host, port)
            except (OSError, PeerUnreachable) as error:  # TimeoutError is an OSError
                self._reason = f"{host}:{port}: {str(error) or 'timed out'}"
                continue
            self.address = addresses[number]
            return number, line
        return None

    async def _attach(self, local: str, host: str, port: int) -> _Line:
        loop = asyncio.get_running_loop()
        lost: asyncio.Future[str] = loop.create_future()
        greeted: asyncio.Future[str] = loop.create_future()
        asked: dict[int, _Asked] = {}

        def said(message: VolumeMessage, payload: memoryview | None) -> None:
            match message:
                case messages.Attached() if not greeted.done():
                    greeted.set_result("")
                case messages.Failed(0, _, reason):
                    if greeted.done():
                        wire.abort(reason)
                    else:
                        greeted.set_result(reason)
                case (
                    messages.FileOpened()
                    | messages.FolderListed()
                    | messages.FileRead()
                    | messages.Done()
                ):
                    _answer(asked, message)
                case messages.Failed():
                    _answer(asked, message)
                case _:
                    wire.abort(f"unexpected {type(message).__name__} from the owner")

        def place(message: messages.FileRead | messages.WriteFile) -> memoryview:
            one = asked.get(message.request)
            if one is None or len(one.target) != message.payload_bytes:
                raise BadFrame("received file data that was not requested")
            return one.target

        def gone(reason: str) -> None:
            if not lost.done():
                lost.set_result(reason)
            if not greeted.done():
                greeted.set_result(reason)
            for one in asked.values():
                if not one.answer.done():
                    one.answer.set_exception(
                        PeerUnreachable(f"the connection to the owner was lost: {reason}")
                    )
                    one.answer.exception()

        wire = Wire(said, place, gone)
        await loop.create_connection(lambda: wire, host, port, local_addr=(local, 0))
        try:
            wire.write(self._hello)
            refused = await greeted
            if refused:
                raise PeerUnreachable(refused)
        except BaseException:
            wire.abort("attach failed")
            raise
        return _Line(wire, lost, asked)

    async def _use(self, line: _Line) -> None:
        self._line = line
        self._up.set()
        if not self._is_reached:
            self._is_reached = True
            self._feed(client_events.OwnerReached(self._to.epoch))
        self._reason = await line.lost
        self._line = None
        self._up.clear()

    def _lose(self, reason: str) -> None:
        self._is_reached = False
        self._feed(
            client_events.OwnerLost(self._to.epoch, f"The volume's owner is unreachable: {reason}")
        )

    async def ask(
        self, request: VolumeRequest, data: Buffers = (), target: memoryview = NO_DATA
    ) -> VolumeAnswer:
        line = self._line
        if line is None:
            if not self._is_reached:
                raise PeerUnreachable(self._reason)
            async with asyncio.timeout(len(self._to.addresses) * CONNECT_WITHIN_S + 1):
                await self._up.wait()
            line = self._line
            if line is None:
                raise PeerUnreachable(self._reason)
        return await whole(_answered(line, request, data, target))

    def renew(self, reason: str) -> None:
        self._is_reached = False
        self._renewed = True
        self._feed(client_events.OwnerLost(self._to.epoch, reason))
        if self._line is not None:
            self._line.wire.abort(reason)


async def _answered(
    line: _Line, request: VolumeRequest, data: Buffers, target: memoryview
) -> VolumeAnswer:
    answer: asyncio.Future[VolumeAnswer] = asyncio.get_running_loop().create_future()
    line.asked[request.request] = _Asked(answer, target)
    try:
        line.wire.write(request, data)
        await line.wire.room()
        return await answer
    finally:
        line.asked.pop(request.request, None)


def _answer(asked: dict[int, _Asked], message: VolumeAnswer) -> None:
    one = asked.get(message.request)
    if one is not None and not one.answer.done():
        one.answer.set_result(message)


class LocalLink:
    """An in-process link, for when this node is the owner."""

    def __init__(
        self,
        me: Incarnation,
        to: Place,
        find: Callable[[], Ownership | None],
        feed: Callable[[ClientEvent], None],
    ) -> None:
        self._me = me
        self._to = to
        self._find = find
        self._feed = feed
        self._ownership: Ownership | None = None
        self._dropped = asyncio.Event()
        self._reason = ""

    async def run(self) -> None:
        try:
            while True:
                self._dropped.clear()
                ownership = self._find()
                if (
                    ownership is None
                    or ownership.owner.epoch != self._to.epoch
                    or not await ownership.settled()
                    or ownership.owner.comes_in(self._me) is not None
                ):
                    await asyncio.sleep(AGAIN_AFTER_S / 4)
                    continue
                await ownership.admit(self._me, self)
                self._ownership = ownership
                self._feed(client_events.OwnerReached(self._to.epoch))
                await self._dropped.wait()
                self._ownership = None
                self._feed(client_events.OwnerLost(self._to.epoch, self._reason))
        finally:
            self._ownership = None

    async def ask(
        self, request: VolumeRequest, data: Buffers = (), target: memoryview = NO_DATA
    ) -> VolumeAnswer:
        ownership = self._ownership
        if ownership is None:
            raise PeerUnreachable("this node does not serve the volume yet")
        payload = memoryview(b"".join(data)) if data else None
        answer, read = await whole(ownership.serve(self._me, request, payload))
        if read is not None:
            target[:] = read
        return answer

    def renew(self, reason: str) -> None:
        self.drop(reason)

    def drop(self, reason: str) -> None:
        self._reason = reason
        self._dropped.set()

    async def ended(self) -> None:
        """Return at once: local requests are covered by the wait for all requests."""
