"""Computes the map of a migrating VM's memory: which pages are not sent, sent or dirty again.

It only reads what the transfer keeps anyway, and scans dirty bits without clearing them. It runs on
the event loop in short slices. The core runs on that loop too, so no slice can overlap a blackout.
"""

import asyncio
import itertools
import time
from collections.abc import Callable
from typing import Protocol

import numpy as np

from agent.memory import page_cells
from agent.memory.page_runs import Pages, Runs, union
from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.stream.io.sender import PageSender
from protocol.messages import PageStates

SLICE_PAGES = 32768
"""About this many pages in use are mapped before the event loop gets its turn."""


class PageCounter(Protocol):
    round: int
    is_postcopy: bool
    in_use: Runs

    def count(self, edges: Pages) -> tuple[Pages, Pages]:
        """Return the pages that are not sent and those that are dirty, for consecutive cells."""

    def round_progress(self) -> tuple[float, int, int]:
        """Return the round's seconds and sent pages, and the written pages among those counted."""


class PrecopyCounter:
    """Counts during pre-copy. Only round 0 has pages that were never sent."""

    is_postcopy = False

    def __init__(self, dirty: DirtyPages, sender: PageSender | None) -> None:
        self.round, self.in_use = dirty.number, dirty.in_use
        self._dirty = dirty
        self._sender = sender if sender is not None and sender.round_no == self.round else None
        self._queued = dirty.to_send if self._sender is None else self._sender.unsent()
        self._written_pages = 0

    def count(self, edges: Pages) -> tuple[Pages, Pages]:
        first, end = int(edges[0]), int(edges[-1])
        queued, written = page_cells.clip(self._queued, first, end), self._dirty.peek(first, end)
        outdated = page_cells.count_in_cells(union(queued, written), edges)
        self._written_pages += (
            int(outdated.sum()) - queued.pages if self._dirty.clears_on_send else written.pages
        )
        if self.round > 0:
            return np.zeros_like(outdated), outdated
        not_sent = page_cells.count_in_cells(queued, edges)
        return not_sent, outdated - not_sent

    def round_progress(self) -> tuple[float, int, int]:
        sender = self._sender
        began_s = None if sender is None else sender.round_began_s
        if sender is None or began_s is None or sender.round_no != self.round:
            return 0.0, 0, 0
        return time.monotonic() - began_s, sender.moved_pages, self._written_pages


class PostcopyCounter:
    """Counts during post-copy. The missing pages are dirty, unless pre-copy has sent nothing."""

    is_postcopy = True

    def __init__(self, number: int, missing: Runs, in_use: Runs, is_pure: bool = False) -> None:
        self.round, self.in_use = number, in_use
        self._missing = missing
        self._is_pure = is_pure

    def count(self, edges: Pages) -> tuple[Pages, Pages]:
        missing = page_cells.count_in_cells(self._missing, edges)
        none = np.zeros_like(missing)
        return (missing, none) if self._is_pure else (none, missing)

    def round_progress(self) -> tuple[float, int, int]:
        return 0.0, 0, 0


async def compute_map(
    counter: PageCounter, pages: int, may_continue: Callable[[], bool]
) -> PageStates | None:
    """Return the map, or None if `may_continue` is false before any slice or the scan fails."""
    edges = page_cells.cell_edges(pages)
    cells, cell_pages = len(edges) - 1, int(edges[1])
    not_sent, dirty = np.zeros(cells, np.int64), np.zeros(cells, np.int64)
    in_use, cost_s = page_cells.count_in_cells(counter.in_use, edges), 0.0
    slices = (np.cumsum(in_use) - in_use) // SLICE_PAGES
    for cell, end in itertools.pairwise([0, *(np.flatnonzero(np.diff(slices)) + 1), cells]):
        if cell:
            await asyncio.sleep(0)
        if not may_continue():
            return None
        began_s, part = time.thread_time(), slice(cell, end)
        try:
            not_sent[part], dirty[part] = counter.count(edges[cell : end + 1])
        except OSError:
            return None  # the worker is gone, which the transfer notices and reports
        cost_s += time.thread_time() - began_s
    unused = np.diff(edges) - np.maximum(in_use, not_sent + dirty)
    return PageStates(
        counter.round,
        counter.is_postcopy,
        pages,
        cell_pages,
        page_cells.percentages(not_sent, edges),
        page_cells.percentages(dirty, edges),
        int(not_sent.sum()),
        int(dirty.sum()),
        cost_s,
        *counter.round_progress(),
        page_cells.percentages(unused, edges) if unused.any() else b"",
        int(unused.sum()),
    )
