"""The TCP client of a `service` guest, and the loop that drives clients and checks every reply."""

import contextlib
import heapq
import itertools
import resource
import selectors
import socket
import sys
import threading
import time
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from agent.guests.requests import ReceivedTotals
from lab.net.clients.dialects import ANSWER_BYTES_MAX, LINES, Dialect
from lab.net.clients.outages import Outage, OutageLog
from lab.net.clients.response_times import ResponseTimes, Schedule
from lab.process.clock import steady_time

REQUEST_INTERVAL_S = 0.01
"""Between two requests of a client. It is short, so that requests arrive throughout a blackout."""

REQUESTS_PER_S_MAX = 5000
"""With many clients the interval grows, so that they measure the guest without overloading it."""

IN_FLIGHT_MAX = 64
"""The replies to so many requests fit the guest's send buffer, or it would close the connection."""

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
    sent: int
    answered: int
    """The number of the newest request that has a reply. The first has 1."""

    silent_since: float | None
    """Since when the client has been waiting for a reply."""

    gap_s: float
    error: str

    @property
    def answers(self) -> int: ...

    @property
    def lost(self) -> int: ...

    def send(self, now: float) -> bool:
        """Send a request, whether or not earlier ones have a reply. Return False if it cannot."""

    def receive(self, now: float) -> bool:
        """Read from the socket. Return whether the reply to the newest request has arrived."""

    def keeps_waiting(self, now: float) -> bool:
        """Return whether a reply is still to come, and account for one that has timed out."""


@dataclass(slots=True, eq=False)
class Client:
    """A TCP client: the totals that the guest must report for it, and its longest wait.

    `peer` is the address to reconnect to. Without it, the client ends with its connection.
    """

    sock: socket.socket
    dialect: Dialect = LINES
    expected: ReceivedTotals = field(default_factory=ReceivedTotals)
    timeout_s: float = REPLY_TIMEOUT_S
    in_flight_max: int = IN_FLIGHT_MAX
    in_flight: deque[tuple[float, ReceivedTotals]] = field(default_factory=deque)
    """When each unanswered request was sent, and what its reply must report."""

    sent: int = 0
    answered: int = 0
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

    def send(self, now: float) -> bool:
        if len(self.in_flight) >= self.in_flight_max:
            return False
        request = self.next_request()
        self.expected = self.expected.with_request(request)
        self.in_flight.append((now, self.expected))
        self.sent += 1
        if self.silent_since is None:
            self.silent_since = now
        with contextlib.suppress(OSError):  # `receive` will report the error
            self.sock.send(request)
        return True

    def next_request(self) -> bytes:
        return self.dialect.request % (self.expected.requests + 1)

    def receive(self, now: float) -> bool:
        """Read from the socket and return whether all requests have a correct reply.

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
        while self.in_flight and self.take_reply():
            sent_at, _ = self.in_flight.popleft()
            self._update_gap(now)
            self.round_trip_s = min(now - sent_at, 1.0)
            self.silent_since = self.in_flight[0][0] if self.in_flight else None
            self.answered = self.sent - len(self.in_flight)
            self.answers += 1
        if self.received and not self.in_flight:
            self.error = f"received {self.received[-80:]!r}, which matches no request"
        return not self.in_flight and not self.error

    def take_reply(self) -> bool:
        """Remove a whole reply from `received`, if it has one. Sets `error` if it is wrong."""
        head, end, rest = self.received.partition(self.dialect.end)
        reply = head + end
        _, expected = self.in_flight[0]
        try:
            reported = self.dialect.parse_reply(reply)
        except ValueError:
            reported = ReceivedTotals()
        if reported is None:
            return False
        if reported != expected:
            self.error = f"received {reply[-80:]!r}, expected {expected}"
            return False
        self.received = rest
        return True

    def keeps_waiting(self, now: float) -> bool:
        if self.in_flight and now > self.in_flight[0][0] + self.timeout_s:
            self._update_gap(now)
            self.error = f"no reply for {self.timeout_s:g} s"
        return bool(self.in_flight) and not self.error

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
                self.in_flight.clear()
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
        if self.silent_since is not None:
            self.gap_s = max(self.gap_s, now - self.silent_since)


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
    times: ResponseTimes = field(default_factory=ResponseTimes)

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
        time.sleep(REQUEST_INTERVAL_S)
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
    interval_s: float = REQUEST_INTERVAL_S,
    times: ResponseTimes | None = None,
) -> LoadResult:
    """Send requests for `seconds` or until `stop` is set, then wait for the outstanding replies."""
    interval_s = max(interval_s, len(clients) / REQUESTS_PER_S_MAX)
    with selectors.DefaultSelector() as selector:
        load = _Load(clients, selector, interval_s, times or ResponseTimes())
        return load.run(seconds, stop or threading.Event())


class _Load:
    """One call of `run_load`. Until a client is done, it has one turn in each interval."""

    def __init__(
        self,
        clients: Sequence[ServiceClient],
        selector: selectors.BaseSelector,
        interval_s: float,
        times: ResponseTimes,
    ) -> None:
        self._clients = clients
        self._selector = selector
        self._interval_s = interval_s
        self._times = times
        self._numbers = itertools.count()
        self._turns: list[tuple[float, int, ServiceClient]] = []
        self._schedules: dict[ServiceClient, Schedule] = {}
        self._errors = {client: client.error for client in clients if client.error}
        self._outages = OutageLog()

    def run(self, seconds: float, stop: threading.Event) -> LoadResult:
        clients = self._clients
        for client in clients:
            if not client.error:
                self._selector.register(client.sock, selectors.EVENT_READ, client)
        started = self._now()
        for nth, client in enumerate(clients):
            if not client.error:
                first_at = started + self._interval_s * nth / len(clients)
                self._schedules[client] = Schedule(first_at, self._interval_s, self._times)
                self._add_turn(client, first_at)
        while self._turns:
            sleep_s = min(self._turns[0][0] - self._now(), REQUEST_INTERVAL_S)
            for key, _ in self._selector.select(sleep_s):
                self._receive(key.data, self._now())
            now = self._now()
            is_over = now >= started + seconds or stop.is_set()
            while self._turns and self._turns[0][0] <= now:
                self._take_turn(heapq.heappop(self._turns)[2], now, is_over=is_over)
        return LoadResult(
            answers=sum(client.answers for client in clients),
            gaps_s=tuple(sorted(client.gap_s for client in clients)),
            errors=tuple(self._errors[client] for client in clients if client in self._errors),
            lost=sum(client.lost for client in clients),
            outages=tuple(self._outages.outages),
            resets=tuple(self._outages.resets),
            times=self._times,
        )

    def _now(self) -> float:
        now = steady_time()
        self._outages.tick(now)
        return now

    def _add_turn(self, client: ServiceClient, at: float) -> None:
        heapq.heappush(self._turns, (at, next(self._numbers), client))

    def _take_turn(self, client: ServiceClient, now: float, *, is_over: bool) -> None:
        """Send the client's next request, reconnect it, or let it end."""
        schedule = self._schedules[client]
        is_waiting = False
        if not client.error:
            is_waiting = client.keeps_waiting(now)
            self._note_error(client)
        next_at = now + self._interval_s if is_over else schedule.advance(now)
        since = client.silent_since
        # A request that was lost with its connection is outstanding until its timeout.
        is_wanted = not is_over or (since is not None and now < since + client.timeout_s)
        should_send = not is_over
        if client.error and is_wanted and isinstance(client, Client) and client.peer is not None:
            should_send = client.reconnect(now)
            if should_send:
                self._selector.register(client.sock, selectors.EVENT_READ, client)
        elif client.error or (is_over and not is_waiting):
            if since is not None:
                self._outages.add(since, now, has_ended=False)
            schedule.finish(now)
            return
        if should_send and client.send(now):
            schedule.on_sent(client.sent, now)
        self._add_turn(client, next_at)

    def _receive(self, client: ServiceClient, now: float) -> None:
        since = client.silent_since
        answers = client.answers
        client.receive(now)
        if client.answers > answers:
            self._schedules[client].on_answered(client.answered, now)
            self._outages.add(since or now, now)
        if client.error:
            self._outages.add_reset(since or now, now, client.error)
        self._note_error(client)

    def _note_error(self, client: ServiceClient) -> None:
        if client.error:
            self._errors.setdefault(client, client.error)
            self._selector.unregister(client.sock)
