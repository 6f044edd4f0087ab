"""No page is lost under concurrent guest writes, in any dirty-bit clearing mode."""

import os
import queue
import socket
import threading
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass

import numpy as np
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from agent.memory.io.dirty_tracker import (
    KERNEL,
    DirtyMap,
    DirtyTracker,
    KernelTracker,
    MapTracker,
    probe_kernel,
)
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.uffd_write_protect import track_writes
from agent.memory.page_runs import Runs, batches, stripes
from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.io.precopy import RoundRequest, finish_round, run_round
from agent.migration.stream.io.receiver import PageReceiver, RoundReceived, StreamEvent
from agent.migration.stream.io.sender import PageSender
from protocol.migration_options import DirtyClearing
from protocol.names import PAGE_BYTES, AttemptId
from tests.support.agent.migration_dirty_pages import PAGES, Write, markings, tracked, trackers

WAIT_TIMEOUT_S = 30.0


some_pages = st.lists(st.integers(0, PAGES - 1), max_size=12)
passes = st.lists(st.lists(some_pages, max_size=40), min_size=1, max_size=4)


@trackers
@markings
def test_copy_matches_memory_after_final_round_for_any_write_pattern(
    kind: str, clear_dirty: DirtyClearing
) -> None:
    with closing(VmMemory.create("test", PAGES * PAGE_BYTES)) as memory:
        memory.populate()
        with tracked(kind, memory) as (tracker, write):

            @settings(max_examples=40, deadline=None, suppress_health_check=[HealthCheck.too_slow])
            @given(passes, st.integers(1, 40), st.integers(1, 3))
            def check(script: list[list[list[int]]], batch_pages: int, streams: int) -> None:
                copy = np.full_like(memory.array, 7)
                dirty = DirtyPages(tracker, clear_dirty, PAGES)
                for number, writes in enumerate(script):
                    guest = iter(writes)
                    copy_pass(dirty, number, copy, memory, batch_pages, streams, guest, write)
                    for left in guest:  # between two passes
                        write(left)
                copy_pass(
                    dirty, len(script), copy, memory, batch_pages, streams, iter([]), write, True
                )
                assert np.array_equal(copy, memory.array)
                assert dirty.remaining.pages == 0

            check()


def copy_pass(
    dirty: DirtyPages,
    number: int,
    copy: np.ndarray[tuple[int, ...], np.dtype[np.uint64]],
    memory: VmMemory,
    batch_pages: int,
    streams: int,
    guest: Iterator[list[int]],
    write: Write,
    is_last: bool = False,
) -> None:
    """Copy one round without a network; the guest writes around each batch filter call."""
    runs = dirty.begin(number, is_last=is_last)
    ready = dirty.batch_filter(is_last=is_last)
    shares = [batches(share, batch_pages) for share in stripes(runs, streams, 4)]
    turns = [
        share[at] for at in range(max(map(len, shares))) for share in shares if at < len(share)
    ]
    for batch in turns:
        write(next(guest, []))
        wanted = batch if ready is None else ready(batch)
        write(next(guest, []))
        numbers = wanted.numbers()
        copy[numbers] = memory.array[numbers]
    dirty.end(is_last=is_last)


@trackers
def test_peek_marking_defers_redirtied_pages_to_next_round(kind: str) -> None:
    with closing(VmMemory.create("test", PAGES * PAGE_BYTES)) as memory:
        memory.populate()
        with tracked(kind, memory) as (tracker, write):
            dirty = DirtyPages(tracker, DirtyClearing.PEEK, PAGES)
            runs = dirty.begin(0, is_last=False)
            ready = dirty.batch_filter(is_last=False)
            assert ready is not None
            write([3, 4, 50])
            assert set(range(PAGES)) - set(numbers_of(ready(runs))) == {3, 4, 50}
            assert numbers_of(dirty.end(is_last=False)) == [3, 4, 50]
            assert numbers_of(dirty.begin(1, is_last=True)) == [3, 4, 50]
            assert dirty.batch_filter(is_last=True) is None


@trackers
def test_sent_marking_does_not_resend_page_written_before_sending(
    kind: str,
) -> None:
    with closing(VmMemory.create("test", PAGES * PAGE_BYTES)) as memory:
        memory.populate()
        with tracked(kind, memory) as (tracker, write):
            for clear_dirty, again in ((DirtyClearing.ROUND, [9, 40]), (DirtyClearing.SENT, [9])):
                dirty = DirtyPages(tracker, clear_dirty, PAGES)
                runs = dirty.begin(0, is_last=False)
                ready = dirty.batch_filter(is_last=False) or (lambda batch: batch)
                first, second = batches(runs, PAGES // 2 - 10)[:2]
                ready(first)
                write([9, 40])  # the one was just read, the other is yet to be
                ready(second)
                for rest in batches(runs, PAGES // 2 - 10)[2:]:
                    ready(rest)
                assert numbers_of(dirty.end(is_last=False)) == again


def numbers_of(runs: Runs) -> list[int]:
    pages: list[int] = runs.numbers().tolist()
    return pages


# ---- with a guest in a process of its own, over real streams


@dataclass(frozen=True, slots=True)
class Guest:
    """A child that writes as fast as it can until it is told to pause."""

    pid: int
    address: int
    command_fd: int
    says: int

    def pause(self) -> None:
        os.write(self.command_fd, b"p")
        assert os.read(self.says, 1) == b"p"

    def end(self) -> None:
        os.close(self.command_fd)
        os.waitpid(self.pid, 0)
        os.close(self.says)


def start_guest(memory: VmMemory, marked: DirtyMap) -> Guest:
    to_child, to_parent = os.pipe(), os.pipe()
    pid = os.fork()
    if pid == 0:
        try:
            os.close(to_child[1])
            live(memory, marked, to_child[0], to_parent[1])
        finally:
            os._exit(0)
    os.close(to_child[0])
    os.close(to_parent[1])
    address = int(os.read(to_parent[0], 20))
    return Guest(pid, address, to_child[1], to_parent[0])


def live(memory: VmMemory, marked: DirtyMap, command_fd: int, says: int) -> None:
    mine = VmMemory(os.dup(memory.fd), memory.memory_bytes)
    mine.populate()
    if probe_kernel() is None:
        track_writes(mine.address, mine.memory_bytes)
    rng = np.random.default_rng(3)
    os.write(says, str(mine.address).encode())
    os.set_blocking(command_fd, False)
    while True:
        pages = rng.integers(0, mine.pages // 3, 16)
        mine.array[pages] += np.uint64(1)
        marked.marks[pages] = 1
        try:
            if os.read(command_fd, 1):
                os.write(says, b"p")
                os.set_blocking(command_fd, True)
                os.read(command_fd, 1)
            return
        except BlockingIOError:
            pass


@trackers
@markings
@pytest.mark.parametrize("streams", [1, 2])
def test_memory_of_continuously_writing_guest_arrives_intact(
    kind: str, clear_dirty: DirtyClearing, streams: int
) -> None:
    pages = 3000
    arrivals: queue.Queue[StreamEvent] = queue.Queue()
    with (
        closing(VmMemory.create("here", pages * PAGE_BYTES)) as source,
        closing(VmMemory.create("there", pages * PAGE_BYTES)) as target,
    ):
        source.array[:] = np.random.default_rng(1).integers(0, 9, source.array.shape, np.uint64)
        marked = DirtyMap.create("test", pages)
        guest = start_guest(source, marked)
        tracker: DirtyTracker = MapTracker(marked)
        if kind == KERNEL:
            tracker = KernelTracker(guest.pid, guest.address, pages)
        dirty = DirtyPages(tracker, clear_dirty, pages)
        pairs = [socket.socketpair() for _ in range(streams)]
        written = np.zeros(pages, np.bool_)
        receivers = [
            PageReceiver(
                there,
                target,
                AttemptId(7),
                on_arrival=arrivals.put,
                written=written,
                stream_no=number,
            )
            for number, (_, there) in enumerate(pairs)
        ]
        with closing(PageSender([here for here, _ in pairs], source, AttemptId(7))) as sender:
            for receiver in receivers:
                receiver.start()
            stop = threading.Event()
            records = [
                finish_round(run_round(RoundRequest(number), dirty, sender, stop), dirty)
                for number in range(4)
            ]
            guest.pause()
            records.append(run_round(RoundRequest(4, is_last=True), dirty, sender, stop))
            for _ in range(5 * streams):
                assert isinstance(arrivals.get(timeout=WAIT_TIMEOUT_S), RoundReceived)
            assert np.array_equal(source.array, target.array)
        for receiver in receivers:
            receiver.close()
        tracker.close()
        guest.end()
        marked.close()
    assert records[-1].dirty_pages_at_end == 0
    assert all(record.pages + record.deferred_pages <= pages for record in records)
    assert all(record.cpu_s > 0 for record in records)
    if clear_dirty is not DirtyClearing.PEEK:
        assert not any(record.deferred_pages for record in records)
