"""A dirty tracker for repeated scans that avoids write faults on hot pages."""

import time
from collections.abc import Callable

from agent.memory.hot_pages import HotPages
from agent.memory.io.dirty_tracker import KERNEL, DirtyTracker
from agent.memory.page_runs import Runs, union


def sparing(tracker: DirtyTracker, pages: int) -> DirtyTracker:
    """Wrap a kernel tracker for a migration.

    Other trackers cause no faults and are returned as is.
    """
    return SparingTracker(tracker, pages) if tracker.name == KERNEL else tracker


class SparingTracker:
    """Wraps `tracker` and leaves hot regions unprotected.

    `tracker` reports those as dirty until they are protected again, so a page may be reported for a
    few scans after its last write.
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
