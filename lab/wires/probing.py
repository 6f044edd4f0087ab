"""Measurement of loss, delay and throughput in one direction between two hosts, over UDP and
TCP.
"""

import contextlib
import select
import socket
import statistics
import struct
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

from lab.links.chances import SEGMENT_BYTES
from lab.links.impairment import Impairment
from lab.links.measured import LATE_S, Measured
from lab.netns.entering import inside
from lab.relay.wires import SEGMENT_HEADERS_BYTES

DATAGRAMS = 1000
PAUSE_S = 0.001
CONTENT = struct.Struct("=d")
DATAGRAM_BYTES = CONTENT.size + 42
"""Including the Ethernet, IP and UDP headers."""

SO_TIMESTAMPNS = 35
"""Linux socket option: the kernel timestamps each datagram on arrival, however late it is read."""

TIMESPEC = struct.Struct("@ll")
FRAME_BYTES = SEGMENT_BYTES + SEGMENT_HEADERS_BYTES
RATE_OVER_S, SETTLES_IN_S, SETTLES_IN_ROUND_TRIPS = 1.0, 0.3, 10
"""The throughput is measured after a warm-up, because of TCP slow start."""

WINDOW_BYTES_MIN, WINDOW_BYTES_MAX = 64 << 10, 16 << 20
WINDOW_S = 0.1
PATIENCE_S = 3.0


@dataclass(frozen=True, slots=True)
class End:
    """One host: the address at which others reach it, the address that it binds, and its
    namespace.
    """

    known_at: str
    address: str
    namespace: str = ""

    def socket(self, kind: socket.SocketKind, port: int = 0) -> socket.socket:
        def made() -> socket.socket:
            return socket.socket(socket.AF_INET, kind)

        sock = inside(self.namespace, made) if self.namespace else made()
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((self.address, port))
        sock.settimeout(PATIENCE_S)
        return sock


@dataclass(slots=True)
class Timers:
    """The number of timers waited for, and how many of them fired late."""

    count: int = 0
    late: int = 0

    def woke(self, lag_s: float) -> None:
        self.count += 1
        self.late += lag_s > LATE_S


@dataclass(slots=True)
class Probe:
    """A measurement from `sender` to `receiver`, on a port that belongs to the wanted traffic
    class.
    """

    sender: End
    receiver: End
    port: int
    was_set: Impairment
    timers: Timers = field(default_factory=Timers)

    def measure(self) -> Measured:
        self.timers = Timers()
        sent, delays = self._datagrams()
        rate = None if self.was_set.cut else self._rate()
        return Measured(
            sent=sent,
            heard=len(delays),
            datagram_bytes=DATAGRAM_BYTES,
            delay_s=statistics.median(delays) if delays else None,
            rate_bytes_per_s=rate,
        )

    def _datagrams(self) -> tuple[int, list[float]]:
        """Send datagrams. Return how many were sent, and the delay of each one that arrived."""
        rate = self.was_set.rate_bytes_per_s
        pause_s = max(PAUSE_S, 4 * DATAGRAM_BYTES / rate if rate else 0.0)
        count = max(1, min(DATAGRAMS, int(PATIENCE_S / pause_s)))
        delays: list[float] = []
        with (
            self.sender.socket(socket.SOCK_DGRAM) as out,
            self.receiver.socket(socket.SOCK_DGRAM, self.port) as ear,
        ):
            ear.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
            ear.setblocking(False)
            due_s = time.perf_counter()
            for _ in range(count):
                delays += _heard_until(ear, due_s)
                self.timers.woke(time.perf_counter() - due_s)
                out.sendto(CONTENT.pack(time.time()), (self.receiver.known_at, self.port))
                due_s = max(due_s + pause_s, time.perf_counter())
            last_s = 2 * (self.was_set.delay_s + self.was_set.jitter_s) + WINDOW_S
            delays += _heard_until(ear, time.perf_counter() + last_s)
        return count, delays

    def _rate(self) -> float | None:
        """Return the throughput in bytes per second, including frame headers, or None if connecting
        fails.
        """
        with contextlib.ExitStack() as opened:
            listener = opened.enter_context(self.receiver.socket(socket.SOCK_STREAM, self.port))
            out = opened.enter_context(self.sender.socket(socket.SOCK_STREAM))
            listener.listen(1)
            try:
                out.connect((self.receiver.known_at, self.port))
                ear, _ = listener.accept()
            except OSError:
                return None
            settles_in_s = SETTLES_IN_S + SETTLES_IN_ROUND_TRIPS * 2 * self.was_set.delay_s
            return _carried(out, opened.enter_context(ear), self._window_bytes(), settles_in_s)

    def _window_bytes(self) -> int:
        """Return how many bytes to keep in flight: enough to fill the link, without queuing up for
        the next probe.
        """
        rate = self.was_set.rate_bytes_per_s
        if not rate:
            return WINDOW_BYTES_MAX
        return max(WINDOW_BYTES_MIN, int(rate * (WINDOW_S + 2 * self.was_set.delay_s)))


def _heard_until(ear: socket.socket, end_s: float) -> Iterator[float]:
    """Yield the delay of each datagram that arrives until `end_s`."""
    while True:
        left_s = end_s - time.perf_counter()
        with contextlib.suppress(BlockingIOError):
            while True:
                content, words, _, _ = ear.recvmsg(CONTENT.size, 64)
                seconds, nanoseconds = TIMESPEC.unpack(words[0][2])
                yield seconds + nanoseconds / 1e9 - CONTENT.unpack(content)[0]
        if left_s <= 0:
            return
        select.select([ear], [], [], left_s)


def _carried(
    out: socket.socket, ear: socket.socket, window_bytes: int, settles_in_s: float
) -> float:
    """Stream data and return the throughput after the warm-up, including frame headers."""
    content, buffer = memoryview(bytes(1 << 18)), bytearray(1 << 20)
    out.setblocking(False)
    ear.setblocking(False)
    sent = got = counted_from = 0
    now_s = time.perf_counter()
    settled_s = now_s + settles_in_s
    from_s: float | None = None
    while from_s is None or now_s < from_s + RATE_OVER_S:
        room = window_bytes - (sent - got)
        can_read, can_write, _ = select.select([ear], [out] if room > 0 else [], [], WINDOW_S)
        now_s = time.perf_counter()
        if can_write:
            sent += out.send(content[:room])
        if can_read:
            got += ear.recv_into(buffer)
        if from_s is None and now_s > settled_s and (can_read or now_s > settled_s + PATIENCE_S):
            from_s, counted_from = now_s, got
    rate = (got - counted_from) / (now_s - from_s) * FRAME_BYTES / SEGMENT_BYTES
    ear.settimeout(PATIENCE_S)
    with contextlib.suppress(OSError):  # drain, so as not to disturb the next probe
        while got < sent and (more := ear.recv_into(buffer)):
            got += more
    return rate
