"""Dirty tracking by comparison with a copy, for a guest whose writes nothing reports.

It needs no kernel feature, privilege or particular processor. The price is a second copy of the
pages in use, and a scan that reads both. Holes are never read.
"""

import contextlib
import os
import queue

import numpy as np

from agent.memory.contents import pages_at, split_for_reading
from agent.memory.io.guest_memory import VmMemory
from agent.memory.io.pages_in_use import PagesInUse
from agent.memory.page_runs import NO_PAGES, Pages, Runs, all_pages, runs_from_numbers
from protocol.errors import NoMemory
from protocol.io.thread_pool import ThreadPool

COMPARE = "compare"
_THREADS_MAX = 4
"""Memory bandwidth limits a scan, so more threads gain little."""

_PAGES_PER_THREAD = 2048


class CompareTracker:
    """A page is dirty while it differs from `copy`, which starts as zeros.

    Unlike a dirty bit, that ends when the guest changes the page back. So whoever needs the
    contents of a page must read `copy`, not the guest's memory, which may have changed and may
    change back before the next scan.
    """

    name = COMPARE
    marks_before_write = False

    def __init__(self, memory: VmMemory) -> None:
        self.copy = VmMemory.create("copy", memory.memory_bytes)
        self._array = memory.array
        self._in_use = PagesInUse(memory.fd, memory.pages)
        self._threads = min(_THREADS_MAX, len(os.sched_getaffinity(0)))
        self._pool = ThreadPool(self._threads, "compare")

    def in_use(self) -> Runs:
        """Return the pages that a scan compares."""
        return self._in_use.among(all_pages(self.copy.pages))

    def allocate(self) -> None:
        """Allocate the copy at once, which is faster than page by page. Raises `NoMemory`."""
        try:
            self.copy.populate(runs=self.in_use())
        except NoMemory as error:
            raise NoMemory(f"Dirty tracking needs a copy of the memory in use. {error}") from None

    def try_to_allocate(self) -> None:
        """Allocate ahead of time. A later `allocate` reports any failure."""
        with contextlib.suppress(NoMemory, OSError):
            self.allocate()

    def update(self, runs: Runs) -> None:
        """Bring these pages of the copy up to date. A page that is being written may be torn."""
        for numbers in split_for_reading(self._in_use.among(runs)):
            first, end = numbers[0], numbers[-1] + 1
            rows = slice(first, end) if end - first == len(numbers) else numbers
            self.copy.array[rows] = self._array[rows]

    def begin(self) -> None:
        self.allocate()
        self.update(self.in_use())

    def collect(self) -> Runs:
        return self.take(all_pages(self.copy.pages))

    def scan(self) -> Runs:
        return self.peek(all_pages(self.copy.pages))

    def peek(self, among: Runs) -> Runs:
        among = self._in_use.among(among)
        pieces: queue.SimpleQueue[Pages] = queue.SimpleQueue()
        for numbers in split_for_reading(among):
            pieces.put(numbers)
        helpers = min(self._threads - 1, among.pages // _PAGES_PER_THREAD)
        jobs = [self._pool.submit(self._compare, pieces) for _ in range(helpers)]
        changed = self._compare(pieces)
        for job in jobs:
            if not job.cancel():  # one that has not started has nothing left to do
                changed += job.result()
        return runs_from_numbers(np.sort(np.concatenate(changed)))

    def _compare(self, pieces: queue.SimpleQueue[Pages]) -> list[Pages]:
        """Take pieces until none is left, and return their dirty pages. NumPy releases the GIL."""
        changed = [NO_PAGES]
        while True:
            try:
                numbers = pieces.get_nowait()
            except queue.Empty:
                return changed
            differs = pages_at(self._array, numbers) != pages_at(self.copy.array, numbers)
            changed.append(numbers[differs.any(axis=1)])

    def take(self, among: Runs) -> Runs:
        changed = self.peek(among)
        self.update(changed)
        return changed

    def close(self) -> None:
        self._pool.shutdown()
        self._in_use.close()
        self.copy.close()
