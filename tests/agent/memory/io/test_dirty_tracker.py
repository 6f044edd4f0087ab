import os
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agent.memory.hot_pages import REGION_PAGES, UNPROTECTED_SCANS
from agent.memory.io.dirty_tracker import (
    KERNEL,
    MAP,
    DirtyMap,
    DirtyTracker,
    IdleTracker,
    KernelTracker,
    MapTracker,
    choose_tracker,
)
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.hot_page_tracker import HotPageTracker
from agent.memory.io.uffd_write_protect import track_writes
from protocol.names import PAGE_BYTES
from tests.support.needs import needs_kernel_tracking

PAGES = 300
Write = Callable[[list[int]], None]


@pytest.fixture
def memory() -> Iterator[VmMemory]:
    vm_memory = VmMemory.create("test", PAGES * PAGE_BYTES)
    vm_memory.populate()
    yield vm_memory
    vm_memory.close()


@pytest.fixture(params=[pytest.param(KERNEL, marks=needs_kernel_tracking), MAP])
def tracked(
    request: pytest.FixtureRequest, memory: VmMemory
) -> Iterator[tuple[DirtyTracker, Write]]:
    """Yield a tracker and a function that writes pages so that it sees them."""
    if request.param == KERNEL:
        uffd = track_writes(memory.address, memory.memory_bytes)
        kernel = KernelTracker(os.getpid(), memory.address, PAGES)

        def write(pages: list[int]) -> None:
            memory.array[pages, 5] += np.uint64(1)

        yield kernel, write
        kernel.close()
        os.close(uffd)
        return
    marked = DirtyMap.create("test", PAGES)

    def write_and_mark(pages: list[int]) -> None:
        memory.array[pages, 5] += np.uint64(1)
        marked.marks[pages] = 1

    yield MapTracker(marked), write_and_mark
    marked.close()


def test_tracker_reports_exactly_the_modified_pages(
    memory: VmMemory, tracked: tuple[DirtyTracker, Write]
) -> None:
    tracker, write = tracked
    looks = st.lists(st.lists(st.integers(0, PAGES - 1), max_size=60), max_size=6)

    @settings(max_examples=60, deadline=None)
    @given(looks)
    def check(writes: list[list[int]]) -> None:
        tracker.begin()
        for pages in writes:
            copy = memory.array.copy()
            write(pages)
            changed = np.flatnonzero((memory.array != copy).any(axis=1))
            assert tracker.collect().numbers().tolist() == changed.tolist()

    check()


def test_begin_clears_earlier_dirty_pages(
    tracked: tuple[DirtyTracker, Write],
) -> None:
    tracker, write = tracked
    write([1, 2, 3])
    tracker.begin()
    assert len(tracker.collect()) == 0


def test_adjacent_dirty_pages_are_merged_into_runs(tracked: tuple[DirtyTracker, Write]) -> None:
    tracker, write = tracked
    tracker.begin()
    write([0, 1, 2, 7, 298, 299])
    dirty = tracker.collect()
    assert (dirty.starts.tolist(), dirty.counts.tolist()) == ([0, 7, 298], [3, 1, 2])


@needs_kernel_tracking
def test_runs_exceeding_one_scan_buffer_are_all_found() -> None:
    pages = 20_000
    memory = VmMemory.create("test", pages * PAGE_BYTES)
    uffd = track_writes(memory.address, memory.memory_bytes)
    tracker = KernelTracker(os.getpid(), memory.address, pages)
    tracker.begin()
    memory.array[::2, 0] = 1
    assert tracker.collect().numbers().tolist() == list(range(0, pages, 2))
    tracker.close()
    os.close(uffd)
    memory.close()


@needs_kernel_tracking
def test_writes_to_unprotected_hot_regions_are_still_reported() -> None:
    pages = 3 * REGION_PAGES
    made = VmMemory.create("test", pages * PAGE_BYTES)
    made.populate()
    memory = VmMemory(made.fd, made.memory_bytes)
    memory.map_populated(lambda _: True)
    uffd = track_writes(memory.address, memory.memory_bytes)
    kernel = KernelTracker(os.getpid(), memory.address, pages)
    tracker = HotPageTracker(kernel, pages, clock=lambda: 0.0)
    tracker.begin()
    for look in range(3 * UNPROTECTED_SCANS):
        memory.array[:REGION_PAGES, 0] = look
        memory.array[REGION_PAGES + look, 0] = look
        assert tracker.collect().numbers().tolist() == [*range(REGION_PAGES), REGION_PAGES + look]
    memory.array[7, 0] = 1
    assert 7 in kernel.scan().numbers(), "the last look of a migration"
    clean = [len(tracker.collect()) == 0 for _ in range(UNPROTECTED_SCANS + 2)]
    assert clean[-1]
    tracker.close()
    os.close(uffd)
    memory.close()


@needs_kernel_tracking
def test_a_mapping_that_is_not_tracked_is_an_error_and_not_clean(memory: VmMemory) -> None:
    tracker = KernelTracker(os.getpid(), memory.address, PAGES)
    with pytest.raises(PermissionError):
        tracker.collect()
    tracker.close()


class MarkedMeanwhile(np.ndarray[Any, np.dtype[np.uint8]]):
    """A dirty map in which page 5 is marked right after the tracker copies it."""

    def astype(self, *arguments: Any, **options: Any) -> Any:
        copy = super().astype(*arguments, **options)
        self[5] = 1
        return copy


def test_page_marked_during_scan_is_found_by_next_scan() -> None:
    marked = DirtyMap.create("test", 8)
    tracker = MapTracker(marked)
    plain = marked.marks
    plain[2] = 1

    marked.marks = plain.view(MarkedMeanwhile)
    assert tracker.collect().numbers().tolist() == [2]
    marked.marks = plain
    assert tracker.collect().numbers().tolist() == [5]

    del plain
    marked.close()


def test_idle_tracker_reports_no_dirty_pages() -> None:
    tracker = IdleTracker()
    tracker.begin()
    assert len(tracker.collect()) == 0


def test_choose_tracker_probes_kernel_and_falls_back_with_reason() -> None:
    assert choose_tracker("auto", lambda: None)[0] == KERNEL
    name, reason = choose_tracker("auto", lambda: "Operation not permitted")
    assert name == MAP
    assert reason.endswith("kernel tracking is unavailable: Operation not permitted.")
    assert choose_tracker("map", lambda: None) == (
        MAP,
        "Guests mark the pages they write, as configured.",
    )


def test_kernel_tracker_that_is_asked_for_by_name_is_not_replaced() -> None:
    with pytest.raises(ValueError, match="Operation not permitted"):
        choose_tracker("kernel", lambda: "Operation not permitted")


def test_choose_tracker_on_this_host_returns_name_and_reason() -> None:
    name, reason = choose_tracker()
    assert name in (KERNEL, MAP)
    assert reason.endswith(".")
