"""Memory write patterns modelled on real programs, with skewed or phased access.

Like those in `writers`, each function performs one step. Its writes depend only on the registers,
regardless of how the work is split into steps. The constants are documented for users with each
workload.
"""

import numpy as np

from agent.guests.pages import Pages
from agent.guests.registers import (
    SET_PAGES,
    Numbers,
    Write,
    Written,
    next_moments,
    next_random,
    scatter,
)

ZIPF_EXPONENT = 0.99
"""The page of rank k is written with a frequency proportional to 1 / k ** ZIPF_EXPONENT."""

_HEAD = 64
"""Number of ranks whose weights are summed exactly. The rest are approximated by an integral."""

_SPREADING = 2_654_435_761
"""A prime multiplier that permutes ranks, so that adjacent ranks are scattered in memory."""

COLD_ONE_IN = 201
"""With 200 MB/s on the hot set, 1 MB/s goes to the other pages."""

YOUNG_SHARE, PROMOTED_SHARE, LIVE_SHARE = 8, 8, 4
"""1/8 of the heap is the young generation, 1/8 of that survives, and 1/4 of the old one is live."""

QUIET_SETS, QUIET_SHARE = 3, 16
"""Before each flush, 3 times as many writes as the working set has pages go to 1/16 of it."""

RECORD_WORDS = 8
"""A record is 64 bytes of its page."""


def write_zipf(memory: Pages, registers: Pages, count: int) -> Written:
    """Write pages with a Zipf distribution."""
    values = next_random(registers, count)
    pages = int(registers[SET_PAGES])
    shares = (values >> np.uint64(11)).astype(np.float64) * 2.0**-53
    chosen: Numbers = zipf_ranks(shares, pages) * _SPREADING % pages + 1
    scatter(memory, chosen, values)
    return chosen


def zipf_ranks(shares: np.ndarray[tuple[int], np.dtype[np.float64]], pages: int) -> Numbers:
    """Map cumulative probabilities to zero-based ranks (the inverse CDF)."""
    head = np.cumsum(np.arange(1, min(_HEAD, pages) + 1, dtype=np.float64) ** -ZIPF_EXPONENT)
    power = 1 - ZIPF_EXPONENT
    begin, end = (_HEAD + 0.5) ** power, (max(pages, _HEAD) + 0.5) ** power
    wanted = shares * (head[-1] + (end - begin) / power)
    ranks: Numbers = np.searchsorted(head, wanted, side="right")
    behind = wanted >= head[-1]
    if behind.any():
        tail = (begin + (wanted[behind] - head[-1]) * power) ** (1 / power) - 0.5
        ranks[behind] = np.maximum(tail, _HEAD)
    return np.minimum(ranks, pages - 1)


def write_hot_and_cold(memory: Pages, registers: Pages, count: int) -> Written:
    """Send 1 write in 201 to the pages outside the working set, and the rest inside it."""
    values = next_random(registers, count)
    hot, others = int(registers[SET_PAGES]), len(memory) - 1 - int(registers[SET_PAGES])
    cold = (values >> np.uint64(40)) % np.uint64(COLD_ONE_IN) == 0
    cold &= others > 0
    from_hot, from_cold = values % np.uint64(hot), values % np.uint64(max(1, others))
    chosen: Numbers = np.where(cold, from_cold + np.uint64(hot), from_hot).astype(np.intp) + 1
    scatter(memory, chosen, values)
    return chosen


def write_collected(memory: Pages, registers: Pages, count: int) -> Written:
    """Model a generational garbage collector, whose heap usage follows a sawtooth.

    Allocation fills the young generation sequentially, then survivors are appended to the old one.
    When that fills the working set, the live objects are compacted to its start.
    """
    pages = int(registers[SET_PAGES])
    young = max(1, pages // YOUNG_SHARE)
    live = (pages - young) // LIVE_SHARE
    room = pages - young - live
    promoted = min(max(1, young // PROMOTED_SHARE), room)
    turns = max(1, -(-room // max(1, promoted)))
    filling = turns * (young + promoted)
    moments = next_moments(registers, count, filling + live)
    turn, at = np.divmod(moments, young + promoted)
    old = young + live + turn * promoted + at - young
    places = np.where(at < young, at, np.minimum(old, pages - 1))
    chosen: Numbers = np.where(moments < filling, places, young + moments - filling) + 1
    memory[chosen, 1] = next_random(registers, count)
    return chosen


def write_flushed(memory: Pages, registers: Pages, count: int) -> Written:
    """Alternate between writing a few pages and sweeping the whole working set."""
    values, pages = next_random(registers, count), int(registers[SET_PAGES])
    moments = next_moments(registers, count, (QUIET_SETS + 1) * pages)
    few = np.uint64(max(1, pages // QUIET_SHARE))
    quiet = (values % few).astype(np.intp)
    begins = QUIET_SETS * pages
    chosen: Numbers = np.where(moments < begins, quiet, moments - begins) + 1
    scatter(memory, chosen, values)
    return chosen


def write_records(memory: Pages, registers: Pages, count: int) -> Written:
    """Update the same 64 bytes, in 8 scattered words, of a random page of the working set."""
    values = next_random(registers, count)
    chosen: Numbers = (values % registers[SET_PAGES]).astype(np.intp) + 1
    apart = memory.shape[1] // RECORD_WORDS
    words = chosen[:, None] % apart + np.arange(RECORD_WORDS) * apart
    fresh = values ^ values >> np.uint64(29)  # the low bits are correlated with the page number
    stretched = fresh[:, None] * np.arange(1, 2 * RECORD_WORDS, 2, dtype=np.uint64)
    memory[chosen[:, None], words] = stretched
    return chosen


LAWS: dict[str, Write] = {
    "zipf": write_zipf,
    "hotcold": write_hot_and_cold,
    "gc": write_collected,
    "flush": write_flushed,
    "records": write_records,
}
