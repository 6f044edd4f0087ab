"""Computes the map of a migrating VM's memory: which pages are not sent, sent or dirty again.

It only reads what the transfer keeps anyway, and scans dirty bits without clearing them. It runs on
the event loop in short slices. The core runs on that loop too, so no slice can overlap a blackout.
"""

import asyncio
import time
from collections.abc import Callable
from typing import Protocol

import numpy as np

from agent.memory import page_cells
from agent.memory.page_runs import PageMap, Pages, Runs, runs_from_map, union
from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.stream.io.sender import PageSender
from protocol.messages import PageStates

SLICE_PAGES = 32768
"""About this many pages are mapped before the event loop gets its turn."""


class PageCounter(Protocol):
    round: int
    is_postcopy: bool

    def count(self, edges: Pages) -> tuple[Pages, Pages]:
        """Return the pages that are not sent and those that are dirty, for consecutive cells."""


class PrecopyCounter:
    """Counts during pre-copy. Only round 0 has pages that were never sent."""

    is_postcopy = False

    def __init__(self, dirty: DirtyPages, sender: PageSender | None) -> None:
        self.round = dirty.number
        self._dirty = dirty
        has_started = sender is not None and sender.round_no == self.round
        self._queued = sender.unsent() if sender is not None and has_started else dirty.to_send

    def count(self, edges: Pages) -> tuple[Pages, Pages]:
        first, end = int(edges[0]), int(edges[-1])
        queued = page_cells.clip(self._queued, first, end)
        outdated = page_cells.count_in_cells(union(queued, self._dirty.peek(first, end)), edges)
        if self.round > 0:
            return np.zeros_like(outdated), outdated
        not_sent = page_cells.count_in_cells(queued, edges)
        return not_sent, outdated - not_sent


class PostcopyCounter:
    """Counts during post-copy, which sends only the pages that became dirty during pre-copy."""

    is_postcopy = True

    def __init__(self, number: int, missing: PageMap) -> None:
        self.round = number
        self._missing = missing

    def count(self, edges: Pages) -> tuple[Pages, Pages]:
        first, end = int(edges[0]), int(edges[-1])
        found = runs_from_map(self._missing[first:end].copy())
        dirty = page_cells.count_in_cells(Runs(found.starts + first, found.counts), edges)
        return np.zeros_like(dirty), dirty


async def compute_map(
    counter: PageCounter, pages: int, may_continue: Callable[[], bool]
) -> PageStates | None:
    """Return the map, or None if `may_continue` is false before any slice or the scan fails."""
    edges = page_cells.cell_edges(pages)
    cells, cell_pages = len(edges) - 1, int(edges[1])
    not_sent, dirty = np.zeros(cells, np.int64), np.zeros(cells, np.int64)
    step, cost_s = max(1, SLICE_PAGES // cell_pages), 0.0
    for cell in range(0, cells, step):
        if cell:
            await asyncio.sleep(0)
        if not may_continue():
            return None
        began_s, part = time.thread_time(), slice(cell, cell + step)
        try:
            not_sent[part], dirty[part] = counter.count(edges[cell : cell + step + 1])
        except OSError:
            return None  # the worker is gone, which the transfer notices and reports
        cost_s += time.thread_time() - began_s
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
    )
