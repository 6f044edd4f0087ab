"""A dirty tracker for repeated scans that avoids write faults on hot pages."""

import time
from collections.abc import Callable

from agent.memory.hot_pages import HotPages
from agent.memory.io.dirty_tracker import KERNEL, DirtyTracker
from agent.memory.page_runs import Runs, union


def with_hot_page_tracking(tracker: DirtyTracker, pages: int) -> DirtyTracker:
    """Wrap a kernel tracker for a migration.

    Other trackers cause no faults and are returned as is.
    """
    return HotPageTracker(tracker, pages) if tracker.name == KERNEL else tracker


class HotPageTracker:
    """Wraps `tracker` and leaves hot regions unprotected.

    `tracker` reports those as dirty until they are protected again, so a page may be reported for a
    few scans after its last write.
    """

    def __init__(
        self, tracker: DirtyTracker, pages: int, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self.name, self.marks_before_write = tracker.name, tracker.marks_before_write
        self._tracker = tracker
        self._pages = pages
        self._clock = clock
        self._hot = HotPages(pages)

    def begin(self) -> None:
        self._hot = HotPages(self._pages)
        self._tracker.begin()

    def collect(self) -> Runs:
        now_s = self._clock()
        candidates = self._hot.candidates(now_s)
        unprotected, protected = self._hot.partition(self._tracker.peek(candidates))
        if len(unprotected):
            written = union(unprotected, self._tracker.take(protected))
        else:
            written = self._tracker.collect()
        self._hot.record_scan(written, now_s)
        return written

    def scan(self) -> Runs:
        return self._tracker.scan()

    def peek(self, among: Runs) -> Runs:
        return self._tracker.peek(among)

    def take(self, among: Runs) -> Runs:
        return self._tracker.take(among)

    def close(self) -> None:
        self._tracker.close()
