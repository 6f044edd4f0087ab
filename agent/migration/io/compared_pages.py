"""Selection of each round's pages when dirty pages are found by comparison.

Each batch is copied just before it is sent, and the sender reads the copy. So the target has
exactly what the copy has, whatever the guest writes meanwhile, and a page must be sent again if and
only if it differs from the copy. The last scan, of the paused guest, finds all of those.
"""

import time
from collections.abc import Callable
from dataclasses import replace

from agent.memory.io.compare_tracker import CompareTracker
from agent.memory.page_runs import Runs, no_runs, union
from agent.migration.io.dirty_pages import DirtyPages
from agent.migration.stream.io.round import BatchFilter, WriteCheck
from protocol.messages import RoundRecord
from protocol.migration_options import DirtyClearing


class ComparedPages(DirtyPages):
    """`DirtyPages` for a sender that reads `tracker.copy`. `clear_dirty` does not apply."""

    def __init__(self, tracker: CompareTracker, first_round: Callable[[], Runs]) -> None:
        super().__init__(tracker, DirtyClearing.ROUND, tracker.copy.pages, first_round)
        self._comparer = tracker
        self._compare_s = 0.0

    def _scan_for_round(self, number: int, is_last: bool) -> Runs:
        if number == 0:
            self._comparer.allocate()
            return self._first_round()
        # A scan is expensive, and the previous round has just ended with one.
        return self._scan() if is_last else self.remaining

    def _scan(self) -> Runs:
        began_s = time.monotonic()
        changed = union(self.remaining, self._comparer.scan())
        self._compare_s = time.monotonic() - began_s
        return changed

    def batch_filter(self, *, is_last: bool) -> BatchFilter:
        return self._copy_batch

    def _copy_batch(self, batch: Runs) -> Runs:
        self._comparer.update(batch)
        return batch

    def write_check(self) -> WriteCheck:
        """The guest cannot write the copy, so no page changes in flight."""
        return lambda _: no_runs()

    def end(self, *, is_last: bool) -> Runs:
        if not is_last:
            self.remaining = self._scan()
        return self.remaining

    @property
    def clears_on_send(self) -> bool:
        return True

    def with_cost(self, record: RoundRecord) -> RoundRecord:
        compared_pages = self._comparer.in_use().pages
        return replace(record, compared_pages=compared_pages, compare_s=self._compare_s)
