"""Measure page transfer throughput as ratios to an interleaved baseline.

A temporary slowdown of the machine affects both sides of a ratio, whereas absolute rates mostly
reflect the machine's load.
"""

import multiprocessing
import multiprocessing.connection
import os
import queue
import resource
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import numpy as np

from agent.memory.io.dirty_tracker import KernelTracker
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.uffd_write_protect import PagemapScan, track_writes
from agent.memory.page_runs import Runs, all_pages, batches, minus, runs_from_map, stripes
from agent.migration.stream.batches import PAGES_MAX
from agent.migration.stream.io.codecs import create_decoder
from agent.migration.stream.io.connection import CONGESTION_CONTROL, VECTORS_MAX, Stream
from agent.migration.stream.io.pages import build_iovecs, piece_checksums
from agent.migration.stream.io.receiver import PageReceiver, RoundReceived
from agent.migration.stream.io.sender import STRIPE_PAGES, PageSender
from agent.vm.io.fill import fill_memory
from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment.stats import Spread, interleaved, ratios, spread_text
from lab.bench.migration.tracking import require_kernel_tracking
from lab.process.interrupts import shielding_children
from lab.report.page import Table
from protocol.io.thread_pool import ThreadPool
from protocol.names import PAGE_BYTES, AttemptId, Fill
from protocol.units import exact_size, plural

CHUNK_BYTES = 1024 * 1024
GIB = 1024**3
WIPED = 0xA5A5_A5A5_A5A5_A5A5
SCATTERED_SHARE = 0.1
ATTEMPT = AttemptId(1)
DEADLINE_S = 60.0
COMPARED_PAGES = 4096


Socks = list[socket.socket]
Ends = tuple[VmMemory, VmMemory]
Sending = Callable[[Socks, VmMemory, Runs, VmMemory], None]
"""The last argument is the guest's mapping of the same memory, in which writes are tracked."""

Receiving = Callable[[Socks, VmMemory], None]


@dataclass(frozen=True, slots=True)
class TransferMethod:
    """A method of transferring pages between processes. The first in a list is the baseline."""

    name: str
    send: Sending
    receive: Receiving
    streams: int = 1
    scattered: bool = False


@dataclass(slots=True)
class Result:
    """The results of one method, with one value per round."""

    method: TransferMethod
    bytes_per_s: list[float] = field(default_factory=list)
    ratios: list[float] = field(default_factory=list)
    cpu_s_per_gib: list[float] = field(default_factory=list)


# Transfer methods


def send_bare(socks: Socks, memory: VmMemory, runs: Runs, guest: VmMemory) -> None:
    """Send the memory as a plain buffer, without any page protocol."""
    socks[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, CONGESTION_CONTROL)
    for start in range(0, memory.memory_bytes, CHUNK_BYTES):
        socks[0].sendall(memory.view[start : start + CHUNK_BYTES])


def receive_bare(socks: Socks, memory: VmMemory) -> None:
    got = 0
    while got < memory.memory_bytes:
        count = socks[0].recv_into(memory.view[got : got + CHUNK_BYTES])
        assert count, "the sender disconnected"
        got += count


def send_pages(socks: Socks, memory: VmMemory, runs: Runs, guest: VmMemory) -> None:
    sender = PageSender(socks, memory, ATTEMPT, checked=False)
    sender.send_round(0, runs, zero_check=False, stop=threading.Event())
    # Left open: the receiver would see EOF on one stream while still reading the other.


def send_checked_pages(socks: Socks, memory: VmMemory, runs: Runs, guest: VmMemory) -> None:
    """Send with batch checksums, zero-page detection and dirty scans."""
    tracker = KernelTracker(os.getpid(), guest.address, guest.pages)
    PageSender(socks, memory, ATTEMPT).send_round(
        0,
        runs,
        zero_check=True,
        stop=threading.Event(),
        ready=lambda batch: minus(batch, tracker.peek(batch)),
        written=tracker.peek,
    )


@contextmanager
def receiving(socks: Socks, memory: VmMemory) -> Iterator[Callable[[], None]]:
    """Receive pages in threads. Yield a function that waits until a round has arrived."""
    arrivals: queue.Queue[object] = queue.Queue()
    written = np.zeros(memory.pages, dtype=np.bool_)
    start = partial(PageReceiver, on_arrival=arrivals.put, written=written)

    def wait_for_round() -> None:
        for _ in socks:
            arrival = arrivals.get(timeout=DEADLINE_S)
            assert isinstance(arrival, RoundReceived), arrival

    with ExitStack() as stack:
        for number, sock in enumerate(socks, 1):
            receiver = start(sock, memory, ATTEMPT, stream_no=number, decoder=create_decoder())
            stack.enter_context(closing(receiver)).start()
        yield wait_for_round


def receive_pages(socks: Socks, memory: VmMemory) -> None:
    with receiving(socks, memory) as wait_for_round:
        wait_for_round()


def upper_bound_transfer(send: bool, scattered: bool) -> Callable[..., None]:
    """Return a sender or receiver that gives the upper bound set by the kernel and memory reads.

    One thread per stream transfers its share of the pages, and checksums them unless they are
    scattered.
    """

    def move(sock: socket.socket, memory: VmMemory, share: Runs) -> None:
        stream = Stream(sock, DEADLINE_S)
        for piece in batches(share, VECTORS_MAX if scattered else PAGES_MAX):
            if send and not scattered:
                piece_checksums(memory.array, piece)
                for start, count in zip(piece.starts.tolist(), piece.counts.tolist(), strict=True):
                    stream.send_file(memory.fd, start * PAGE_BYTES, count * PAGE_BYTES)
            else:
                call = stream.send_vectors if send else stream.receive_vectors
                call(build_iovecs(piece, memory.array))
            if not send and not scattered:
                piece_checksums(memory.array, piece)

    def move_all(socks: Socks, memory: VmMemory, *_: object) -> None:
        runs = scattered_pages(memory.pages) if scattered else all_pages(memory.pages)
        shares = stripes(runs, len(socks), STRIPE_PAGES)
        with ThreadPool(len(socks)) as pool:
            list(pool.map(move, socks, [memory] * len(socks), shares))

    return move_all


def bound(name: str, streams: int, *, scattered: bool = False) -> TransferMethod:
    ends = [upper_bound_transfer(send, scattered) for send in (True, False)]
    return TransferMethod(name, ends[0], ends[1], streams, scattered)


PAGE_PATH = (
    TransferMethod("bare loop, 1 MiB", send_bare, receive_bare),
    TransferMethod("pages, 1 stream", send_pages, receive_pages),
    TransferMethod("pages, 2 streams", send_pages, receive_pages, streams=2),
    TransferMethod("checked, 1 stream", send_checked_pages, receive_pages),
    TransferMethod("checked, 2 streams", send_checked_pages, receive_pages, streams=2),
    TransferMethod("10 %, 1 stream", send_pages, receive_pages, scattered=True),
    TransferMethod("10 %, 2 streams", send_pages, receive_pages, streams=2, scattered=True),
    bound("bound: sums and no protocol, 1 stream", 1),
    bound("bound: sums and no protocol, 2 streams", 2),
    bound("bound: vectors and no protocol, 10 %, 2 streams", 2, scattered=True),
)


# One transfer, between two processes


@dataclass(frozen=True, slots=True)
class TransferTimes:
    """The start time, end time and CPU time of one side of a transfer."""

    began: float
    ended: float
    cpu_s: float


def measure(method: TransferMethod, ends: Ends, runs: Runs) -> tuple[float, float]:
    """Return the seconds from the first byte sent to the last received, and both sides' CPU
    seconds.
    """
    source, target = ends
    server = socket.create_server(("127.0.0.1", 0), backlog=method.streams)

    def send() -> tuple[Socks, Callable[[], None]]:
        socks = [socket.create_connection(server.getsockname()) for _ in range(method.streams)]
        source.populate()
        guest = VmMemory(source.fd, source.memory_bytes)
        guest.map_populated(lambda _: True)
        if method.send is send_checked_pages:  # no other needs the kernel's tracking
            track_writes(guest.address, guest.memory_bytes)
            PagemapScan(os.getpid(), guest.address, guest.pages).scan(protect=True)
        return socks, lambda: method.send(socks, source, runs, guest)

    def receive() -> tuple[Socks, Callable[[], None]]:
        socks = [server.accept()[0] for _ in range(method.streams)]
        target.populate()
        return socks, lambda: method.receive(socks, target)

    with closing(server), _forked(receive) as receiver, _forked(send) as sender:
        for end in (receiver, sender):
            _receive(end)  # its memory is mapped and its sockets are connected
        for end in (receiver, sender):
            end.send("go")
        times: list[TransferTimes] = [_receive(end) for end in (sender, receiver)]
    sent, received = times
    return received.ended - sent.began, sent.cpu_s + received.cpu_s


def _receive(end: multiprocessing.connection.Connection) -> Any:
    if not end.poll(DEADLINE_S):
        raise TimeoutError(f"one side of a transfer did not respond within {DEADLINE_S:g} s")
    if isinstance(received := end.recv(), Exception):
        raise received
    return received


@contextmanager
def _forked(
    prepare: Callable[[], tuple[Socks, Callable[[], None]]],
) -> Iterator[multiprocessing.connection.Connection]:
    """Fork a process that prepares, reports ready, waits for the start signal, runs and reports
    times.
    """
    fork = multiprocessing.get_context("fork")
    parent_end, child_end = fork.Pipe()

    def run_child() -> None:
        socks, job = prepare()
        child_end.send("ready")
        child_end.recv()
        cpu_s = _cpu_s()
        began = time.monotonic()
        job()
        child_end.send(TransferTimes(began, time.monotonic(), _cpu_s() - cpu_s))
        child_end.recv()  # the sockets stay open until both ends are done
        for sock in socks:
            sock.close()

    def run_or_report() -> None:
        try:
            run_child()
        except Exception as error:  # also after Ctrl-C, when the other side is killed first
            child_end.send(RuntimeError(f"one side of a transfer failed: {error!r}"))

    process = fork.Process(target=run_or_report, daemon=True)
    with shielding_children():
        process.start()
    child_end.close()  # so that a read sees EOF at once if the child dies
    try:
        yield parent_end
        parent_end.send("done")
    except BaseException:
        process.kill()
        raise
    finally:
        process.join()


def _cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_SELF)
    return usage.ru_utime + usage.ru_stime


def verify(ends: Ends, runs: Runs) -> None:
    """Assert that the sent pages match on both sides and that no other page changed."""
    source, target = ends
    sent = runs.to_map(source.pages)
    for start in range(0, source.pages, COMPARED_PAGES):
        part = slice(start, start + COMPARED_PAGES)
        parent_end, child_end, moved = source.array[part], target.array[part], sent[part]
        assert np.array_equal(parent_end[moved], child_end[moved]), f"pages differ from {start} on"
        assert bool((child_end[~moved] == WIPED).all()), f"pages were touched from {start} on"


# The benchmark


def scattered_pages(pages: int) -> Runs:
    return runs_from_map(np.random.default_rng(1).random(pages) < SCATTERED_SHARE)


@contextmanager
def memory_pair(memory_bytes: int, fill: Fill = Fill.RANDOM) -> Iterator[Ends]:
    """Yield a filled source and a populated target."""
    with (
        closing(VmMemory.create("bench-source", memory_bytes)) as source,
        closing(VmMemory.create("bench-target", memory_bytes)) as target,
    ):
        source.populate()
        target.populate()
        for _ in fill_memory(source, fill, seed=1):
            pass
        yield source, target


def measure_verified(method: TransferMethod, ends: Ends) -> tuple[float, float]:
    """Transfer to a wiped target and compare. Return bytes per second and CPU seconds per GiB."""
    runs = (scattered_pages if method.scattered else all_pages)(ends[0].pages)
    ends[1].array.fill(WIPED)
    seconds, cpu_s = measure(method, ends, runs)
    verify(ends, runs)
    return runs.pages * PAGE_BYTES / seconds, cpu_s * GIB / (runs.pages * PAGE_BYTES)


def measure_page_path(memory_bytes: int, rounds: int, note: Callable[[str], None]) -> list[Result]:
    """Compare a full round and a round of scattered pages with the bare loop."""
    require_kernel_tracking()
    results = [Result(method) for method in PAGE_PATH]
    with memory_pair(memory_bytes) as ends:
        for _, result in interleaved(results, rounds, note, "page path"):
            bytes_per_s, cpu_s_per_gib = measure_verified(result.method, ends)
            result.bytes_per_s.append(bytes_per_s)
            result.cpu_s_per_gib.append(cpu_s_per_gib)
    for result in results:
        result.ratios = ratios(result.bytes_per_s, results[0].bytes_per_s)
    return results


def as_data(results: list[Result]) -> list[dict[str, object]]:
    return [
        {
            "name": result.method.name,
            "goodput_bytes_per_s": Spread.of(result.bytes_per_s).as_data(),
            "ratio": Spread.of(result.ratios).as_data(),
            "cpu_s_per_gib": Spread.of(result.cpu_s_per_gib).as_data(),
        }
        for result in results
    ]


def as_table(title: str, results: list[Result]) -> Table:
    rows = []
    for result in results:
        others = map(spread_text, (result.ratios, result.cpu_s_per_gib))
        rows.append((result.method.name, spread_text(result.bytes_per_s, 1e-9), *others))
    caption = "median (min to max); 10 %: scattered pages; memory compared each time"
    return Table(title, ("method", "GB/s", "ratio", "CPU s/GiB"), rows, caption)


def run_benchmark(options: Options) -> PartResult:
    results = measure_page_path(options.memory_bytes, options.rounds, options.note)
    pages = f"{exact_size(options.memory_bytes)} of random pages, {plural(options.rounds, 'round')}"
    return PartResult(as_data(results), [as_table(f"Page path: {pages}", results)])
