"""The relay's TCP proxy.

The relay terminates the client's connection and opens another to the backend. On an unimpaired path
it splices the two. Otherwise data passes through the network model in chunks, with backpressure
when too much is in flight.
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
"""The transmission time of one chunk, and thus the wait of a higher-priority packet behind it."""

PIECE_BYTES_MIN, PIECE_BYTES_MAX = 4 * SEGMENT_BYTES, 176 * SEGMENT_BYTES
UNDER_WAY_BYTES_MIN, UNDER_WAY_BYTES_MAX = 1 << 20, 32 << 20
"""Bounds on the bytes in flight, like a socket buffer: enough for a long link, but finite."""

CONNECT_WITHIN_S = 10.0
MOVES_IN_A_ROW = 16
RESET = struct.pack("ii", 1, 0)


@dataclass(slots=True, eq=False)
class Reset:
    """A connection reset in flight."""

    connection: "Connection"

    def arrived(self, content: bytes, delivery: Delivery) -> None:
        del content, delivery
        self.connection.abort()


@dataclass(slots=True, eq=False)
class Knock:
    """A handshake packet in flight."""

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
        """Forward until the source reaches EOF and all data has been delivered."""
        splice = Splice(self._source, self._sink)
        writing = asyncio.ensure_future(self._write())
        try:
            while await self._step(splice):
                pass
            self._offer(b"")  # EOF follows the data through the links
            await writing
        finally:
            writing.cancel()
            splice.close()
            for link in self._switch.wires.links(self.way):
                link.forget(self)

    async def _step(self, splice: Splice) -> bool:
        """Forward the data that the source has available. Return False at EOF."""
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
        """Queue delivered data for the sink. Empty `content` means EOF."""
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
    """A proxied connection: the client's socket and the relay's socket to the backend."""

    def __init__(self, door: Door, sender: str, here: str, switch: Switch) -> None:
        self.way = Way(door.network, sender, door.host)
        self._back = Way(door.network, door.host, sender)
        self._door, self._here, self._switch = door, here, switch
        self._socks: list[socket.socket] = []
        self._task: asyncio.Task[None] | None = None

    async def run(self, client: socket.socket) -> None:
        """Connect to the backend from the sender's address and forward until the connection
        ends.
        """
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
        """Simulate the handshake, so that the backend sees no connection unless both directions
        work.
        """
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
        """Send a reset through the links and wait for it.

        It does not arrive while the path is cut.
        """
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
        """Reset both sockets."""
        for sock in self._socks:
            with contextlib.suppress(OSError):
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
        self._heard.set()


class Gate:
    """Accepts TCP connections for one listener."""

    def __init__(self, door: Door, addresses: dict[str, tuple[str, str]], switch: Switch) -> None:
        """`addresses` maps each backend address to the host's name and its relay-owned address."""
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
            if known is None:  # not a host on this network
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
