"""A TCP stream that competes with a migration for its link."""

import contextlib
import select
import socket
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from agent.migration.stream.io.connection import CONGESTION_CONTROL
from lab.bench.experiment.theory import PAYLOAD_SHARE
from lab.common.errors import LabError
from lab.faults.wires.probing import Probe
from protocol.io.clock import boottime
from protocol.io.os_errors import in_words

INTERVAL_S = 0.002
BACKLOG_S = 0.05
"""A sender that was held up catches up on at most this much."""

CHUNK_BYTES = 1 << 20
Arrival = tuple[float, int]
"""A time, and the bytes that were received then."""


@contextlib.contextmanager
def competing_traffic(path: Probe, rate_bytes_per_s: int) -> Iterator[list[Arrival]]:
    """Offer this rate, headers included, and yield the growing list of arrivals."""
    arrivals: list[Arrival] = []
    stop = threading.Event()
    try:
        with (
            path.receiver.socket(socket.SOCK_STREAM, path.port) as listener,
            path.sender.socket(socket.SOCK_STREAM) as sender,
        ):
            with contextlib.suppress(OSError):  # if the host forbids it, migrations lack it too
                sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, CONGESTION_CONTROL)
            listener.listen(1)
            sender.connect((path.receiver.public_address, path.port))
            with listener.accept()[0] as receiver, ThreadPoolExecutor(1) as thread:
                payload_rate = rate_bytes_per_s * PAYLOAD_SHARE
                stream = thread.submit(_stream, sender, receiver, payload_rate, arrivals, stop)
                try:
                    yield arrivals
                finally:
                    stop.set()
                stream.result()
    except OSError as error:
        raise LabError(f"the competing traffic failed: {in_words(error)}") from error


def delivered_share(
    arrivals: Sequence[Arrival], rate_bytes_per_s: int, from_s: float, duration_s: float
) -> float:
    """Return the share of the offered rate that arrived within a period."""
    received = sum(size for at_s, size in arrivals if from_s <= at_s < from_s + duration_s)
    return min(1.0, received / (duration_s * rate_bytes_per_s * PAYLOAD_SHARE))


def _stream(
    sender: socket.socket,
    receiver: socket.socket,
    rate_bytes_per_s: float,
    arrivals: list[Arrival],
    stop: threading.Event,
) -> None:
    buffer = memoryview(bytearray(CHUNK_BYTES))
    sender.setblocking(False)
    sent_until_s = boottime()
    while not stop.is_set():
        now_s = boottime()
        sent_until_s = max(sent_until_s, now_s - BACKLOG_S)
        if now_s - sent_until_s >= INTERVAL_S:
            due_bytes = int((now_s - sent_until_s) * rate_bytes_per_s)
            with contextlib.suppress(BlockingIOError):
                sent_until_s += sender.send(buffer[:due_bytes]) / rate_bytes_per_s
        if select.select([receiver], [], [], INTERVAL_S)[0]:
            if not (size := receiver.recv_into(buffer)):
                raise ConnectionError("its connection was closed")
            arrivals.append((boottime(), size))
