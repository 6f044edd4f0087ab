"""Measurement of loss, delay and throughput in one direction between two hosts, over UDP and
TCP.
"""

import contextlib
import select
import socket
import statistics
import struct
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from agent.migration.stream.io.connection import CONGESTION_CONTROL
from lab.net.links.impairment import Impairment
from lab.net.links.measured import RATE_INTERVAL_S, Measured
from lab.net.links.randomness import SEGMENT_BYTES
from lab.net.relay.network import SEGMENT_HEADERS_BYTES
from lab.process.namespaces import run_in_namespace

DATAGRAMS = 1000
PAUSE_S = 0.001
CONTENT = struct.Struct("=d")
DATAGRAM_BYTES = CONTENT.size + 42
"""Including the Ethernet, IP and UDP headers."""

SO_TIMESTAMPNS = 35
"""Linux socket option: the kernel timestamps each datagram on arrival, however late it is read."""

TIMESPEC = struct.Struct("@ll")
FRAME_BYTES = SEGMENT_BYTES + SEGMENT_HEADERS_BYTES
WARM_UP_S, WARM_UP_ROUND_TRIPS = 0.3, 10
"""The throughput is measured after a warm-up, because of TCP slow start."""

WINDOW_BYTES_MIN, WINDOW_BYTES_MAX = 64 << 10, 16 << 20
WINDOW_S = 0.1
TIMEOUT_S = 3.0

SocketSource = Callable[[socket.SocketKind], socket.socket]


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One host: the address at which others reach it, the address that it binds, and its
    namespace.
    """

    public_address: str
    address: str
    namespace: str = ""
    borrow: SocketSource | None = None
    """Provides the sockets of a container, whose namespace this process cannot enter."""

    def socket(self, kind: socket.SocketKind, port: int = 0) -> socket.socket:
        def make_socket() -> socket.socket:
            return self.borrow(kind) if self.borrow else socket.socket(socket.AF_INET, kind)

        sock = run_in_namespace(self.namespace, make_socket) if self.namespace else make_socket()
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((self.address, port))
        sock.settimeout(TIMEOUT_S)
        return sock


@dataclass(slots=True)
class Probe:
    """A measurement from `sender` to `receiver`, on a port that belongs to the wanted traffic
    class.
    """

    sender: Endpoint
    receiver: Endpoint
    port: int
    impairment: Impairment

    def measure(self) -> Measured:
        sent, delays = self._measure_delays()
        rate = None if self.impairment.cut else self._measure_rate()
        return Measured(
            sent=sent,
            heard=len(delays),
            datagram_bytes=DATAGRAM_BYTES,
            delay_s=statistics.median(delays) if delays else None,
            rate_bytes_per_s=rate,
        )

    def _measure_delays(self) -> tuple[int, list[float]]:
        """Send datagrams. Return how many were sent, and the delay of each one that arrived."""
        rate = self.impairment.rate_bytes_per_s
        pause_s = max(PAUSE_S, 4 * DATAGRAM_BYTES / rate if rate else 0.0)
        count = max(1, min(DATAGRAMS, int(TIMEOUT_S / pause_s)))
        delays: list[float] = []
        with (
            self.sender.socket(socket.SOCK_DGRAM) as sender,
            self.receiver.socket(socket.SOCK_DGRAM, self.port) as receiver,
        ):
            receiver.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
            receiver.setblocking(False)
            due_s = time.perf_counter()
            for _ in range(count):
                delays += _receive_until(receiver, due_s)
                sender.sendto(CONTENT.pack(time.time()), (self.receiver.public_address, self.port))
                due_s = max(due_s + pause_s, time.perf_counter())
            last_s = 2 * (self.impairment.delay_s + self.impairment.jitter_s) + WINDOW_S
            delays += _receive_until(receiver, time.perf_counter() + last_s)
        return count, delays

    def _measure_rate(self) -> float | None:
        """Return the throughput in bytes per second, including frame headers, or None if connecting
        fails.
        """
        with contextlib.ExitStack() as opened:
            listener = opened.enter_context(self.receiver.socket(socket.SOCK_STREAM, self.port))
            sender = opened.enter_context(self.sender.socket(socket.SOCK_STREAM))
            with contextlib.suppress(OSError):  # if the host forbids it, migrations lack it too
                sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, CONGESTION_CONTROL)
            listener.listen(1)
            try:
                sender.connect((self.receiver.public_address, self.port))
                receiver, _ = listener.accept()
            except OSError:
                return None
            warm_up_s = WARM_UP_S + WARM_UP_ROUND_TRIPS * 2 * self.impairment.delay_s
            return _measure_throughput(
                sender, opened.enter_context(receiver), self._window_bytes(), warm_up_s
            )

    def _window_bytes(self) -> int:
        """Return how many bytes to keep in flight: enough to fill the link, without queuing up for
        the next probe.
        """
        rate = self.impairment.rate_bytes_per_s
        if not rate:
            return WINDOW_BYTES_MAX
        return max(WINDOW_BYTES_MIN, int(rate * (WINDOW_S + 2 * self.impairment.delay_s)))


def _receive_until(receiver: socket.socket, end_s: float) -> Iterator[float]:
    """Yield the delay of each datagram that arrives until `end_s`."""
    while True:
        left_s = end_s - time.perf_counter()
        with contextlib.suppress(BlockingIOError):
            while True:
                content, ancillary, _, _ = receiver.recvmsg(CONTENT.size, 64)
                seconds, nanoseconds = TIMESPEC.unpack(ancillary[0][2])
                yield seconds + nanoseconds / 1e9 - CONTENT.unpack(content)[0]
        if left_s <= 0:
            return
        select.select([receiver], [], [], left_s)


def _measure_throughput(
    sender: socket.socket, receiver: socket.socket, window_bytes: int, warm_up_s: float
) -> float:
    """Stream data and return the throughput after the warm-up, including frame headers."""
    content, buffer = memoryview(bytes(1 << 18)), bytearray(1 << 20)
    sender.setblocking(False)
    receiver.setblocking(False)
    sent = received = counted_from = 0
    now_s = time.perf_counter()
    settled_s = now_s + warm_up_s
    from_s: float | None = None
    while from_s is None or now_s < from_s + RATE_INTERVAL_S:
        room = window_bytes - (sent - received)
        can_read, can_write, _ = select.select(
            [receiver], [sender] if room > 0 else [], [], WINDOW_S
        )
        now_s = time.perf_counter()
        if can_write:
            sent += sender.send(content[:room])
        if can_read:
            received += receiver.recv_into(buffer)
        if from_s is None and now_s > settled_s and (can_read or now_s > settled_s + TIMEOUT_S):
            from_s, counted_from = now_s, received
    rate = (received - counted_from) / (now_s - from_s) * FRAME_BYTES / SEGMENT_BYTES
    receiver.settimeout(TIMEOUT_S)
    with contextlib.suppress(OSError):  # drain, so as not to disturb the next probe
        while received < sent and (more := receiver.recv_into(buffer)):
            received += more
    return rate
