"""Selection of each round's pages, and the timing of dirty-bit clearing."""

import numpy as np

from agent.memory.io.dirty_tracker import DirtyTracker
from agent.memory.page_runs import PageMap, Runs, all_pages, minus, no_runs, runs_from_map, union
from agent.migration.stream.io.round import Ready, Written
from protocol.migration_options import Marking


class DirtyPages:
    """The pages of a VM that remain to be sent, tracked from round to round.

    A page is always read after its dirty bit was scanned, so a later scan finds any later write.
    For each round, one at a time: call `begin`, send what it returns through `batch_filter`, and
    call `end`. The last round, with the guest paused, leaves nothing dirty.

    After a reconnect, `begin` and `end` may be called again with the same round number.
    """

    def __init__(self, tracker: DirtyTracker, marking: Marking, pages: int) -> None:
        self.left = no_runs()
        """Pages whose current contents the last round did not send."""
        self.number = -1
        """The number of the most recently started round."""
        self.rest = no_runs()
        """The pages of that round to send: all of them, or the remainder after a reconnect."""
        self._tracker = tracker
        self._marking = marking
        self._pages = pages
        self._found: PageMap | None = None
        """Pages whose dirty bit was cleared along with a neighbouring batch.

        Shared by all streams.
        """

    def begin(self, number: int, *, is_last: bool) -> Runs:
        """Return the pages of round `number`: all pages for round 0, the remainder for a resumed
        round.

        A resumed round needs no new scan, since its pages are still read after their bits were
        scanned.
        """
        if number == self.number:
            return self.rest
        self.rest, self.left, self.number = self._found_for(number, is_last), no_runs(), number
        return self.rest

    def _found_for(self, number: int, is_last: bool) -> Runs:
        at_sending = self._marking is Marking.SENT and not is_last
        if at_sending:
            self._found = np.zeros(self._pages, np.bool_)
        if number == 0:
            if not at_sending:
                self._tracker.begin()
            return all_pages(self._pages)
        # A paused guest needs no write protection, and skipping it saves most of the last scan's
        # time.
        found = self._tracker.look() if at_sending or is_last else self._tracker.collect()
        return union(self.left, found)

    def ready(self, *, is_last: bool) -> Ready | None:
        """Return the filter that the sender applies before each batch, or None if it needs none."""
        if is_last or self._marking is Marking.ROUND:
            return None
        return self._take if self._marking is Marking.SENT else self._unwritten

    def written(self) -> Written | None:
        """Return a function that finds pages written while in flight, or None if that is
        impossible.

        It is possible if a dirty bit is set before the write becomes visible and stays set until
        the round ends. `peek` has skipped the pages that were dirty earlier, so any bit set now is
        new.
        """
        if self._marking is not Marking.PEEK or not self._tracker.marks_first:
            return None
        return self._tracker.peek

    def end(self, *, is_last: bool) -> Runs:
        """Finish the round and return the pages known so far to need the next one."""
        if is_last:
            return self.left
        if self._marking is Marking.SENT:
            assert self._found is not None, "end() called before begin()"
            self.left = union(runs_from_map(self._found), self._tracker.look())
        else:
            self.left = union(self.left, self._tracker.collect())
        return self.left

    def _unwritten(self, batch: Runs) -> Runs:
        """Drop pages that were dirtied again. They stay dirty and go in the next round."""
        return minus(batch, self._tracker.peek(batch))

    def _take(self, batch: Runs) -> Runs:
        """Clear the dirty bits of a batch that is about to be read, and record neighbours cleared
        too.

        All cleared pages are recorded first and the batch's own are removed afterwards. However the
        streams interleave, a page stays recorded unless it is read after its bit was cleared.
        """
        assert self._found is not None, "no round is in progress"
        taken = self._tracker.take(batch)
        if len(taken):
            self._found[taken.numbers()] = True
        self._found[batch.numbers()] = False
        return batch
