"""Guests that write as programs do: some pages more than others, or now here and now there.

Each is a rule for one step, as those in `writers` are: what is written follows from the registers
alone, however the work is cut into steps. The constants are what the documents say of each.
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
"""How much less the page of each rank is written than the one before it: as 1 / rank ** this."""

_HEAD = 64
"""Ranks whose shares are added up; those of the others are close to an integral."""

_SPREADING = 2_654_435_761
"""A prime: multiplied by it, neighbours in rank are no neighbours in memory, and none is twice."""

COLD_ONE_IN = 201
"""With 200 MB/s on the hot set 1 MB/s goes to all other pages."""

YOUNG_SHARE, PROMOTED_SHARE, LIVE_SHARE = 8, 8, 4
"""An eighth of a heap is young; an eighth of that survives; a quarter of the old is alive."""

QUIET_SETS, QUIET_SHARE = 3, 16
"""Before each flush so many writes as three sets have pages, all to a sixteenth of the set."""

RECORD_WORDS = 8
"""A record is 64 bytes of its page."""


def write_zipf(memory: Pages, registers: Pages, count: int) -> Written:
    """The page of rank k is written as often as 1 / k ** 0.99 says."""
    values = next_random(registers, count)
    pages = int(registers[SET_PAGES])
    shares = (values >> np.uint64(11)).astype(np.float64) * 2.0**-53
    chosen: Numbers = zipf_ranks(shares, pages) * _SPREADING % pages + 1
    scatter(memory, chosen, values)
    return chosen


def zipf_ranks(shares: np.ndarray[tuple[int], np.dtype[np.float64]], pages: int) -> Numbers:
    """The rank, from 0, at which the pages up to it have that share of all writes."""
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
    """One write of 201 goes to the pages behind the set, and all the others to the set."""
    values = next_random(registers, count)
    hot, others = int(registers[SET_PAGES]), len(memory) - 1 - int(registers[SET_PAGES])
    cold = (values >> np.uint64(40)) % np.uint64(COLD_ONE_IN) == 0
    cold &= others > 0
    from_hot, from_cold = values % np.uint64(hot), values % np.uint64(max(1, others))
    chosen: Numbers = np.where(cold, from_cold + np.uint64(hot), from_hot).astype(np.intp) + 1
    scatter(memory, chosen, values)
    return chosen


def write_collected(memory: Pages, registers: Pages, count: int) -> Written:
    """A heap whose garbage is collected: what it uses grows in steps, falls, and grows again.

    New objects fill the young pages one after the other; then the survivors go behind the old ones.
    When those have filled the set, the live ones are put together at its beginning.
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
    """Quiet on few pages, then all of the set in one go, again and again."""
    values, pages = next_random(registers, count), int(registers[SET_PAGES])
    moments = next_moments(registers, count, (QUIET_SETS + 1) * pages)
    few = np.uint64(max(1, pages // QUIET_SHARE))
    quiet = (values % few).astype(np.intp)
    begins = QUIET_SETS * pages
    chosen: Numbers = np.where(moments < begins, quiet, moments - begins) + 1
    scatter(memory, chosen, values)
    return chosen


def write_records(memory: Pages, registers: Pages, count: int) -> Written:
    """A page of the set at random, and of it always the same 64 bytes: words apart from each other,
    all of whose bytes are new.
    """
    values = next_random(registers, count)
    chosen: Numbers = (values % registers[SET_PAGES]).astype(np.intp) + 1
    apart = memory.shape[1] // RECORD_WORDS
    words = chosen[:, None] % apart + np.arange(RECORD_WORDS) * apart
    fresh = values ^ values >> np.uint64(29)  # the lowest bits say which page it is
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
