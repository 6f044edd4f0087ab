"""Finds the end of the ledger's on-disk log after a crash, in a single scan.

The log is circular: entry n (from 1) is at position (n - 1) modulo the capacity. At most `WINDOW`
entries are in flight, and they are acknowledged in order. A crash therefore leaves one run of
entries chained by checksum, containing every acknowledged entry that has not been overwritten. At
most `WINDOW` positions after its end hold out-of-order, torn or old entries.
"""

import numpy as np

from agent.guests.checksummed_blocks import Block
from agent.guests.disk_guest import DiskBroken
from agent.guests.disk_queue import SLOTS
from agent.guests.pages import Pages
from protocol.units import plural

WINDOW = SLOTS

# Word offsets of the scan state: the run at position 0, the current run and the longest run.
_PLACE, _VALID, _LAST_VALID = range(3)
_HEAD_FROM, _HEAD_LINK, _HEAD_TO, _HEAD_SUM, _HEAD_COUNT = range(3, 8)
_RUN_PLACE, _RUN_FROM, _RUN_LINK, _RUN_TO, _RUN_SUM, _RUN_COUNT = range(8, 14)
_BEST_TO, _BEST_SUM, _BEST_COUNT = range(14, 17)
WALK_WORDS = 17


class Walk:
    """A resumable log scan that keeps all its state in `words`."""

    def __init__(self, words: Pages, places: int) -> None:
        self._words = words
        self._places = places

    @property
    def place(self) -> int:
        """The next position to examine."""
        return self._get(_PLACE)

    def take(self, entry: Block | None) -> None:
        """Process the entry at the next position. None or a misplaced entry counts as a gap."""
        place = self.place
        if entry is not None and (entry.sequence - 1) % self._places != place:
            entry = None
        follows = (
            entry is not None
            and self._get(_RUN_COUNT) > 0
            and entry.sequence == self._get(_RUN_TO) + 1
            and entry.link == self._get(_RUN_SUM)
        )
        if not follows:
            self._end_run()
        if entry is not None:
            if not follows:
                self._put(_RUN_PLACE, place, entry.sequence, entry.link)
            self._put(_RUN_TO, entry.sequence, entry.sum, self._get(_RUN_COUNT) + 1)
            self._put(_VALID, self._get(_VALID) + 1, place)
        self._put(_PLACE, place + 1)

    @property
    def is_over(self) -> bool:
        """Whether all positions were scanned, or a long gap shows that the log never wrapped."""
        place = self.place
        empty = place - (self._get(_LAST_VALID) + 1 if self._get(_VALID) else 0)
        return place >= self._places or empty > max(1024, 2 * WINDOW)

    def end(self) -> tuple[int, int]:
        """Return the last entry's sequence number and checksum, or (0, 0) if the log is empty.

        Raises DiskCorrupt if acknowledged entries are lost.
        """
        if self._get(_RUN_COUNT) and self._get(_HEAD_COUNT) and self._closes_the_circle():
            count = self._get(_RUN_COUNT) + self._get(_HEAD_COUNT)
            self._offer(self._get(_HEAD_TO), self._get(_HEAD_SUM), count)
        else:
            self._end_run()
        if self._get(_BEST_COUNT) >= self._places - 2 * WINDOW:
            return self._get(_BEST_TO), self._get(_BEST_SUM)
        valid, last = self._get(_VALID), self._get(_LAST_VALID)
        if self._get(_HEAD_COUNT) and self._get(_HEAD_FROM) == 1:
            if last >= self._get(_HEAD_COUNT) + WINDOW:
                raise DiskBroken(
                    f"The ledger has a gap after entry {self._get(_HEAD_TO)} and continues at "
                    f"position {last}: acknowledged entries are lost."
                )
            return self._get(_HEAD_TO), self._get(_HEAD_SUM)
        if valid and last >= WINDOW:
            raise DiskBroken(
                f"The ledger has no unbroken chain in its {plural(valid, 'entry', 'entries')}."
            )
        return 0, 0

    def _closes_the_circle(self) -> bool:
        """Return whether the run at the last position continues at position 0."""
        return (
            self._get(_RUN_PLACE) > 0
            and self._get(_HEAD_FROM) == self._get(_RUN_TO) + 1
            and self._get(_HEAD_LINK) == self._get(_RUN_SUM)
        )

    def _end_run(self) -> None:
        count = self._get(_RUN_COUNT)
        if not count:
            return
        to, total = self._get(_RUN_TO), self._get(_RUN_SUM)
        if self._get(_RUN_PLACE) == 0:
            self._put(_HEAD_FROM, self._get(_RUN_FROM), self._get(_RUN_LINK), to, total, count)
        self._offer(to, total, count)
        self._put(_RUN_COUNT, 0)

    def _offer(self, to: int, total: int, count: int) -> None:
        if count > self._get(_BEST_COUNT):
            self._put(_BEST_TO, to, total, count)

    def _get(self, word: int) -> int:
        return int(self._words[word])

    def _put(self, word: int, *values: int) -> None:
        self._words[word : word + len(values)] = np.array(values, np.uint64)
