"""The UDP client of a `service` guest. A lost datagram is counted, and is no error."""

import contextlib
import re
import socket
from dataclasses import dataclass

REPLY_TIMEOUT_S = 0.05
_ANSWER = re.compile(rb"[0-9]+ datagram ([0-9]+) of this client")


@dataclass(slots=True, eq=False)
class DatagramClient:
    """Counts datagrams sent and answered, and tracks the longest time without a reply."""

    sock: socket.socket
    timeout_s: float = REPLY_TIMEOUT_S
    sent: int = 0
    answered: int = 0
    answers: int = 0
    sent_at: float = 0.0
    silent_since: float | None = None
    gap_s: float = 0.0
    error: str = ""

    @property
    def lost(self) -> int:
        return self.sent - self.answers

    def send(self, now: float) -> bool:
        self.sent, self.sent_at = self.sent + 1, now
        if self.silent_since is None:
            self.silent_since = now
        with contextlib.suppress(OSError):  # counts as lost
            self.sock.send(b"datagram %d of this client" % self.sent)
        return True

    def receive(self, now: float) -> bool:
        """Read one reply.

        A late reply counts, but only a reply to the latest request returns True.
        """
        try:
            data = self.sock.recv(4096)
        except OSError:  # nothing is listening, which counts as a missing reply
            return False
        match = _ANSWER.fullmatch(data)
        if match is None or int(match[1]) > self.sent:
            self.error = f"received {data[:80]!r}, which matches no request"
            return False
        self._update_gap(now)
        self.silent_since, self.answers = None, self.answers + 1
        self.answered = max(self.answered, int(match[1]))
        return int(match[1]) == self.sent

    def keeps_waiting(self, now: float) -> bool:
        self._update_gap(now)
        return self.answered < self.sent and now <= self.sent_at + self.timeout_s

    def _update_gap(self, now: float) -> None:
        if self.silent_since is not None:
            self.gap_s = max(self.gap_s, now - self.silent_since)


def open_udp_clients(address: str, count: int, port: int) -> tuple[DatagramClient, ...]:
    """Open `count` clients. Call it in a namespace that can reach the guest."""
    clients = []
    for _ in range(count):
        sock = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        sock.connect((address, port))
        clients.append(DatagramClient(sock))
    return tuple(clients)
