"""The relay's TCP proxy.

The relay terminates the client's connection and opens another to the backend. On an unimpaired path
it splices the two. Otherwise data passes through the network model in chunks, with backpressure
when too much is in flight.
"""

import asyncio
import collections
import collections.abc
import contextlib
import random
import socket
import struct
from dataclasses import dataclass

from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.links.link import Delivery
from lab.net.links.randomness import SEGMENT_BYTES
from lab.net.relay.faults import NetworkPath
from lab.net.relay.flow_control import (
    INITIAL_WINDOW_BYTES,
    QUEUE_S,
    TIMEOUT_MAX_S,
    FlowLimits,
    flow_limits,
)
from lab.net.relay.io.receive_buffer import set_receive_buffer
from lab.net.relay.io.splicing import Splice, wait_readable, wait_writable
from lab.net.relay.io.switch import Switch
from lab.net.relay.network import SEGMENT_HEADERS_BYTES
from lab.net.relay.plan import Listener
from lab.topology.networks import TrafficClass
from protocol.io import timeouts
from protocol.io.owner_gate import OwnerGate

CONNECT_TIMEOUT_S = 10.0
SPLICES_PER_STEP = 16
TURN_BYTES = 512 << 10
"""After copying this much, a stream lets the others and the heartbeats have a turn.

A stream that is limited by the processor would otherwise copy its whole window at once.
"""

RESET = struct.pack("ii", 1, 0)


@dataclass(slots=True, eq=False)
class Reset:
    """A connection reset in flight."""

    connection: "Connection"

    def on_delivery(self, content: bytes, delivery: Delivery) -> None:
        del content, delivery
        self.connection.abort()


@dataclass(slots=True, eq=False)
class Handshake:
    """A handshake packet or an acknowledgement in flight."""

    delivered: asyncio.Event

    def on_delivery(self, content: bytes, delivery: Delivery) -> None:
        del content, delivery
        self.delivered.set()


async def _cross(switch: Switch, path: NetworkPath, kind: TrafficClass) -> None:
    """Send an empty segment and wait for its arrival, which a cut delays until it is healed."""
    segment = Handshake(asyncio.Event())
    switch.send(path, b"", segment, SEGMENT_HEADERS_BYTES, kind=kind, flow=segment, is_stream=True)
    await segment.delivered.wait()


class Pump:
    """One direction of a connection."""

    def __init__(
        self,
        path: NetworkPath,
        listener: Listener,
        source: socket.socket,
        sink: socket.socket,
        switch: Switch,
    ) -> None:
        self.path, self._kind, self._switch = path, listener.kind, switch
        self._source, self._sink = source, sink
        self._out: collections.deque[memoryview] = collections.deque()
        self._changed = asyncio.Event()
        self._in_flight_bytes = 0
        self._is_eof = False
        self._return_path = path.reverse()
        self._receive_buffer_bytes: int | None = None
        self._paced_until_s = 0.0
        self._chunks_per_read = 1
        self._burst_bytes = 0
        """What has been read since the stream was last idle."""

        self._turn_bytes = 0
        self._revision = 0
        self._is_return_cut = False
        self._unacknowledged_bytes = 0
        """What has been sent while the return path is cut. TCP stalls without acknowledgements."""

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
            self._out.clear()
            for link in self._switch.wires.links(self.path):
                link.forget(self)

    async def _step(self, splice: Splice) -> bool:
        """Forward the data that the source has available. Return False at EOF."""
        wires = self._switch.wires
        if self._revision != wires.revision:
            self._revision = wires.revision
            self._chunks_per_read = 1
            self._is_return_cut = wires.path_impairment(self._return_path, self._kind).cut
            if not self._is_return_cut:
                self._unacknowledged_bytes = 0
        if self._is_return_cut:
            if self._unacknowledged_bytes >= INITIAL_WINDOW_BYTES:
                await _cross(self._switch, self._return_path, self._kind)
                self._unacknowledged_bytes = 0
                return True
        elif not self._in_flight_bytes and wires.is_clean(self.path, self._kind):
            self._set_receive_buffer(None)
            for _ in range(SPLICES_PER_STEP):
                moved = await splice.move()
                if moved == 0:
                    return False
                if moved < 0:
                    await wait_readable(self._source)
                    return True
                wires.count_bypassed(self.path, self._kind, moved)
            await asyncio.sleep(0)
            return True
        limits = self._limits()
        self._set_receive_buffer(limits.receive_buffer_bytes)
        while self._in_flight_bytes >= limits.window_bytes:
            self._changed.clear()
            await self._changed.wait()
            if self._revision != wires.revision:  # the chunks may be too large for the new rate
                return True
            self._chunks_per_read = limits.chunks_per_read(self._in_flight_bytes)
        try:
            content = self._source.recv(self._chunks_per_read * limits.chunk_bytes)
        except BlockingIOError:
            self._chunks_per_read = 1
            await wait_readable(self._source)
            if not self._in_flight_bytes:
                self._burst_bytes = 0
            return True
        if content:
            await self._wait_out_tail_loss(limits)
            self._offer(content, limits.resent_bytes(len(content)))
            self._burst_bytes += len(content)
            if self._is_return_cut:
                self._unacknowledged_bytes += len(content)
            if self._burst_bytes > INITIAL_WINDOW_BYTES:
                await self._pace(len(content) / limits.pace_bytes_per_s)
            await self._take_turns(len(content))
        return bool(content)

    async def _take_turns(self, copied_bytes: int) -> None:
        self._turn_bytes += copied_bytes
        if self._turn_bytes >= TURN_BYTES:
            self._turn_bytes = 0
            await asyncio.sleep(0)

    async def _wait_out_tail_loss(self, limits: FlowLimits) -> None:
        """Delay a chunk whose last segment is lost, until a timeout or later data reveals that."""
        timeout_s = limits.timeout_s
        while random.random() < limits.loss:
            if limits.loss == 1:  # later data is lost too
                await asyncio.sleep(timeout_s)
            else:
                with contextlib.suppress(TimeoutError):
                    async with timeouts.timeout(timeout_s):
                        await wait_readable(self._source)
                    return
            timeout_s = min(2 * timeout_s, TIMEOUT_MAX_S)
            limits = self._limits()

    def _limits(self) -> FlowLimits:
        wires = self._switch.wires
        back = wires.path_impairment(self._return_path, self._kind)
        return flow_limits(wires.path_impairment(self.path, self._kind), back.delay_s, back.loss)

    def _set_receive_buffer(self, size_bytes: int | None) -> None:
        """Bound what the source's socket accepts ahead of the link, or with None lift the bound."""
        if size_bytes != self._receive_buffer_bytes:
            self._receive_buffer_bytes = size_bytes
            set_receive_buffer(self._source, size_bytes)

    async def _pace(self, duration_s: float) -> None:
        """Wait out a chunk's time. Some credit absorbs late timers and lets short messages pass."""
        now = self._switch.now()
        self._paced_until_s = max(self._paced_until_s, now - QUEUE_S) + duration_s
        if self._paced_until_s > now:
            await asyncio.sleep(self._paced_until_s - now)

    def _offer(self, content: bytes, resent_bytes: int = 0) -> None:
        self._in_flight_bytes += len(content)
        overhead_bytes = resent_bytes + SEGMENT_HEADERS_BYTES * -(-len(content) // SEGMENT_BYTES)
        self._switch.send(
            self.path, content, self, overhead_bytes, kind=self._kind, flow=self, is_stream=True
        )

    def on_delivery(self, content: bytes, delivery: Delivery) -> None:
        """Queue delivered data for the sink. Empty `content` means EOF."""
        del delivery
        if content:
            self._out.append(memoryview(content))
        else:
            self._is_eof = True
        self._changed.set()

    async def _write(self) -> None:
        while self._out or not self._is_eof:
            if not self._out:
                self._changed.clear()
                await self._changed.wait()
                continue
            try:
                sent = self._sink.send(self._out[0])
            except BlockingIOError:
                await wait_writable(self._sink)
                continue
            self._in_flight_bytes -= sent
            rest = self._out.popleft()[sent:]
            if rest:
                self._out.appendleft(rest)
            self._changed.set()
            await self._take_turns(sent)
        self._sink.shutdown(socket.SHUT_WR)


class Connection:
    """A proxied connection: the client's socket and the relay's socket to the backend."""

    def __init__(
        self, listener: Listener, sender: str, source_address: str, switch: Switch
    ) -> None:
        is_tunnel = listener.port == DEFAULT_PORTS.frames
        self.path = NetworkPath(listener.network, sender, listener.host, is_tunnel)
        self._back = self.path.reverse()
        self._listener, self._source_address, self._switch = listener, source_address, switch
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
            server.bind((self._source_address, 0))
            await self._handshake()
            async with timeouts.timeout(CONNECT_TIMEOUT_S):
                address = (self._listener.behind, self._listener.port)
                await asyncio.get_running_loop().sock_connect(server, address)
            await self._pump_both(client, server)
        except (OSError, TimeoutError):
            await self._send_reset()
        finally:
            for sock in self._socks:
                sock.close()

    async def _handshake(self) -> None:
        """Simulate the handshake, so that the backend sees no connection unless both directions
        work.
        """
        for path in (self.path, self._back):
            await _cross(self._switch, path, self._listener.kind)

    async def _pump_both(self, client: socket.socket, server: socket.socket) -> None:
        pumps = (
            Pump(self.path, self._listener, client, server, self._switch),
            Pump(self._back, self._listener, server, client, self._switch),
        )
        tasks = [asyncio.ensure_future(pump.run()) for pump in pumps]
        try:
            await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _send_reset(self) -> None:
        """Send a reset through the links and wait for it.

        It does not arrive while the path is cut.
        """
        reset = Reset(self)
        self._reset_delivered = asyncio.Event()
        self._switch.send(
            self.path,
            b"",
            reset,
            SEGMENT_HEADERS_BYTES,
            kind=self._listener.kind,
            flow=reset,
            is_stream=True,
        )
        await self._reset_delivered.wait()

    def abort(self) -> None:
        """Reset both sockets."""
        for sock in self._socks:
            with contextlib.suppress(OSError):
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
        self._reset_delivered.set()


class TcpAcceptor:
    """Accepts TCP connections for one listener."""

    def __init__(
        self,
        listener: Listener,
        addresses: dict[str, tuple[str, str]],
        switch: Switch,
        gate: OwnerGate,
    ) -> None:
        """`addresses` maps each backend address to the host's name and its relay-owned address."""
        self._listener, self._addresses, self._switch = listener, addresses, switch
        self._gate = gate
        self._sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        self._tasks: set[asyncio.Task[None]] = set()

    async def open(self) -> None:
        self._sock.setblocking(False)
        self._sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._sock.bind((self._listener.address, self._listener.port))
        self._sock.listen(128)
        self._spawn(self._accept())

    def _spawn(self, work: "collections.abc.Coroutine[object, object, None]") -> None:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _accept(self) -> None:
        while True:
            client, peer = await asyncio.get_running_loop().sock_accept(self._sock)
            known = self._addresses.get(peer[0])
            # The backend will see the relay as its peer, so it cannot check the user itself.
            if known is None or not self._gate.admits(peer, client.getsockname()):
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
                client.close()
                continue
            sender, source_address = known
            self._spawn(
                Connection(self._listener, sender, source_address, self._switch).run(client)
            )

    async def close(self) -> None:
        for task in tuple(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._sock.close()
