"""Which pages a pass sends, and when each of them stops counting as dirty."""

import numpy as np

from agent.memory.io.dirty_tracker import DirtyTracker
from agent.memory.page_runs import PageMap, Runs, all_pages, minus, no_runs, runs_from_map, union
from agent.migration.stream.io.round import Ready, Written
from protocol.migration_options import Marking


class DirtyPages:
    """What of a VM is still to be sent, from one pass to the next; one pass at a time.

    A page is always read after its mark was looked at, so what is written after that look is found
    by a later one. `begin` a pass, send what it returns, ask `ready` before each batch, `end` it.
    The last pass, with the guest paused, leaves nothing behind.

    A pass whose connection breaks is begun again under its number, and ended again if it was.
    """

    def __init__(self, tracker: DirtyTracker, marking: Marking, pages: int) -> None:
        self.left = no_runs()
        """Pages that the last pass has not sent as they are now."""
        self.number = -1
        """The pass that was begun last."""
        self.rest = no_runs()
        """What of that pass is to be sent: all of it, until its connection breaks."""
        self._tracker = tracker
        self._marking = marking
        self._pages = pages
        self._found: PageMap | None = None
        """Pages whose mark was taken away beside those that were read; shared by all streams."""

    def begin(self, number: int, *, is_last: bool) -> Runs:
        """The pages of pass `number`: all in the first, the rest of one that was begun already. Of
        that no mark is looked at: each of its pages is read after its mark was.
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
        # Who stands still is not watched any more, which spares the last look most of its time.
        found = self._tracker.look() if at_sending or is_last else self._tracker.collect()
        return union(self.left, found)

    def ready(self, *, is_last: bool) -> Ready | None:
        """What a sender asks before each batch of the pass; None where it need not ask."""
        if is_last or self._marking is Marking.ROUND:
            return None
        return self._take if self._marking is Marking.SENT else self._unwritten

    def written(self) -> Written | None:
        """What a sender asks about pages that changed on their way; None where it cannot be told.

        It can where a mark is there before what was written can be read, and stays there until the
        pass ends: `peek` left those out that were marked before, so what has a mark now is new.
        """
        if self._marking is not Marking.PEEK or not self._tracker.marks_first:
            return None
        return self._tracker.peek

    def end(self, *, is_last: bool) -> Runs:
        """The pages of the next pass, as far as they are known."""
        if is_last:
            return self.left
        if self._marking is Marking.SENT:
            assert self._found is not None, "a pass ends after it began"
            self.left = union(runs_from_map(self._found), self._tracker.look())
        else:
            self.left = union(self.left, self._tracker.collect())
        return self.left

    def _unwritten(self, batch: Runs) -> Runs:
        """Pages that are written again keep their mark, and are left for the next pass."""
        return minus(batch, self._tracker.peek(batch))

    def _take(self, batch: Runs) -> Runs:
        """These are read next, so their marks go; a mark beside them that went, too, is noted.

        Noted before and forgotten for the batch afterwards: whichever stream was faster, a page
        stays noted unless it is read after its mark went.
        """
        assert self._found is not None, "a pass is under way"
        taken = self._tracker.take(batch)
        if len(taken):
            self._found[taken.numbers()] = True
        self._found[batch.numbers()] = False
        return batch
