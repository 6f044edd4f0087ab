"""A guest that replays a trace in a loop.

Its unit of work is one microsecond of the trace. The writes of an interval are spread evenly over
it, in ascending page order. As in writers.py, page 0 holds the registers, so the guest continues on
any copy of the memory.
"""

import bisect
import itertools
import zlib
from collections.abc import Iterator

import numpy as np

from agent.guests.pages import MAGIC, MASK, PAGE_WORDS, DirtyFlags, Pages, splitmix64
from agent.guests.registers import KIND, POSITION, RANDOM, STEPS, PageNumbers, next_random
from agent.guests.workloads import InvalidRegisters
from agent.guests.writers import MAX_STEP_PAGES
from protocol.traces.trace import Ranges, Trace, count_pages
from protocol.workload import WORKLOADS

# STEPS counts microseconds since boot, and POSITION the writes of this pass through the trace.
CLOCK, CHECKSUM = RANDOM + 1, RANDOM + 2
_KIND = WORKLOADS.index("trace")


class _PageList:
    """The pages of some ranges in order, without expanding them."""

    def __init__(self, ranges: Ranges) -> None:
        self._totals = np.diff(ranges).cumsum()
        self._shifts = ranges[:, 1] - self._totals
        self.count = count_pages(ranges)

    def part(self, start: int, end: int) -> PageNumbers:
        pages = np.arange(start, min(end, self.count))
        pages += self._shifts[np.searchsorted(self._totals, pages, side="right")]
        return pages


class Replay:
    """The trace must fit the memory. Call `boot` and then exhaust `fill` for a new VM."""

    def __init__(self, trace: Trace, memory: Pages, marks: DirtyFlags | None = None) -> None:
        self.epoch = 0
        self.written_pages = 0
        """Pages written by this object."""

        ranges = np.concatenate(trace.writes)
        self._writes = _PageList(ranges)
        self._times = [0, *trace.ends_us]
        self._totals = [0, *itertools.accumulate(map(count_pages, trace.writes))]
        self._checksum = zlib.crc32(np.append(ranges, self._times + self._totals).data)
        self._in_use, self._written = trace.in_use, trace.written
        # A page has as many random words as its compressed size, and zeros after them.
        self._words, self._written_words = (
            max(1, round(share * PAGE_WORDS))
            for share in (trace.compressed_share, trace.written_compressed_share)
        )
        self._memory, self._registers, self._marks = memory, memory[0], marks

    @property
    def steps(self) -> int:
        """Milliseconds of the trace replayed since boot, on all nodes."""
        return int(self._registers[STEPS]) // 1000

    def boot(self, seed: int) -> None:
        self._registers[:] = 0
        self._registers[[0, KIND, RANDOM]] = np.array([MAGIC, _KIND, seed & MASK], np.uint64)

    def fill(self) -> Iterator[None]:
        """Give content to the pages that are in use at the start, yielding between batches."""
        in_use, bounds = _PageList(self._in_use), self._written.ravel()
        for start in range(0, in_use.count, MAX_STEP_PAGES):
            pages = in_use.part(start, start + MAX_STEP_PAGES)
            pages = pages[pages > 0]
            is_written = np.searchsorted(bounds, pages, side="right") % 2 == 1
            for part, words in ((~is_written, self._words), (is_written, self._written_words)):
                self._fill_pages(pages[part], next_random(self._registers, int(part.sum())), words)
            yield

    def step(self, budget_us: int) -> int:
        """Advance by at most `budget_us`. It returns less at a burst and at the trace's end."""
        clock, position = self._read_registers()
        until = min(clock + budget_us, self._times[-1])
        end = max(position, _interpolate(until, self._times, self._totals))
        if end > position + MAX_STEP_PAGES:
            end = position + MAX_STEP_PAGES
            until = max(clock, _interpolate(end, self._totals, self._times))
        if end > position:
            self._write(self._writes.part(position, end))
        is_over = until == self._times[-1] and end == self._writes.count
        self._registers[CLOCK], self._registers[POSITION] = (0, 0) if is_over else (until, end)
        self._registers[STEPS] += np.uint64(until - clock)
        if self._marks is not None:
            self._marks[0] = 1
        return until - clock

    def _read_registers(self) -> tuple[int, int]:
        """Return the clock and the position. If the file has changed, the replay starts over."""
        registers = self._registers[: CHECKSUM + 1].tolist()
        if registers[0] != MAGIC or registers[KIND] != _KIND:
            raise InvalidRegisters("Page 0 does not contain the registers of a trace guest.")
        if registers[CHECKSUM] != self._checksum:
            self._registers[CHECKSUM] = self._checksum
            return 0, 0
        if registers[CLOCK] > self._times[-1] or registers[POSITION] > self._writes.count:
            raise InvalidRegisters("Invalid registers: the position is beyond the trace's end.")
        return registers[CLOCK], registers[POSITION]

    def _write(self, pages: PageNumbers) -> None:
        """Change one word of each page. A page that is still zero gets its content first."""
        self.written_pages += len(pages)
        pages = pages[pages > 0]  # every step writes the registers
        values = next_random(self._registers, len(pages))
        new = np.flatnonzero(self._memory[pages, 0] == 0)
        if len(new):
            new = new[np.argsort(pages[new], kind="stable")]
            firsts = new[np.r_[True, pages[new[1:]] != pages[new[:-1]]]]
            self._fill_pages(pages[firsts], values[firsts], self._written_words)
        self._memory[pages, (values % np.uint64(self._written_words)).astype(np.intp)] = values
        if self._marks is not None:
            self._marks[pages] = 1

    def _fill_pages(self, pages: PageNumbers, seeds: Pages, words: int) -> None:
        self._memory[pages, :words] = (seeds[:, None] | np.uint64(1)) * splitmix64(0, words)


def _interpolate(x: int, xs: list[int], ys: list[int]) -> int:
    """Interpolate linearly and round down. Among equal `xs`, the last one counts."""
    at = bisect.bisect_right(xs, x) - 1
    if at == len(xs) - 1:
        return ys[at]
    return ys[at] + (ys[at + 1] - ys[at]) * (x - xs[at]) // (xs[at + 1] - xs[at])
