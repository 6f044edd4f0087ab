"""Memory write patterns modelled on real programs, with skewed or phased access.

Like those in `writers`, each function performs one step. Its writes depend only on the registers,
regardless of how the work is split into steps. The constants are documented for users with each
workload.
"""

import numpy as np

from agent.guests.pages import Pages
from agent.guests.registers import (
    SET_PAGES,
    PageNumbers,
    WritePattern,
    WrittenPages,
    next_cycle_positions,
    next_random,
    scatter,
)

ZIPF_EXPONENT = 0.99
"""The page of rank k is written with a frequency proportional to 1 / k ** ZIPF_EXPONENT."""

_HEAD = 64
"""Number of ranks whose weights are summed exactly. The rest are approximated by an integral."""

_SCATTER_PRIME = 2_654_435_761
"""A prime multiplier that permutes ranks, so that adjacent ranks are scattered in memory."""

COLD_ONE_IN = 201
"""With 200 MB/s on the hot set, 1 MB/s goes to the other pages."""

YOUNG_SHARE, PROMOTED_SHARE, LIVE_SHARE = 8, 8, 4
"""1/8 of the heap is the young generation, 1/8 of that survives, and 1/4 of the old one is live."""

QUIET_SETS, QUIET_SHARE = 3, 16
"""Before each flush, 3 times as many writes as the working set has pages go to 1/16 of it."""

RECORD_WORDS = 8
"""A record is 64 bytes of its page."""


def write_zipf(memory: Pages, registers: Pages, count: int) -> WrittenPages:
    """Write pages with a Zipf distribution."""
    values = next_random(registers, count)
    pages = int(registers[SET_PAGES])
    shares = (values >> np.uint64(11)).astype(np.float64) * 2.0**-53
    chosen: PageNumbers = zipf_ranks(shares, pages) * _SCATTER_PRIME % pages + 1
    scatter(memory, chosen, values)
    return chosen


def zipf_ranks(shares: np.ndarray[tuple[int], np.dtype[np.float64]], pages: int) -> PageNumbers:
    """Map cumulative probabilities to zero-based ranks (the inverse CDF)."""
    head = np.cumsum(np.arange(1, min(_HEAD, pages) + 1, dtype=np.float64) ** -ZIPF_EXPONENT)
    power = 1 - ZIPF_EXPONENT
    begin, end = (_HEAD + 0.5) ** power, (max(pages, _HEAD) + 0.5) ** power
    targets = shares * (head[-1] + (end - begin) / power)
    ranks: PageNumbers = np.searchsorted(head, targets, side="right")
    in_tail = targets >= head[-1]
    if in_tail.any():
        tail = (begin + (targets[in_tail] - head[-1]) * power) ** (1 / power) - 0.5
        ranks[in_tail] = np.maximum(tail, _HEAD)
    return np.minimum(ranks, pages - 1)


def write_hot_and_cold(memory: Pages, registers: Pages, count: int) -> WrittenPages:
    """Send 1 write in 201 to the pages outside the working set, and the rest inside it."""
    values = next_random(registers, count)
    hot, others = int(registers[SET_PAGES]), len(memory) - 1 - int(registers[SET_PAGES])
    cold = (values >> np.uint64(40)) % np.uint64(COLD_ONE_IN) == 0
    cold &= others > 0
    from_hot, from_cold = values % np.uint64(hot), values % np.uint64(max(1, others))
    chosen: PageNumbers = np.where(cold, from_cold + np.uint64(hot), from_hot).astype(np.intp) + 1
    scatter(memory, chosen, values)
    return chosen


def write_gc(memory: Pages, registers: Pages, count: int) -> WrittenPages:
    """Model a generational garbage collector, whose heap usage follows a sawtooth.

    Allocation fills the young generation sequentially, then survivors are appended to the old one.
    When that fills the working set, the live objects are compacted to its start.
    """
    pages = int(registers[SET_PAGES])
    young = max(1, pages // YOUNG_SHARE)
    live = (pages - young) // LIVE_SHARE
    room = pages - young - live
    promoted = min(max(1, young // PROMOTED_SHARE), room)
    collections = max(1, -(-room // max(1, promoted)))
    filling = collections * (young + promoted)
    positions = next_cycle_positions(registers, count, filling + live)
    collection, at = np.divmod(positions, young + promoted)
    old = young + live + collection * promoted + at - young
    offsets = np.where(at < young, at, np.minimum(old, pages - 1))
    chosen: PageNumbers = np.where(positions < filling, offsets, young + positions - filling) + 1
    memory[chosen, 1] = next_random(registers, count)
    return chosen


def write_flush(memory: Pages, registers: Pages, count: int) -> WrittenPages:
    """Alternate between writing a few pages and sweeping the whole working set."""
    values, pages = next_random(registers, count), int(registers[SET_PAGES])
    positions = next_cycle_positions(registers, count, (QUIET_SETS + 1) * pages)
    few = np.uint64(max(1, pages // QUIET_SHARE))
    quiet = (values % few).astype(np.intp)
    begins = QUIET_SETS * pages
    chosen: PageNumbers = np.where(positions < begins, quiet, positions - begins) + 1
    scatter(memory, chosen, values)
    return chosen


def write_records(memory: Pages, registers: Pages, count: int) -> WrittenPages:
    """Update the same 64 bytes, in 8 scattered words, of a random page of the working set."""
    values = next_random(registers, count)
    chosen: PageNumbers = (values % registers[SET_PAGES]).astype(np.intp) + 1
    stride = memory.shape[1] // RECORD_WORDS
    words = chosen[:, None] % stride + np.arange(RECORD_WORDS) * stride
    fresh = values ^ values >> np.uint64(29)  # the low bits are correlated with the page number
    stretched = fresh[:, None] * np.arange(1, 2 * RECORD_WORDS, 2, dtype=np.uint64)
    memory[chosen[:, None], words] = stretched
    return chosen


DISTRIBUTIONS: dict[str, WritePattern] = {
    "zipf": write_zipf,
    "hotcold": write_hot_and_cold,
    "gc": write_gc,
    "flush": write_flush,
    "records": write_records,
}
