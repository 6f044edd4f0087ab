"""TCP connections through the relay: one on each side of it, and the wires between them.

The relay ends the client's TCP. On a clean way the kernel moves the bytes; on any other they travel
in pieces, and who sends waits when too many of them are under way.
"""

import asyncio
import collections
import collections.abc
import contextlib
import socket
import struct
from dataclasses import dataclass

from lab.links.chances import SEGMENT_BYTES
from lab.links.link import Delivery
from lab.relay.faults import Way
from lab.relay.io.splicing import Splice, readable, writable
from lab.relay.io.switch import Switch
from lab.relay.plan import RATE_BYTES_PER_S_MAX, Door
from lab.relay.wires import SEGMENT_HEADERS_BYTES

PIECE_S = 0.001
"""So long a piece has the wire for itself, and whoever goes first waits that long."""

PIECE_BYTES_MIN, PIECE_BYTES_MAX = 4 * SEGMENT_BYTES, 176 * SEGMENT_BYTES
UNDER_WAY_BYTES_MIN, UNDER_WAY_BYTES_MAX = 1 << 20, 32 << 20
"""As with the buffers of a connection: enough for a long wire, and not without end."""

CONNECT_WITHIN_S = 10.0
MOVES_IN_A_ROW = 16
RESET = struct.pack("ii", 1, 0)


@dataclass(slots=True, eq=False)
class Reset:
    """The news that the other end is gone, on its way."""

    connection: "Connection"

    def arrived(self, content: bytes, delivery: Delivery) -> None:
        del content, delivery
        self.connection.abort()


@dataclass(slots=True, eq=False)
class Knock:
    """What is said before there is a connection, on its way."""

    heard: asyncio.Event

    def arrived(self, content: bytes, delivery: Delivery) -> None:
        del content, delivery
        self.heard.set()


class Pump:
    """One direction of a connection."""

    def __init__(
        self, way: Way, door: Door, source: socket.socket, sink: socket.socket, switch: Switch
    ) -> None:
        self.way, self._kind, self._switch = way, door.kind, switch
        self._source, self._sink = source, sink
        self._out: collections.deque[memoryview] = collections.deque()
        self._news = asyncio.Event()
        self._under_way = 0
        self._ends = False

    async def run(self) -> None:
        """Until its source has ended and all has arrived."""
        splice = Splice(self._source, self._sink)
        writing = asyncio.ensure_future(self._write())
        try:
            while await self._step(splice):
                pass
            self._offer(b"")  # the end travels behind all that was sent
            await writing
        finally:
            writing.cancel()
            splice.close()
            for link in self._switch.wires.links(self.way):
                link.forget(self)

    async def _step(self, splice: Splice) -> bool:
        """Take what the source has; False at its end."""
        if not self._under_way and self._switch.wires.is_clean(self.way, self._kind):
            for _ in range(MOVES_IN_A_ROW):
                moved = await splice.move()
                if moved == 0:
                    return False
                if moved < 0:
                    await readable(self._source)
                    return True
                self._switch.wires.passed(self.way, self._kind, moved)
            await asyncio.sleep(0)
            return True
        on_way = self._switch.wires.whole(self.way, self._kind)
        rate = on_way.rate_bytes_per_s
        fills_it = int(2 * (rate or RATE_BYTES_PER_S_MAX) * on_way.delay_s)
        while self._under_way >= min(max(UNDER_WAY_BYTES_MIN, fills_it), UNDER_WAY_BYTES_MAX):
            self._news.clear()
            await self._news.wait()
        piece = int(rate * PIECE_S) if rate else PIECE_BYTES_MAX
        try:
            content = self._source.recv(min(max(piece, PIECE_BYTES_MIN), PIECE_BYTES_MAX))
        except BlockingIOError:
            await readable(self._source)
            return True
        if content:
            self._offer(content)
        return bool(content)

    def _offer(self, content: bytes) -> None:
        self._under_way += len(content)
        headers_bytes = SEGMENT_HEADERS_BYTES * -(-len(content) // SEGMENT_BYTES)
        self._switch.send(
            self.way, content, self, headers_bytes, kind=self._kind, flow=self, is_stream=True
        )

    def arrived(self, content: bytes, delivery: Delivery) -> None:
        """Some bytes have come to the other side, or the end of the stream."""
        del delivery
        if content:
            self._out.append(memoryview(content))
        else:
            self._ends = True
        self._news.set()

    async def _write(self) -> None:
        while self._out or not self._ends:
            if not self._out:
                self._news.clear()
                await self._news.wait()
                continue
            try:
                sent = self._sink.send(self._out[0])
            except BlockingIOError:
                await writable(self._sink)
                continue
            self._under_way -= sent
            rest = self._out.popleft()[sent:]
            if rest:
                self._out.appendleft(rest)
            self._news.set()
        self._sink.shutdown(socket.SHUT_WR)


class Connection:
    """A client's connection to a door, and ours to who is behind it."""

    def __init__(self, door: Door, sender: str, here: str, switch: Switch) -> None:
        self.way = Way(door.network, sender, door.host)
        self._back = Way(door.network, door.host, sender)
        self._door, self._here, self._switch = door, here, switch
        self._socks: list[socket.socket] = []
        self._task: asyncio.Task[None] | None = None

    async def run(self, client: socket.socket) -> None:
        """From its first byte to its end; `here` is the address that it goes on from."""
        self._task = asyncio.current_task()
        server = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        self._socks = [client, server]
        try:
            for sock in self._socks:
                sock.setblocking(False)
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            server.setsockopt(socket.IPPROTO_IP, socket.IP_BIND_ADDRESS_NO_PORT, 1)
            server.bind((self._here, 0))
            await self._shake_hands()
            async with asyncio.timeout(CONNECT_WITHIN_S):
                address = (self._door.behind, self._door.port)
                await asyncio.get_running_loop().sock_connect(server, address)
            await self._both(client, server)
        except (OSError, TimeoutError):
            await self._tell_reset()
        finally:
            for sock in self._socks:
                sock.close()

    async def _shake_hands(self) -> None:
        """Nobody hears of a connection for which there is no way, there and back."""
        for way in (self.way, self._back):
            knock = Knock(asyncio.Event())
            words = {"kind": self._door.kind, "flow": knock, "is_stream": True}
            self._switch.send(way, b"", knock, SEGMENT_HEADERS_BYTES, **words)
            await knock.heard.wait()

    async def _both(self, client: socket.socket, server: socket.socket) -> None:
        pumps = (
            Pump(self.way, self._door, client, server, self._switch),
            Pump(self._back, self._door, server, client, self._switch),
        )
        tasks = [asyncio.ensure_future(pump.run()) for pump in pumps]
        try:
            await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _tell_reset(self) -> None:
        """One side is gone at once: the other hears of it over the wire, or never if it is cut."""
        told = Reset(self)
        self._heard = asyncio.Event()
        self._switch.send(
            self.way,
            b"",
            told,
            SEGMENT_HEADERS_BYTES,
            kind=self._door.kind,
            flow=told,
            is_stream=True,
        )
        await self._heard.wait()

    def abort(self) -> None:
        """Both ends are reset now."""
        for sock in self._socks:
            with contextlib.suppress(OSError):
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
        self._heard.set()


class Gate:
    """Takes connections at one door."""

    def __init__(self, door: Door, addresses: dict[str, tuple[str, str]], switch: Switch) -> None:
        """`addresses`: of each host behind the relay its name and its address on this side."""
        self._door, self._addresses, self._switch = door, addresses, switch
        self._sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        self._tasks: set[asyncio.Task[None]] = set()

    async def open(self) -> None:
        self._sock.setblocking(False)
        self._sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._sock.bind((self._door.address, self._door.port))
        self._sock.listen(128)
        self._keep(self._accept())

    def _keep(self, work: "collections.abc.Coroutine[object, object, None]") -> None:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _accept(self) -> None:
        while True:
            client, peer = await asyncio.get_running_loop().sock_accept(self._sock)
            known = self._addresses.get(peer[0])
            if known is None:  # from nobody on this network
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
                client.close()
                continue
            sender, here = known
            self._keep(Connection(self._door, sender, here, self._switch).run(client))

    async def close(self) -> None:
        for task in tuple(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._sock.close()
