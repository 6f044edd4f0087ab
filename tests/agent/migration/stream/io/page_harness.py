"""Memories, socket pairs and receivers for page stream tests."""

import mmap
import os
import queue
import socket
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from agent.memory.page_runs import Runs, runs_from_map
from agent.migration.stream.batches import Kind, encode
from agent.migration.stream.encoding import Encoder
from agent.migration.stream.io.codecs import create_decoder
from agent.migration.stream.io.receiver import (
    PageReceiver,
    RoundReceived,
    StreamEvent,
    StreamFailed,
)
from agent.migration.stream.io.sender import PageSender, RoundStats
from protocol.io.kernel import memfd_create
from protocol.names import PAGE_BYTES, AttemptId

ATTEMPT = AttemptId(7)
WAIT_TIMEOUT_S = 20.0
"""Only a broken test waits this long."""

SocketPair = tuple[socket.socket, socket.socket]


class Memory:
    """A VM's memory followed by a guard page that must stay untouched."""

    def __init__(self, pages: int) -> None:
        self.pages = pages
        self.fd = memfd_create("test-vm")
        os.ftruncate(self.fd, (pages + 1) * PAGE_BYTES)
        self.view = memoryview(mmap.mmap(self.fd, (pages + 1) * PAGE_BYTES))
        words: NDArray[np.uint64] = np.frombuffer(self.view, dtype=np.uint64).reshape(-1, 512)
        self.array, self.behind = words[:pages], words[pages]

    def close(self) -> None:
        os.close(self.fd)


def tcp_pair() -> SocketPair:
    with socket.create_server(("127.0.0.1", 0)) as server:
        client = socket.create_connection(server.getsockname())
        return client, server.accept()[0]


@dataclass
class Path:
    """A page sender connected directly to its receivers."""

    source: Memory
    target: Memory
    sender: PageSender
    receivers: list[PageReceiver]
    arrivals: "queue.Queue[StreamEvent]"

    def send(
        self, round_no: int, runs: Runs, *, zero_check: bool = False, rate_bytes_per_s: int = 0
    ) -> RoundStats:
        return self.sender.send_round(
            round_no,
            runs,
            zero_check=zero_check,
            stop=threading.Event(),
            rate_bytes_per_s=rate_bytes_per_s,
        )

    def start(self) -> None:
        for receiver in self.receivers:
            receiver.start()

    def landed(self) -> list[RoundReceived]:
        """Wait until the round has ended on every stream."""
        arrivals = [self.arrivals.get(timeout=WAIT_TIMEOUT_S) for _ in self.receivers]
        return [arrival for arrival in arrivals if isinstance(arrival, RoundReceived)]


@contextmanager
def path(
    vm_pages: int,
    streams: int = 1,
    pair: Callable[[], SocketPair] = tcp_pair,
    *,
    checked: bool = True,
    encoders: Sequence[Encoder] = (),
    starts: bool = True,
    round_trip_s: float | None = None,
) -> Iterator[Path]:
    """With `starts=False` the receivers do not run until `start` is called."""
    arrivals: queue.Queue[StreamEvent] = queue.Queue()
    pairs = [pair() for _ in range(streams)]
    written = np.zeros(vm_pages, dtype=np.bool_)
    with closing(Memory(vm_pages)) as source, closing(Memory(vm_pages)) as target:
        receivers = [
            PageReceiver(
                there,
                target,
                ATTEMPT,
                on_arrival=arrivals.put,
                written=written,
                stream_no=number,
                decoder=create_decoder(),
            )
            for number, (_, there) in enumerate(pairs, 1)
        ]
        socks = [here for here, _ in pairs]
        with closing(
            PageSender(
                socks,
                source,
                ATTEMPT,
                checked=checked,
                encoders=encoders,
                round_trip_s=round_trip_s,
            )
        ) as sender:
            way = Path(source, target, sender, receivers, arrivals)
            if starts:
                way.start()
            try:
                yield way
            finally:
                for receiver in receivers:
                    receiver.close()


def scattered(rng: np.random.Generator, vm_pages: int, share: float) -> Runs:
    return runs_from_map(rng.random(vm_pages) < share)


def scribble(rng: np.random.Generator, memory: Memory, runs: Runs) -> None:
    memory.array[runs.numbers()] = rng.integers(1, 2**63, (runs.pages, 512), dtype=np.uint64)


ExposedReceiver = tuple[socket.socket, "queue.Queue[StreamEvent]", Memory, PageReceiver]


@contextmanager
def exposed_receiver(
    vm_pages: int = 16, timeout_s: float = WAIT_TIMEOUT_S
) -> Iterator[ExposedReceiver]:
    """Yield a receiver and the raw socket at its other end."""
    arrivals: queue.Queue[StreamEvent] = queue.Queue()
    here, there = tcp_pair()
    with closing(Memory(vm_pages)) as target, here:
        receiver = PageReceiver(
            there,
            target,
            ATTEMPT,
            on_arrival=arrivals.put,
            written=np.zeros(vm_pages, dtype=np.bool_),
            decoder=create_decoder(),
            progress_timeout_s=timeout_s,
        )
        receiver.start()
        try:
            yield here, arrivals, target, receiver
        finally:
            receiver.close()
            assert not target.behind.any(), "written outside the VM"


def failure(arrivals: "queue.Queue[StreamEvent]") -> Exception:
    arrival = arrivals.get(timeout=WAIT_TIMEOUT_S)
    assert isinstance(arrival, StreamFailed)
    return arrival.error


def batch(
    kind: Kind,
    attempt: int,
    round_no: int,
    start: int,
    count: int,
    *,
    payload_bytes: int = 0,
    checksum: int = 0,
) -> bytes:
    runs = Runs(np.array([start]), np.array([count]))
    return encode(
        kind,
        AttemptId(attempt),
        round_no,
        runs,
        payload_bytes=payload_bytes,
        checksum=checksum,
    )
