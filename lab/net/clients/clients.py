"""The TCP client of a `service` guest, and the loop that drives clients and checks every reply."""

import contextlib
import heapq
import itertools
import math
import resource
import selectors
import socket
import sys
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from agent.guests.requests import ReceivedTotals
from lab.net.clients.dialects import ANSWER_BYTES_MAX, LINES, Dialect
from lab.net.clients.outages import Outage, OutageLog

THINK_TIME_S = 0.01
"""A client's think time after a reply.

It is short, so that requests are in flight throughout a blackout.
"""

REQUESTS_PER_S_MAX = 5000
"""With many clients the think time grows, so that they measure the guest without overloading it."""

REPLY_TIMEOUT_S = 10.0
CONNECT_TIMEOUT_S = 5.0
RECONNECT_INTERVAL_S = 0.2
"""Below the kernel's first retransmission of a SYN, which would add seconds to a wait."""

_TOTAL_RETRANS = slice(100, 104)
"""The bytes of TCP_INFO that hold `tcpi_total_retrans`."""


class ServiceClient(Protocol):
    """A client that `run_load` can drive. `timeout_s` is how long it waits for a reply."""

    sock: socket.socket
    timeout_s: float
    sent_at: float
    silent_since: float | None
    """When the oldest request since the last reply was made."""

    gap_s: float
    error: str

    @property
    def answers(self) -> int: ...

    @property
    def lost(self) -> int: ...

    def send(self, now: float) -> None: ...

    def receive(self, now: float) -> bool:
        """Read from the socket. Return whether the awaited reply has arrived."""

    def on_timeout(self, now: float) -> None:
        """Account for a request that has timed out."""


@dataclass(slots=True, eq=False)
class Client:
    """A TCP client: the totals that the guest must report for it, and its longest wait.

    `peer` is the address to reconnect to. Without it, the client ends with its connection.
    """

    sock: socket.socket
    dialect: Dialect = LINES
    expected: ReceivedTotals = field(default_factory=ReceivedTotals)
    timeout_s: float = REPLY_TIMEOUT_S
    sent_at: float = 0.0
    gap_s: float = 0.0
    received: bytes = b""
    error: str = ""
    answers: int = 0
    lost: int = 0
    silent_since: float | None = None
    peer: tuple[str, int] | None = None
    connecting_since: float | None = None
    round_trip_s: float = 0.0
    """The wait for the latest reply, up to a second. A handshake needs about as long."""

    @property
    def retransmits(self) -> int:
        """The number of TCP segments retransmitted on this connection."""
        info = self.sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TOTAL_RETRANS.stop)
        return int.from_bytes(info[_TOTAL_RETRANS], sys.byteorder)

    def send(self, now: float) -> None:
        request = self.dialect.request % (self.expected.requests + 1)
        self.expected, self.sent_at = self.expected.with_request(request), now
        if self.silent_since is None:
            self.silent_since = now
        with contextlib.suppress(OSError):  # `receive` will report the error
            self.sock.send(request)

    def receive(self, now: float) -> bool:
        """Read from the socket and return whether the reply is complete and correct.

        Sets `error` on failure.
        """
        try:
            data = self.sock.recv(ANSWER_BYTES_MAX)
        except BlockingIOError:
            return False
        except OSError as error:
            self.error = f"connection lost: {error.strerror}"
            return False
        if not data:
            self.error = "the guest closed the connection"
            return False
        self.received += data
        if not self.check_reply():
            return False
        self._update_gap(now)
        self.round_trip_s = min(now - self.sent_at, 1.0)
        self.silent_since = None
        self.received = b""
        self.answers += 1
        return True

    def check_reply(self) -> bool:
        """Return whether `received` is the whole reply. Sets `error` if it is a wrong one."""
        try:
            reported = self.dialect.parse_reply(self.received)
        except ValueError:
            reported = ReceivedTotals()
        if reported is None:
            return False
        if reported != self.expected:
            self.error = f"received {self.received[-80:]!r}, expected {self.expected}"
        return reported == self.expected

    def on_timeout(self, now: float) -> None:
        self._update_gap(now)
        self.error = f"no reply for {self.timeout_s:g} s"

    def reconnect(self, now: float) -> bool:
        """Work on a new connection without blocking. Return whether it is ready for a request."""
        assert self.peer is not None
        if self.silent_since is None:
            self.silent_since = now
        self._update_gap(now)
        if self.connecting_since is not None:
            if _is_connected(self.sock):
                self.connecting_since = None
                self.expected = ReceivedTotals()
                self.received = b""
                self.error = ""
                return True
            if now < self.connecting_since + RECONNECT_INTERVAL_S + self.round_trip_s:
                return False
        self.sock.close()
        self.sock = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock.connect_ex(self.peer)
        self.connecting_since = now
        return False

    def _update_gap(self, now: float) -> None:
        since = self.sent_at if self.silent_since is None else self.silent_since
        self.gap_s = max(self.gap_s, now - since)


def _is_connected(sock: socket.socket) -> bool:
    try:
        sock.getpeername()
    except OSError:
        return False
    return True


@dataclass(frozen=True, slots=True)
class LoadResult:
    """The results of all clients.

    `gaps_s` has each client's longest wait for a reply, in ascending order. `lost` counts missing
    replies that are not errors (UDP). `errors` has the first error of each client that had one.
    """

    answers: int
    gaps_s: tuple[float, ...]
    errors: tuple[str, ...] = field(default=())
    lost: int = 0
    outages: tuple[Outage, ...] = ()
    resets: tuple[tuple[Outage, str], ...] = ()

    def gap_s(self, quantile: float) -> float:
        """Return the given quantile of the clients' longest waits."""
        return self.gaps_s[min(len(self.gaps_s) - 1, int(quantile * len(self.gaps_s)))]


def connect(address: str, port: int) -> socket.socket:
    """Connect to a guest, or raise OSError.

    A VM is Online a moment before its ports are open, so a refusal is retried.
    """
    deadline_s = time.monotonic() + CONNECT_TIMEOUT_S
    while time.monotonic() < deadline_s:
        with contextlib.suppress(ConnectionRefusedError):
            return socket.create_connection((address, port), CONNECT_TIMEOUT_S)
        time.sleep(THINK_TIME_S)
    return socket.create_connection((address, port), CONNECT_TIMEOUT_S)


def open_tcp_clients(
    address: str,
    count: int,
    port: int = LINES.port,
    words: Dialect = LINES,
    *,
    reconnect: bool = False,
) -> tuple[Client, ...]:
    """Open `count` connections, or raise OSError.

    Call it in a namespace that can reach the guest. With `reconnect`, call `run_load` there too.
    """
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))  # each client needs a file descriptor
    clients: list[Client] = []
    try:
        for _ in range(count):
            sock = connect(address, port)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.setblocking(False)
            clients.append(Client(sock, words, peer=(address, port) if reconnect else None))
    except OSError:
        close(clients)
        raise
    return tuple(clients)


def close(clients: Sequence[ServiceClient]) -> None:
    for client in clients:
        client.sock.close()


def run_load(
    clients: Sequence[ServiceClient],
    seconds: float,
    stop: threading.Event | None = None,
    *,
    think_s: float = THINK_TIME_S,
) -> LoadResult:
    """Send requests for `seconds` or until `stop` is set, then wait for the outstanding replies."""
    think_s = max(think_s, len(clients) / REQUESTS_PER_S_MAX)
    with selectors.DefaultSelector() as selector:
        return _Load(clients, selector, think_s).run(seconds, stop or threading.Event())


class _Load:
    """One call of `run_load`. Until a client is done, it is either due or waiting."""

    def __init__(
        self, clients: Sequence[ServiceClient], selector: selectors.BaseSelector, think_s: float
    ) -> None:
        self._clients = clients
        self._selector = selector
        self._think_s = think_s
        self._numbers = itertools.count()
        self._due: list[tuple[float, int, ServiceClient]] = []
        self._waiting: dict[ServiceClient, None] = {}
        """An ordered set, with the longest-waiting client first."""

        self._errors = {client: client.error for client in clients if client.error}
        self._outages = OutageLog(wall_s=time.time() - time.monotonic())

    def run(self, seconds: float, stop: threading.Event) -> LoadResult:
        clients = self._clients
        started = self._now()
        for nth, client in enumerate(clients):
            if not client.error:
                self._selector.register(client.sock, selectors.EVENT_READ, client)
                self._schedule(client, started + self._think_s * nth / len(clients))
        while self._due or self._waiting:
            now = self._now()
            is_over = now >= started + seconds or stop.is_set()
            while self._due and self._due[0][0] <= now:
                self._take_turn(heapq.heappop(self._due)[2], now, is_over=is_over)
            self._time_out(now)
            sleep_s = max(0.0, self._due[0][0] - now) if self._due else math.inf
            for key, _ in self._selector.select(min(sleep_s, THINK_TIME_S)):
                self._receive(key.data, self._now())
        return LoadResult(
            answers=sum(client.answers for client in clients),
            gaps_s=tuple(sorted(client.gap_s for client in clients)),
            errors=tuple(self._errors[client] for client in clients if client in self._errors),
            lost=sum(client.lost for client in clients),
            outages=tuple(self._outages.outages),
            resets=tuple(self._outages.resets),
        )

    def _now(self) -> float:
        now = time.monotonic()
        self._outages.tick(now)
        return now

    def _schedule(self, client: ServiceClient, at: float) -> None:
        heapq.heappush(self._due, (at, next(self._numbers), client))

    def _take_turn(self, client: ServiceClient, now: float, *, is_over: bool) -> None:
        """Send the client's next request, reconnect it, or let it end."""
        since = client.silent_since
        # A request that was lost with its connection is outstanding until its timeout.
        is_wanted = not is_over or (since is not None and now < since + client.timeout_s)
        if client.error and is_wanted and isinstance(client, Client) and client.peer is not None:
            if not client.reconnect(now):
                self._schedule(client, now + self._think_s)
                return
            self._selector.register(client.sock, selectors.EVENT_READ, client)
        elif client.error or is_over:
            if since is not None:
                self._outages.add(since, now, has_ended=False)
            return
        client.send(now)
        self._waiting[client] = None

    def _time_out(self, now: float) -> None:
        while self._waiting:
            client = next(iter(self._waiting))
            if now <= client.sent_at + client.timeout_s:
                return
            client.on_timeout(now)
            self._end_wait(client, now)

    def _receive(self, client: ServiceClient, now: float) -> None:
        since = client.silent_since
        is_answered = client.receive(now)
        if since is not None and client.silent_since is None:
            self._outages.add(since, now)
        if client.error:
            self._outages.add_reset(since or now, now, client.error)
        if is_answered or client.error:
            self._end_wait(client, now + self._think_s)

    def _end_wait(self, client: ServiceClient, due: float) -> None:
        if client.error:
            self._errors.setdefault(client, client.error)
            self._selector.unregister(client.sock)
        if client in self._waiting:
            del self._waiting[client]
            self._schedule(client, due)
