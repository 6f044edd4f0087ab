"""Selection of each round's pages, and the timing of dirty-bit clearing."""

from collections.abc import Callable

import numpy as np

from agent.memory.io.dirty_tracker import DirtyTracker
from agent.memory.page_cells import clip
from agent.memory.page_runs import PageMap, Runs, all_pages, marked_among, minus, no_runs, union
from agent.migration.stream.io.round import BatchFilter, WriteCheck
from protocol.messages import RoundRecord
from protocol.migration_options import DirtyClearing


class DirtyPages:
    """The pages of a VM that remain to be sent, tracked from round to round.

    A page is always read after its dirty bit was scanned, so a later scan finds any later write.
    For each round, one at a time: call `begin`, send what it returns through `batch_filter`, and
    call `end`. The last round, with the guest paused, leaves nothing dirty.

    After a reconnect, `begin` and `end` may be called again with the same round number.
    """

    def __init__(
        self,
        tracker: DirtyTracker,
        clear_dirty: DirtyClearing,
        pages: int,
        first_round: Callable[[], Runs] | None = None,
    ) -> None:
        """`first_round` returns the pages in use once tracking has begun. Default: all pages."""
        self.in_use = no_runs()
        """The pages of all rounds so far, apart from the last."""
        self._first_round = first_round or (lambda: all_pages(pages))
        self.remaining = no_runs()
        """Pages whose current contents the last round did not send."""
        self.number = -1
        """The number of the most recently started round."""
        self.to_send = no_runs()
        """The pages of that round to send: all of them, or the remainder after a reconnect."""
        self._tracker = tracker
        self._clear_dirty = clear_dirty
        self._pages = pages
        self._cleared: PageMap | None = None
        """Pages whose dirty bit was cleared along with a neighbouring batch.

        Shared by all streams.
        """
        self._ever_cleared: list[Runs] = []
        """The only pages that may be set in `_cleared`."""

    def begin(self, number: int, *, is_last: bool) -> Runs:
        """Return the pages of round `number`: those in use for round 0, the remainder for a
        resumed round.

        A resumed round needs no new scan, since its pages are still read after their bits were
        scanned.
        """
        if number == self.number:
            return self.to_send
        self.to_send, self.remaining, self.number = (
            self._scan_for_round(number, is_last),
            no_runs(),
            number,
        )
        if not is_last:
            self.in_use = union(self.in_use, self.to_send)
        return self.to_send

    def resume(self, number: int, lost: Runs) -> None:
        """Go back to round `number`, of which `lost` did not arrive.

        If the next round has begun, the two become one: the dirty bits of its pages are cleared
        already, so nothing else would send them.
        """
        self.to_send = union(lost, self.to_send) if self.number > number else lost
        self.number = number

    def take_part(self) -> Runs:
        """Return the pages to send before the last round's own scan, and clear their dirty bits.

        A page may then be sent twice in that round, and a target refuses a round with more pages
        than the VM has. So a large set stays whole for the last scan.
        """
        dirty = union(self.remaining, self._tracker.take(all_pages(self._pages)))
        if dirty.pages > self._pages // 2:
            self.remaining = dirty
            return no_runs()
        self.remaining = no_runs()
        return dirty

    def defer_all(self) -> Runs:
        """Leave the pages of this round to the next, and return what is left to send: nothing."""
        assert self._clear_dirty is not DirtyClearing.SENT, "`end` would forget the deferred pages"
        self.remaining, self.to_send = union(self.remaining, self.to_send), no_runs()
        return self.to_send

    def _scan_for_round(self, number: int, is_last: bool) -> Runs:
        clears_on_send = self._clear_dirty is DirtyClearing.SENT and not is_last
        if clears_on_send:
            self._cleared, self._ever_cleared = np.zeros(self._pages, np.bool_), []
        if number == 0:
            if not clears_on_send:
                self._tracker.begin()
            return self._first_round()
        # A paused guest needs no write protection, and skipping it saves most of the last scan's
        # time.
        dirty = self._tracker.scan() if clears_on_send or is_last else self._tracker.collect()
        return union(self.remaining, dirty)

    def batch_filter(self, *, is_last: bool) -> BatchFilter | None:
        """Return the filter that the sender applies before each batch, or None if it needs none."""
        if is_last or self._clear_dirty is DirtyClearing.ROUND:
            return None
        return (
            self._clear_batch if self._clear_dirty is DirtyClearing.SENT else self._skip_redirtied
        )

    def write_check(self) -> WriteCheck | None:
        """Return a function that finds pages written while in flight, or None if that is
        impossible.

        It is possible if a dirty bit is set before the write becomes visible and stays set until
        the round ends. `peek` has skipped the pages that were dirty earlier, so any bit set now is
        new.
        """
        if self._clear_dirty is not DirtyClearing.PEEK or not self._tracker.marks_before_write:
            return None
        return self._tracker.peek

    def end(self, *, is_last: bool) -> Runs:
        """Finish the round and return the pages known so far to need the next one."""
        if is_last:
            return self.remaining
        if self._clear_dirty is DirtyClearing.SENT:
            self.remaining = union(self._cleared_pages(), self._tracker.scan())
        else:
            self.remaining = union(self.remaining, self._tracker.collect())
        return self.remaining

    def with_cost(self, record: RoundRecord) -> RoundRecord:
        """Add what the round's tracking cost, if that is worth recording."""
        return record

    @property
    def clears_on_send(self) -> bool:
        """Whether a page counts as dirty until it is sent, even if it was not written again."""
        return self._clear_dirty is DirtyClearing.SENT

    def peek(self, first: int, end: int) -> Runs:
        """Return the pages from `first` to `end` that a later round must send, for display.

        Any thread may call it, and it changes nothing. While a round begins or ends, it can miss
        pages.
        """
        written = self._tracker.peek(Runs(np.array([first]), np.array([end - first])))
        return union(written, clip(self.remaining, first, end), self._cleared_pages(first, end))

    def _cleared_pages(self, first: int = 0, end: int | None = None) -> Runs:
        if self._cleared is None:
            return no_runs()
        candidates = union(no_runs(), *self._ever_cleared)
        return marked_among(self._cleared, clip(candidates, first, end or self._pages))

    def _skip_redirtied(self, batch: Runs) -> Runs:
        """Drop pages that were dirtied again. They stay dirty and go in the next round."""
        return minus(batch, self._tracker.peek(batch))

    def _clear_batch(self, batch: Runs) -> Runs:
        """Clear the dirty bits of a batch that is about to be read, and record neighbours cleared
        too.

        All cleared pages are recorded first and the batch's own are removed afterwards. However the
        streams interleave, a page stays recorded unless it is read after its bit was cleared.
        """
        assert self._cleared is not None, "no round is in progress"
        cleared = self._tracker.take(batch)
        if len(cleared):
            self._ever_cleared.append(cleared)
            self._cleared[cleared.numbers()] = True
        self._cleared[batch.numbers()] = False
        return batch
