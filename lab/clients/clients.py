"""Clients of a VM whose guest is a service: they keep asking, and check every answer."""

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
"""How long a client thinks after an answer, so that some ask at any moment of a blackout."""

ASKED_PER_S_MAX = 5000
"""Many clients think longer: they are to measure the guest, not to drown it."""

SILENCE_MAX_S = 10.0
CONNECT_MAX_S = 5.0
_REPEATED = slice(100, 104)
"""The bytes of TCP_INFO that count what was sent again."""


class Asker(Protocol):
    """One that asks a guest. `patience_s`: so long it waits for an answer."""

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
        """Whether it has the answer that it waited for."""

    def wait(self, now: float) -> None:
        """Count a silence that still lasts."""


@dataclass(slots=True, eq=False)
class Client:
    """One connection: what the guest must have heard of it, and how long it was silent."""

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
        """How many segments its kernel has sent again, since nobody said that they had come."""
        info = self.sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _REPEATED.stop)
        return int.from_bytes(info[_REPEATED], sys.byteorder)

    def ask(self, now: float) -> None:
        request = self.words.question % (self.known.requests + 1)
        self.known, self.asked_at = self.known.and_then(request), now
        with contextlib.suppress(OSError):  # it will hear why
            self.sock.send(request)

    def hear(self, now: float) -> bool:
        """Another answer than the right one is trouble."""
        try:
            said = self.sock.recv(ANSWER_BYTES_MAX)
        except BlockingIOError:
            return False
        except OSError as error:
            self.trouble = f"it was cut off: {error.strerror}"
            return False
        if not said:
            self.trouble = "the guest hung up"
            return False
        self.said += said
        try:
            heard = self.words.heard(self.said)
        except ValueError:
            heard = Heard()
        if heard is None:
            return False
        if heard != self.known:
            self.trouble = f"it heard {self.said[-80:]!r} where {self.known} was right"
            return False
        self.gap_s, self.said = max(self.gap_s, now - self.asked_at), b""
        self.answers += 1
        return True

    def wait(self, now: float) -> None:
        self.gap_s = max(self.gap_s, now - self.asked_at)
        self.trouble = f"it had no answer for {self.timeout_s:g} s"


@dataclass(frozen=True, slots=True)
class Seen:
    """What all clients saw. `gaps_s`: the longest wait of each for an answer, ascending. `lost`:
    how many answers never came where that is no trouble.
    """

    answers: int
    gaps_s: tuple[float, ...]
    troubles: tuple[str, ...] = field(default=())
    lost: int = 0

    def gap_s(self, share: float) -> float:
        """So long at most was the longest wait of that share of the clients."""
        return self.gaps_s[min(len(self.gaps_s) - 1, int(share * len(self.gaps_s)))]


def connected(
    address: str, count: int, port: int = LINES.port, words: Words = LINES
) -> tuple[Client, ...]:
    """So many clients; OSError if the guest does not let them in. From a host that reaches it."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))  # each takes a descriptor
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
    """Until the time is over, or it is `enough`, and everybody has an answer or none to expect."""
    begun = time.monotonic()
    enough = enough or threading.Event()
    think_s = max(ASK_EVERY_S, len(clients) / ASKED_PER_S_MAX)
    numbers = itertools.count()
    due = [
        (begun + think_s * nth / len(clients), next(numbers), one)
        for nth, one in enumerate(clients)
    ]
    waiting: dict[Asker, None] = {}
    """Who has waited longest comes first."""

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
