"""Finds the end of the ledger's on-disk log after a crash, in a single scan.

The log is circular: entry n (from 1) is at position (n - 1) modulo the capacity. At most `WINDOW`
entries are in flight, and they are acknowledged in order. A crash therefore leaves one run of
entries chained by checksum, containing every acknowledged entry that has not been overwritten. At
most `WINDOW` positions after its end hold out-of-order, torn or old entries.

A log that has wrapped around keeps its capacity when the disk grows. No entry stores the capacity,
but each is a whole number of laps from its position, so the scan can derive it.
"""

import math

import numpy as np

from agent.guests.checksummed_blocks import BlockHeader
from agent.guests.disk_guest import DataLost
from agent.guests.disk_queue import SLOTS
from agent.guests.pages import Pages
from protocol.units import plural
from protocol.workload import LOG_BLOCKS

WINDOW = SLOTS

# Word offsets of the scan state: the run at position 0, the current run and the longest run.
_POSITION, _VALID, _LAST_VALID = range(3)
_HEAD_FROM, _HEAD_LINK, _HEAD_TO, _HEAD_SUM, _HEAD_COUNT = range(3, 8)
_RUN_POSITION, _RUN_FROM, _RUN_LINK, _RUN_TO, _RUN_SUM, _RUN_COUNT = range(8, 14)
_BEST_TO, _BEST_SUM, _BEST_COUNT = range(14, 17)
# Over all entries, misplaced or not: the position after the last one, and the greatest common
# divisor of the distances between their numbers and their positions.
_USED, _LAPS_DIVISOR = range(17, 19)
SCAN_WORDS = 19

_CAPACITY_MIN = LOG_BLOCKS + 1
"""No disk that a ledger accepts is smaller."""


class LogScan:
    """A resumable log scan that keeps all its state in `words`."""

    def __init__(self, words: Pages, capacity: int) -> None:
        self._words = words
        self._capacity = capacity

    @property
    def position(self) -> int:
        """The next position to examine."""
        return self._get(_POSITION)

    def feed(self, entry: BlockHeader | None) -> None:
        """Process the entry at the next position. None or a misplaced entry counts as a gap."""
        position = self.position
        if entry is not None:
            divisor = math.gcd(self._get(_LAPS_DIVISOR), entry.sequence - 1 - position)
            self._put(_USED, position + 1, divisor)
        if entry is not None and (entry.sequence - 1) % self._capacity != position:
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
                self._put(_RUN_POSITION, position, entry.sequence, entry.link)
            self._put(_RUN_TO, entry.sequence, entry.checksum, self._get(_RUN_COUNT) + 1)
            self._put(_VALID, self._get(_VALID) + 1, position)
        self._put(_POSITION, position + 1)

    @property
    def is_finished(self) -> bool:
        """Whether all positions were scanned, or a long gap shows that the log never wrapped."""
        position = self.position
        return position >= self._capacity or position - self._used > max(1024, 2 * WINDOW)

    @property
    def _used(self) -> int:
        """A scan that was saved by 0.9.0 or earlier knows only the last valid position."""
        return max(self._get(_USED), self._get(_LAST_VALID) + 1 if self._get(_VALID) else 0)

    def written_capacity(self) -> int:
        """Return the capacity at which the log has wrapped around, or else the given one.

        It is just after the last entry, since a crash tears at most `WINDOW` of them.
        """
        divisor = self._get(_LAPS_DIVISOR)
        nearby = range(max(self._used, _CAPACITY_MIN), min(self._used + WINDOW, self._capacity) + 1)
        fitting = [capacity for capacity in nearby if divisor % capacity == 0]
        if not divisor or not fitting or self._capacity in fitting:
            return self._capacity
        return fitting[0]

    def find_end(self) -> tuple[int, int]:
        """Return the last entry's sequence number and checksum, or (0, 0) if the log is empty.

        Raises DataLost if acknowledged entries are lost.
        """
        if self._get(_RUN_COUNT) and self._get(_HEAD_COUNT) and self._wraps_around():
            count = self._get(_RUN_COUNT) + self._get(_HEAD_COUNT)
            self._update_longest(self._get(_HEAD_TO), self._get(_HEAD_SUM), count)
        else:
            self._end_run()
        if self._get(_BEST_COUNT) >= self._capacity - 2 * WINDOW:
            return self._get(_BEST_TO), self._get(_BEST_SUM)
        valid, last = self._get(_VALID), self._get(_LAST_VALID)
        if self._get(_HEAD_COUNT) and self._get(_HEAD_FROM) == 1:
            if last >= self._get(_HEAD_COUNT) + WINDOW:
                raise DataLost(
                    f"The ledger has a gap after entry {self._get(_HEAD_TO)} and continues at "
                    f"position {last}: acknowledged entries are lost."
                )
            return self._get(_HEAD_TO), self._get(_HEAD_SUM)
        if valid and last >= WINDOW:
            raise DataLost(
                f"The ledger has no unbroken chain in its {plural(valid, 'entry', 'entries')}."
            )
        return 0, 0

    def _wraps_around(self) -> bool:
        """Return whether the run at the last position continues at position 0."""
        return (
            self._get(_RUN_POSITION) > 0
            and self._get(_HEAD_FROM) == self._get(_RUN_TO) + 1
            and self._get(_HEAD_LINK) == self._get(_RUN_SUM)
        )

    def _end_run(self) -> None:
        count = self._get(_RUN_COUNT)
        if not count:
            return
        to, checksum = self._get(_RUN_TO), self._get(_RUN_SUM)
        if self._get(_RUN_POSITION) == 0:
            self._put(_HEAD_FROM, self._get(_RUN_FROM), self._get(_RUN_LINK), to, checksum, count)
        self._update_longest(to, checksum, count)
        self._put(_RUN_COUNT, 0)

    def _update_longest(self, to: int, checksum: int, count: int) -> None:
        if count > self._get(_BEST_COUNT):
            self._put(_BEST_TO, to, checksum, count)

    def _get(self, word: int) -> int:
        return int(self._words[word])

    def _put(self, word: int, *values: int) -> None:
        self._words[word : word + len(values)] = np.array(values, np.uint64)
