"""The memory map shows the real page states and changes none of them."""

from contextlib import closing

import numpy as np

from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import Runs, all_pages, no_runs, runs_from_map
from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.io.memory_map import SLICE_PAGES, PostcopyCounter, PrecopyCounter, compute_map
from protocol.names import PAGE_BYTES
from tests.support.agent.migration_dirty_pages import PAGES, markings, tracked, trackers


def cells(shares):
    return [cell for cell, share in enumerate(shares) if share]


@trackers
@markings
async def test_the_map_follows_the_rounds_and_keeps_the_dirty_bits(kind, clear_dirty):
    with closing(VmMemory.create("test", PAGES * PAGE_BYTES)) as memory:
        memory.populate()
        with tracked(kind, memory) as (tracker, write):
            dirty = DirtyPages(tracker, clear_dirty, PAGES)
            dirty.begin(0, is_last=False)
            select = dirty.batch_filter(is_last=False) or (lambda batch: batch)
            select(Runs(np.array([0]), np.array([40])))
            dirty.to_send = Runs(np.array([40]), np.array([PAGES - 40]))
            write([3, 4])

            first = await compute_map(PrecopyCounter(dirty, None), PAGES, lambda: True)
            select(dirty.to_send)
            dirty.to_send = no_runs()

            assert cells(first.not_sent) == list(range(40, PAGES))
            assert (cells(first.dirty), first.dirty_pages) == ([3, 4], 2)
            assert dirty.end(is_last=False).numbers().tolist() == [3, 4]

            dirty.begin(1, is_last=False)
            write([70])
            second = await compute_map(PrecopyCounter(dirty, None), PAGES, lambda: True)

            assert (second.round, second.not_sent_pages, cells(second.dirty)) == (1, 0, [3, 4, 70])


async def test_a_large_map_is_computed_in_slices_and_stops_when_a_blackout_begins():
    missing = np.zeros(3 * SLICE_PAGES + 5, np.bool_)
    missing[[0, SLICE_PAGES + 1, -1]] = True
    counter, allowed = (
        PostcopyCounter(1, runs_from_map(missing), all_pages(len(missing))),
        iter([True, False]),
    )

    whole = await compute_map(counter, len(missing), lambda: True)

    assert cells(whole.dirty) == [page // whole.cell_pages for page in np.flatnonzero(missing)]
    assert await compute_map(counter, len(missing), lambda: next(allowed)) is None


async def test_unused_memory_is_marked_and_takes_no_slices():
    pages, allowed = 16 << 20, iter([True])
    counter = PostcopyCounter(1, all_pages(10), all_pages(SLICE_PAGES // 2))

    states = await compute_map(counter, pages, lambda: next(allowed))

    assert (states.unused[:2], states.unused_pages) == (bytes([0, 100]), pages - SLICE_PAGES // 2)
    assert cells(states.dirty) == [0]
