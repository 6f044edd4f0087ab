"""The registers in page 0 of a memory-writing guest, and helpers that pick its next writes."""

from collections.abc import Callable

import numpy as np
import numpy.typing as npt

from agent.guests.pages import PAGE_WORDS, Pages, advance_state, splitmix64

# Word offsets in page 0. Word 0 is the magic number.
KIND, STEPS, POSITION, ROUND, RANDOM, SET_PAGES = range(1, 7)
LAST = PAGE_WORDS - 1

PageNumbers = npt.NDArray[np.intp]
WrittenPages = PageNumbers | slice
WritePattern = Callable[[Pages, Pages, int], WrittenPages]
"""A write pattern: write at most `count` pages, advance the registers and return those pages."""


def next_random(registers: Pages, count: int) -> Pages:
    state = int(registers[RANDOM])
    registers[RANDOM] = advance_state(state, count)
    return splitmix64(state, count)


def next_sequential(registers: Pages, count: int) -> slice:
    """Return the next consecutive pages of the working set. Reaching its end starts a new round."""
    position, pages = int(registers[POSITION]), int(registers[SET_PAGES])
    end = min(position + count, pages)
    registers[POSITION] = end % pages
    if end == pages:
        registers[ROUND] += np.uint64(1)
    return slice(position + 1, end + 1)


def next_cycle_positions(registers: Pages, count: int, cycle: int) -> PageNumbers:
    """Return the positions of the next `count` writes in a cycle, using the step count as clock."""
    steps = int(registers[STEPS]) % cycle
    return np.arange(steps, steps + count, dtype=np.intp) % cycle


def scatter(memory: Pages, pages: PageNumbers, values: Pages) -> None:
    """Write each value to its page, at a word offset derived from the value."""
    memory[pages, (values >> np.uint64(55)).astype(np.intp)] = values
