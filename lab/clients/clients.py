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
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from agent.guests.requests import Heard
from lab.clients.words import ANSWER_BYTES_MAX, LINES, Words

ASK_EVERY_S = 0.01
"""A client's think time after a reply.

It is short, so that requests are in flight throughout a blackout.
"""

ASKED_PER_S_MAX = 5000
"""With many clients the think time grows, so that they measure the guest without overloading it."""

SILENCE_MAX_S = 10.0
CONNECT_MAX_S = 5.0
_REPEATED = slice(100, 104)
"""The bytes of TCP_INFO that hold `tcpi_total_retrans`."""


class Asker(Protocol):
    """A client that `run_load` can drive. `timeout_s` is how long it waits for a reply."""

    sock: socket.socket
    timeout_s: float
    asked_at: float
    gap_s: float
    trouble: str

    @property
    def answers(self) -> int: ...

    @property
    def lost(self) -> int: ...

    def ask(self, now: float) -> None: ...

    def hear(self, now: float) -> bool:
        """Read from the socket. Return whether the awaited reply has arrived."""

    def wait(self, now: float) -> None:
        """Account for a request that has timed out."""


@dataclass(slots=True, eq=False)
class Client:
    """One TCP connection: the totals that the guest must report for it, and its longest wait."""

    sock: socket.socket
    words: Words = LINES
    known: Heard = field(default_factory=Heard)
    timeout_s: float = SILENCE_MAX_S
    asked_at: float = 0.0
    gap_s: float = 0.0
    said: bytes = b""
    trouble: str = ""
    answers: int = 0
    lost: int = 0

    @property
    def repeated(self) -> int:
        """The number of TCP segments retransmitted on this connection."""
        info = self.sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _REPEATED.stop)
        return int.from_bytes(info[_REPEATED], sys.byteorder)

    def ask(self, now: float) -> None:
        request = self.words.question % (self.known.requests + 1)
        self.known, self.asked_at = self.known.and_then(request), now
        with contextlib.suppress(OSError):  # `receive` will report the error
            self.sock.send(request)

    def hear(self, now: float) -> bool:
        """Read from the socket and return whether the reply is complete and correct.

        Sets `error` on failure.
        """
        try:
            said = self.sock.recv(ANSWER_BYTES_MAX)
        except BlockingIOError:
            return False
        except OSError as error:
            self.trouble = f"connection lost: {error.strerror}"
            return False
        if not said:
            self.trouble = "the guest closed the connection"
            return False
        self.said += said
        try:
            heard = self.words.heard(self.said)
        except ValueError:
            heard = Heard()
        if heard is None:
            return False
        if heard != self.known:
            self.trouble = f"received {self.said[-80:]!r}, expected {self.known}"
            return False
        self.gap_s, self.said = max(self.gap_s, now - self.asked_at), b""
        self.answers += 1
        return True

    def wait(self, now: float) -> None:
        self.gap_s = max(self.gap_s, now - self.asked_at)
        self.trouble = f"no reply for {self.timeout_s:g} s"


@dataclass(frozen=True, slots=True)
class Seen:
    """The results of all clients.

    `gaps_s` has each client's longest wait for a reply, in ascending order. `lost` counts missing
    replies that are not errors (UDP).
    """

    answers: int
    gaps_s: tuple[float, ...]
    troubles: tuple[str, ...] = field(default=())
    lost: int = 0

    def gap_s(self, share: float) -> float:
        """Return the given quantile of the clients' longest waits."""
        return self.gaps_s[min(len(self.gaps_s) - 1, int(share * len(self.gaps_s)))]


def connected(
    address: str, count: int, port: int = LINES.port, words: Words = LINES
) -> tuple[Client, ...]:
    """Open `count` connections, or raise OSError.

    Call it in a namespace that can reach the guest.
    """
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))  # each client needs a file descriptor
    clients: list[Client] = []
    try:
        for _ in range(count):
            sock = socket.create_connection((address, port), CONNECT_MAX_S)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.setblocking(False)
            clients.append(Client(sock, words))
    except OSError:
        close(clients)
        raise
    return tuple(clients)


def close(clients: Sequence[Asker]) -> None:
    for client in clients:
        client.sock.close()


def keep_asking(
    clients: Sequence[Asker], seconds: float, enough: threading.Event | None = None
) -> Seen:
    """Send requests for `seconds` or until `stop` is set, then wait for the outstanding replies."""
    begun = time.monotonic()
    enough = enough or threading.Event()
    think_s = max(ASK_EVERY_S, len(clients) / ASKED_PER_S_MAX)
    numbers = itertools.count()
    due = [
        (begun + think_s * nth / len(clients), next(numbers), one)
        for nth, one in enumerate(clients)
    ]
    waiting: dict[Asker, None] = {}
    """An ordered set, with the longest-waiting client first."""

    with selectors.DefaultSelector() as selector:
        for client in clients:
            selector.register(client.sock, selectors.EVENT_READ, client)
        while due or waiting:
            now = time.monotonic()
            while due and due[0][0] <= now:
                client = heapq.heappop(due)[2]
                if now < begun + seconds and not enough.is_set() and not client.trouble:
                    client.ask(now)
                    waiting[client] = None
            while waiting and now > (client := next(iter(waiting))).asked_at + client.timeout_s:
                client.wait(now)
                del waiting[client]
                heapq.heappush(due, (now, next(numbers), client))
            rest_s = max(0.0, due[0][0] - now) if due else ASK_EVERY_S
            for key, _ in selector.select(min(rest_s, ASK_EVERY_S)):
                now, client = time.monotonic(), key.data
                if client.hear(now) and client in waiting:
                    del waiting[client]
                    heapq.heappush(due, (now + think_s, next(numbers), client))
                if client.trouble:
                    waiting.pop(client, None)
                    selector.unregister(client.sock)
    return Seen(
        sum(one.answers for one in clients),
        tuple(sorted(one.gap_s for one in clients)),
        tuple(one.trouble for one in clients if one.trouble),
        sum(one.lost for one in clients),
    )
