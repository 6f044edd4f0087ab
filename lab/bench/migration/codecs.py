"""Measure the benefit of compression and delta encoding at a rate limit of 118 MB/s.

Each variant sends the same pages, interleaved with an uncompressed baseline; the sender's rate
limit stands in for the link. For delta encoding only the later rounds count, because round 0 sends
whole pages.
"""

import socket
import threading
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field, replace
from functools import partial

import numpy as np

from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import Runs, all_pages
from agent.migration.stream.io.codecs import create_encoders
from agent.migration.stream.io.sender import PageSender
from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment.stats import Spread, interleaved, ratios, spread_text
from lab.bench.labels import label
from lab.bench.migration.page_path import (
    ATTEMPT,
    GIB,
    Socks,
    TransferMethod,
    measure_verified,
    memory_pair,
    receive_pages,
    receiving,
)
from lab.report.page import Table
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES, Fill
from protocol.units import plural

WIRE_BYTES_PER_S = 118_000_000
MEMORY_BYTES_MAX = 256 << 20
"""More memory would only lengthen the run: the baseline already takes seconds."""

LATER_ROUNDS = 3
CHANGED_BYTES = 64
PLAIN = MigrationOptions(rate_bytes_per_s=WIRE_BYTES_PER_S)


@dataclass(slots=True)
class Result:
    """The results of one variant on one kind of memory. `shares` is bytes sent per page byte."""

    name: str
    options: MigrationOptions
    seconds: list[float] = field(default_factory=list)
    faster: list[float] = field(default_factory=list)
    cpu_s_per_gib: list[float] = field(default_factory=list)
    shares: list[float] = field(default_factory=list)


def _variants(*others: tuple[str, MigrationOptions]) -> list[Result]:
    return [Result("as they are", PLAIN), *(Result(name, options) for name, options in others)]


def measure_codecs(
    memory_bytes: int, rounds: int, note: Callable[[str], None]
) -> dict[str, list[Result]]:
    """Measure all variants for each kind of memory. The first result of each is the baseline."""
    size = min(memory_bytes, MEMORY_BYTES_MAX)
    auto, zstd = (
        replace(PLAIN, compress=Compress.AUTO),
        replace(PLAIN, compress=Compress.ZSTD),
    )
    by_kind = {
        "text": _variants(("auto", auto), ("zstd 1", zstd), ("zstd 3", replace(zstd, level=3))),
        "random": _variants(("auto", auto), ("zstd 1", zstd)),
        "delta": _variants(("delta", replace(PLAIN, delta_bytes=2 * size))),
    }
    for kind, results in by_kind.items():
        with memory_pair(size, Fill.TEXT if kind == "text" else Fill.RANDOM) as ends:
            for _, result in interleaved(results, rounds, note, kind):
                (_measure_later_rounds if kind == "delta" else _measure_whole)(result, *ends)
        for result in results:
            result.faster = ratios(results[0].seconds, result.seconds)
    return by_kind


# One full round, between two processes


def _measure_whole(result: Result, source: VmMemory, target: VmMemory) -> None:
    method = TransferMethod(result.name, partial(_send, result.options), receive_pages)
    bytes_per_s, cpu_s_per_gib = measure_verified(method, (source, target))
    result.seconds.append(source.memory_bytes / bytes_per_s)
    result.cpu_s_per_gib.append(cpu_s_per_gib)


def _sender(options: MigrationOptions, socks: Socks, memory: VmMemory) -> PageSender:
    encoders = create_encoders(options, memory.pages)
    return PageSender(socks, memory, ATTEMPT, checked=options.checked, encoders=encoders)


def _send(
    options: MigrationOptions, socks: Socks, memory: VmMemory, runs: Runs, guest: VmMemory
) -> None:
    _sender(options, socks, memory).send_round(
        0,
        runs,
        zero_check=True,
        stop=threading.Event(),
        rate_bytes_per_s=options.rate_bytes_per_s,
    )


# Repeated rounds of hot pages, between two threads


def _measure_later_rounds(result: Result, source: VmMemory, target: VmMemory) -> None:
    """Measure the rounds after round 0, with the first quarter of the pages hot."""
    generator = np.random.default_rng(1)
    hot = all_pages(source.pages // 4)
    seconds, wire_bytes, cpu_s = 0.0, 0, 0.0
    client, accepted = _connected()
    with (
        closing(_sender(result.options, [client], source)) as sender,
        receiving([accepted], target) as wait_for_round,
    ):
        sender.send_round(0, hot, zero_check=True, stop=threading.Event())
        wait_for_round()
        for number in range(1, LATER_ROUNDS + 1):
            _change(source, hot.pages, generator)
            sent = sender.send_round(
                number,
                hot,
                zero_check=True,
                stop=threading.Event(),
                rate_bytes_per_s=result.options.rate_bytes_per_s,
            )
            wait_for_round()
            seconds, wire_bytes = seconds + sent.seconds, wire_bytes + sent.wire_bytes
            cpu_s += sent.cpu_s
        assert np.array_equal(source.array[: hot.pages], target.array[: hot.pages])
    page_bytes = hot.pages * PAGE_BYTES * LATER_ROUNDS
    result.seconds.append(seconds)
    result.cpu_s_per_gib.append(cpu_s * GIB / page_bytes)
    result.shares.append(wire_bytes / page_bytes)


def _connected() -> tuple[socket.socket, socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as server:
        client = socket.create_connection(server.getsockname())
        return client, server.accept()[0]


def _change(memory: VmMemory, pages: int, generator: np.random.Generator) -> None:
    """Modify CHANGED_BYTES random bytes in each page."""
    content = memory.array[:pages].view(np.uint8)
    for _ in range(CHANGED_BYTES):
        content[np.arange(pages), generator.integers(0, PAGE_BYTES, pages)] += np.uint8(1)


def as_data(by_kind: dict[str, list[Result]]) -> dict[str, object]:
    return {
        "wire_bytes_per_s": WIRE_BYTES_PER_S,
        **{kind: [_row(result) for result in results] for kind, results in by_kind.items()},
    }


def _row(result: Result) -> dict[str, object]:
    return {
        "name": result.name,
        "seconds": Spread.of(result.seconds).as_data(),
        "times_faster": Spread.of(result.faster).as_data(),
        "cpu_s_per_gib": Spread.of(result.cpu_s_per_gib).as_data(),
        "share_of_bytes": Spread.of(result.shares).as_data() if result.shares else None,
    }


def as_table(title: str, by_kind: dict[str, list[Result]]) -> Table:
    rows = []
    for kind, results in by_kind.items():
        for result in results:
            columns = (result.seconds, result.faster, result.cpu_s_per_gib, result.shares)
            rows.append((kind, label(result.name), *map(spread_text, columns)))
    headings = ("memory", "method", "seconds", "speed-up", "CPU s/GiB", "share of bytes sent")
    caption = (
        "median (min to max); delta: later rounds of hot pages with 64 changed bytes each; "
        "memory compared each time"
    )
    return Table(title, headings, rows, caption)


def run_benchmark(options: Options) -> PartResult:
    results = measure_codecs(options.memory_bytes, options.rounds, options.note)
    title = f"Codecs at 118 MB/s, {plural(options.rounds, 'round')}"
    return PartResult(as_data(results), [as_table(title, results)])
