"""A tracker for who looks again and again: it spares a guest what being watched costs, where it
writes all the time.
"""

import time
from collections.abc import Callable

from agent.memory.hot_pages import HotPages
from agent.memory.io.dirty_tracker import KERNEL, DirtyTracker
from agent.memory.page_runs import Runs, union


def sparing(tracker: DirtyTracker, pages: int) -> DirtyTracker:
    """For a migration. Where a guest marks what it writes there is nothing to spare it."""
    return SparingTracker(tracker, pages) if tracker.name == KERNEL else tracker


class SparingTracker:
    """`tracker`, but a page may still be found for some looks after it was written last.

    Pages that are not watched are those that `tracker` finds until it is told to watch them again.
    """

    def __init__(
        self, tracker: DirtyTracker, pages: int, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self.name, self.marks_first = tracker.name, tracker.marks_first
        self._tracker = tracker
        self._pages = pages
        self._clock = clock
        self._hot = HotPages(pages)

    def begin(self) -> None:
        self._hot = HotPages(self._pages)
        self._tracker.begin()

    def collect(self) -> Runs:
        now_s = self._clock()
        warm = self._hot.warm(now_s)
        spared, watched = self._hot.spared(self._tracker.peek(warm))
        if len(spared):
            written = union(spared, self._tracker.take(watched))
        else:
            written = self._tracker.collect()
        self._hot.looked(written, now_s)
        return written

    def look(self) -> Runs:
        return self._tracker.look()

    def peek(self, among: Runs) -> Runs:
        return self._tracker.peek(among)

    def take(self, among: Runs) -> Runs:
        return self._tracker.take(among)

    def close(self) -> None:
        self._tracker.close()
