"""One client that reconnects, and prints a line of JSON about its replies ten times a second.

python -m lab.net.clients.probe ADDRESS PORT [NAMESPACE]

The console runs it as a process of its own, so that drawing pages does not delay a measurement. It
ends when its output is closed.
"""

import contextlib
import json
import os
import select
import socket
import sys
import time
from collections.abc import Iterator

from agent.network.tcp_state import REDIS_PORT
from lab.net.clients.clients import RECONNECT_INTERVAL_S, Client
from lab.process.namespaces import enter

SAMPLE_S = 0.1
THINK_TIME_S = 0.004
RECONNECT_S = 0.05
REPLY_TIMEOUT_S = 60.0


class RedisClient(Client):
    """Has a Linux guest's Redis echo a number."""

    def next_request(self) -> bytes:
        return b"ECHO %d\r\n" % self.answers

    def take_reply(self) -> bool:
        expected = b"$%d\r\n%d\r\n" % (len(str(self.answers)), self.answers)
        if not expected.startswith(self.received):
            self.error = f"received {self.received[-80:]!r}, expected {expected!r}"
        if self.received != expected:
            return False
        self.received = b""
        return True


def exchanges(address: str, port: int) -> Iterator[tuple[float, bool, str]]:
    """Yield after each reply, and every so often without one.

    The values are the seconds since the oldest unanswered request, whether it has now been
    answered, and the error if a connection that had replies has just been lost.
    """
    since = time.monotonic()
    while True:
        with contextlib.suppress(OSError), _connect(address, port) as sock:
            client = RedisClient(sock) if port == REDIS_PORT else Client(sock)
            client.timeout_s = REPLY_TIMEOUT_S
            client.send(time.monotonic())
            while not client.error:
                select.select([sock], [], [], SAMPLE_S / 2)
                now = time.monotonic()
                is_answered = client.receive(now)
                client.keeps_waiting(now)  # sets the error after the timeout
                yield now - since, is_answered, client.error if client.answers else ""
                if is_answered:
                    time.sleep(THINK_TIME_S)
                    client.send(since := time.monotonic())
        time.sleep(RECONNECT_S)
        yield time.monotonic() - since, False, ""


def _connect(address: str, port: int) -> socket.socket:
    sock = socket.create_connection((address, port), RECONNECT_INTERVAL_S)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.setblocking(False)
    return sock


def main(address: str, port: str, namespace: str = "") -> None:
    enter(namespace)
    due, replies, wait_s, error = time.monotonic() + SAMPLE_S, 0, 0.0, ""
    for waited_s, is_answered, lost in exchanges(address, int(port)):
        replies, wait_s, error = replies + is_answered, max(wait_s, waited_s), error or lost
        if time.monotonic() >= due:
            sample = {"at": time.time(), "replies": replies, "wait_s": wait_s, "error": error}
            os.write(sys.stdout.fileno(), json.dumps(sample).encode() + b"\n")
            due, replies, wait_s, error = time.monotonic() + SAMPLE_S, 0, 0.0, ""


if __name__ == "__main__":
    with contextlib.suppress(BrokenPipeError, KeyboardInterrupt):
        main(*sys.argv[1:])
