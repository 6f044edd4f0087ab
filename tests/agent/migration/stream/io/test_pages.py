"""Page streams over real sockets: pages arrive intact and nothing else is written."""

import concurrent.futures
import contextlib
import os
import queue
import socket
import threading
import time
import tracemalloc
from collections.abc import Callable, Iterator
from dataclasses import replace

import numpy as np
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from agent.memory.contents import find_zeros_in_place
from agent.memory.page_runs import Runs, all_pages, minus, no_runs, runs_from_numbers
from agent.migration.stream.batches import HEADER_BYTES, PIECE_PAGES
from agent.migration.stream.io.codecs import create_encoders
from agent.migration.stream.io.connection import StreamClosed
from agent.migration.stream.io.round import RoundStopped
from agent.migration.stream.io.sender import RoundStats
from protocol.errors import BadBatch
from protocol.migration_options import Compress, MigrationOptions
from protocol.names import PAGE_BYTES
from tests.agent.migration.stream.io.page_harness import (
    WAIT_TIMEOUT_S,
    Path,
    SocketPair,
    path,
    scattered,
    scribble,
    tcp_pair,
)


@pytest.mark.parametrize("pair", [tcp_pair, socket.socketpair])
@pytest.mark.parametrize("streams", [1, 2])
@pytest.mark.parametrize("zero_check", [False, True])
@pytest.mark.parametrize("checked", [False, True])
def test_rounds_of_contiguous_and_scattered_pages_make_the_memories_identical(
    pair: Callable[[], SocketPair], streams: int, zero_check: bool, checked: bool
) -> None:
    rng = np.random.default_rng(1)
    with path(5000, streams, pair, checked=checked) as way:
        scribble(rng, way.source, scattered(rng, 5000, 0.8))

        way.send(0, all_pages(5000), zero_check=zero_check)
        for round_no, share in enumerate([0.5, 0.1, 0.95], 1):
            dirty = scattered(rng, 5000, share)
            scribble(rng, way.source, dirty)
            way.source.array[dirty.numbers()[::3]] = 0
            way.send(round_no, dirty, zero_check=zero_check)

        for _ in range(4):
            assert len(way.landed()) == streams
        assert np.array_equal(way.source.array, way.target.array)


@settings(max_examples=25, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(st.lists(st.sets(st.integers(0, 63)), min_size=1, max_size=4), st.integers(1, 2))
def test_exactly_the_named_pages_arrive(rounds: list[set[int]], streams: int) -> None:
    with path(64, streams, socket.socketpair) as way:
        way.source.array[:] = np.arange(1, 65, dtype=np.uint64)[:, None]
        for round_no, numbers in enumerate(rounds):
            way.send(round_no, runs_from_numbers(np.array(sorted(numbers), dtype=np.int64)))
            way.landed()

        arrived = set().union(*rounds)
        expected = [page + 1 if page in arrived else 0 for page in range(64)]
        assert way.target.array[:, 0].tolist() == way.target.array[:, 511].tolist() == expected


def test_both_sides_count_the_same_pages_and_bytes() -> None:
    rng = np.random.default_rng(2)
    with path(3000, 2) as way:
        scribble(rng, way.source, Runs(np.array([0]), np.array([2000])))

        sent = way.send(0, all_pages(3000), zero_check=True)
        landed = way.landed()

        assert (sent.pages, sent.zero_pages) == (3000, 1000)
        assert sent.cpu_s > 0
        assert sum(arrival.pages for arrival in landed) == 3000
        assert sum(arrival.zero_pages for arrival in landed) == 1000
        assert sum(arrival.wire_bytes for arrival in landed) == sent.wire_bytes
        assert 0 < sent.wire_bytes - 2000 * PAGE_BYTES < 1000
        assert {arrival.stream for arrival in landed} == {1, 2}


def test_a_round_without_pages_still_ends() -> None:
    with path(8, 2) as way:
        sent = way.send(0, no_runs())

        assert (sent.pages, sent.wire_bytes) == (0, 2 * HEADER_BYTES)
        assert [arrival.pages for arrival in way.landed()] == [0, 0]


def test_rezeroed_page_is_cleared_and_never_written_page_is_not_touched() -> None:
    with path(8) as way:
        way.source.array[3] = 1
        way.send(0, all_pages(8), zero_check=True)
        way.landed()
        way.target.array[5] = 9  # a mark that only a write by the receiver would wipe
        way.source.array[3] = 0
        way.send(1, all_pages(8), zero_check=True)
        way.landed()

        assert not way.target.array[3].any()
        assert (way.target.array[5] == 9).all()


def test_untouched_memory_is_sent_as_zeros_without_allocating_on_source() -> None:
    pages = 4 * 4096
    with path(pages, checked=False) as way:
        way.source.array[2 * 4096 - 1, 511] = 1

        sent = way.send(0, all_pages(pages), zero_check=True)
        way.landed()

        assert (sent.pages, sent.zero_pages) == (pages, pages - 1)
        assert os.fstat(way.source.fd).st_blocks * 512 <= 4096 * PAGE_BYTES, "one batch was read"
        assert way.target.array.any(axis=1).nonzero()[0].tolist() == [2 * 4096 - 1]


def test_a_page_with_a_single_bit_is_not_zero() -> None:
    array = np.zeros((6, 512), dtype=np.uint64)
    array[1, 1], array[3, 255], array[5, 510] = 1, 2**63, 1

    zero = find_zeros_in_place(array, all_pages(6))

    assert zero is not None
    assert zero.tolist() == [True, False, True, False, True, False]


def test_single_bits_are_found_in_long_and_short_runs_of_otherwise_empty_pages():
    array = np.zeros((1000, 512), np.uint64)
    array[[3, 10, 41, 74, 700], 0] = 1
    array[[0, 9, 42, 73, 75, 330, 331, 699, 999], 511] = 1

    assert np.array_equal(find_zeros_in_place(array, all_pages(1000)), ~array.any(axis=1))


@pytest.mark.parametrize("every", [1, 2])
@pytest.mark.parametrize("used_share", [0, 0.1])
def test_zero_pages_are_found_without_a_copy_of_their_batch(every: int, used_share: float) -> None:
    array = np.zeros((4096 * every, 512), np.uint64)
    array[:, [0, 300]] = np.random.default_rng(1).random((len(array), 2)) < used_share
    numbers = np.arange(0, len(array), every)

    tracemalloc.start()
    try:
        zero = find_zeros_in_place(array, runs_from_numbers(numbers))
        _, most_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert np.array_equal(zero, ~array[numbers].any(axis=1))
    assert most_bytes < 2 << 20


def test_pages_rejected_by_batch_filter_are_not_sent() -> None:
    with path(600) as way:
        way.source.array[:] = 5
        sent = way.sender.send_round(
            0,
            all_pages(600),
            zero_check=True,
            stop=threading.Event(),
            ready=lambda batch: minus(batch, Runs(np.array([100]), np.array([480]))),
        )

        assert (sent.pages, sent.deferred_pages) == (120, 480)
        assert [arrival.pages for arrival in way.landed()] == [120]
        assert way.target.array[:, 0].tolist() == [5] * 100 + [0] * 480 + [5] * 20


def test_batches_follow_the_measured_rate_within_the_first_16_mib():
    sizes = []

    def record(batch):
        sizes.append(batch.pages)
        return batch

    with path(4096, checked=False, round_trip_s=0.0) as way:
        way.source.array[:] = 5
        stop = threading.Event()
        way.sender.send_round(0, all_pages(4096), zero_check=False, stop=stop, ready=record)

    assert sum(sizes) == 4096
    assert len(set(sizes)) > 2, "the initial guess alone gives one size and its remainder"


def wide_pair() -> SocketPair:
    """Return a TCP pair whose send buffer holds everything that the test sends."""
    here, there = tcp_pair()
    here.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4 << 20)
    return here, there


@contextlib.contextmanager
def written_on_the_way(
    wrote: list[int], written_pages: list[int]
) -> Iterator[tuple[Path, "concurrent.futures.Future[RoundStats]"]]:
    """Send 600 pages; modify `wrote` before they are read, and report `written_pages` as dirty."""
    with path(600, pair=wide_pair, starts=False) as way:
        scribble(np.random.default_rng(1), way.source, all_pages(600))
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            sending = pool.submit(
                way.sender.send_round,
                0,
                all_pages(600),
                zero_check=True,
                stop=threading.Event(),
                written=lambda _: runs_from_numbers(np.array(written_pages, np.int64)),
            )
            give_up_at = time.monotonic() + WAIT_TIMEOUT_S
            while way.sender.moved_pages < 600 and time.monotonic() < give_up_at:
                os.sched_yield()
            way.source.array[wrote] += np.uint64(1)
            way.start()
            yield way, sending


def test_pages_written_in_flight_are_deferred_and_neighbours_resent() -> None:
    with written_on_the_way([5, 300, 301], [5, 300, 301]) as (way, sending):
        sent = sending.result()
        (landed,) = way.landed()

        assert (sent.pages, sent.deferred_pages, landed.pages) == (597, 3, 597)
        assert sent.wire_bytes == landed.wire_bytes > (600 + 2 * PIECE_PAGES - 3) * PAGE_BYTES
        alike = (way.source.array == way.target.array).all(axis=1)
        assert set(np.flatnonzero(~alike).tolist()) <= {5, 300, 301}


def test_checksum_mismatch_without_guest_write_fails_round() -> None:
    with written_on_the_way([5], [300]) as (_, sending):
        with pytest.raises(BadBatch, match="corrupted in transit"):
            sending.result()


@pytest.mark.parametrize("streams", [1, 2])
@pytest.mark.parametrize(
    "transfer_options",
    [
        MigrationOptions(compress=Compress.ZSTD),
        MigrationOptions(compress=Compress.AUTO),
        MigrationOptions(delta_bytes=1 << 20),
        MigrationOptions(compress=Compress.ZSTD, delta_bytes=64 << 20, checked=False),
    ],
)
def test_compressed_and_delta_pages_arrive_intact(
    transfer_options: MigrationOptions, streams: int
) -> None:
    rng = np.random.default_rng(9)
    encoders = create_encoders(replace(transfer_options, streams=streams), 3000)
    with path(3000, streams, checked=transfer_options.checked, encoders=encoders) as way:
        scribble(rng, way.source, scattered(rng, 3000, 0.4))
        way.source.array[1000:2000] = np.arange(512, dtype=np.uint64) // 7
        sent = [way.send(0, all_pages(3000), zero_check=True)]
        for round_no in range(1, 5):
            dirty = scattered(rng, 3000, 0.3)
            way.source.array[dirty.numbers(), 7] += np.uint64(round_no)
            way.source.array[dirty.numbers()[::5]] = 0
            sent.append(way.send(round_no, dirty, zero_check=True))

        for _ in range(5):
            assert len(way.landed()) == streams
        assert np.array_equal(way.source.array, way.target.array)
    if transfer_options.compress is Compress.ZSTD:
        assert sum(report.compressed_pages for report in sent) >= 1000
    if transfer_options.delta_bytes:
        assert sum(report.delta_pages for report in sent) > 0


def test_rate_limit_is_shared_by_all_streams() -> None:
    rate = 40_000_000
    with path(1200, 2) as way:
        scribble(np.random.default_rng(1), way.source, all_pages(1200))
        sent = way.send(0, all_pages(1200), rate_bytes_per_s=rate)

        assert sent.seconds >= sent.wire_bytes / rate - 0.011
        assert sum(arrival.pages for arrival in way.landed()) == 1200


@pytest.mark.parametrize("end", ["stop", "close"])
def test_rate_limited_round_can_be_stopped_or_closed(end: str) -> None:
    errors: queue.Queue[BaseException] = queue.Queue()
    stop = threading.Event()
    with path(4096) as way:
        scribble(np.random.default_rng(1), way.source, all_pages(4096))

        def send() -> None:
            try:
                way.sender.send_round(
                    0, all_pages(4096), zero_check=False, stop=stop, rate_bytes_per_s=1 << 20
                )
            except (RoundStopped, StreamClosed) as error:
                errors.put(error)

        thread = threading.Thread(target=send)
        thread.start()
        while not way.sender.moved_pages:
            time.sleep(0)
        if end == "stop":
            stop.set()
        else:
            way.sender.close()
        thread.join()
        error = errors.get_nowait()
        assert isinstance(error, RoundStopped if end == "stop" else StreamClosed)
        assert way.sender.moved_pages < 200
