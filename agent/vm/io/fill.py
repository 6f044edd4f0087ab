"""Fills a new VM's memory before its guest starts."""

import itertools
from collections.abc import Iterator, Sequence

from agent.guests import Pages, advance_state, splitmix64
from agent.memory.content import MACHINE_CODE, SOURCE_CODE, Language, generate_blocks
from agent.memory.io.guest_memory import VmMemory
from protocol.names import Fill

_CHUNK_BYTES = 8 << 20
_RANDOM_BATCH_WORDS = 1 << 15
_PERIOD_BYTES = _CHUNK_BYTES + 1
"""Longer than a batch of compressed pages. It is odd, so that the repeats fill different pages."""


def fill_memory(memory: VmMemory, fill: Fill, seed: int, pages: int | None = None) -> Iterator[int]:
    """Fill the first `pages` pages, or all, in chunks, yielding the number of bytes filled so far.

    The result depends only on `fill`, `seed` and the size.
    """
    return fill_pages(memory.array[:pages], fill, seed)


def fill_pages(part: Pages, fill: Fill, seed: int) -> Iterator[int]:
    match fill:
        case Fill.RANDOM:
            return _fill_random(part, seed)
        case Fill.FILES:
            return _fill_generated(part, seed, (SOURCE_CODE, MACHINE_CODE))
        case Fill.TEXT:
            return _fill_generated(part, seed, (SOURCE_CODE,))
        case Fill.ZERO:
            return iter(())


def _fill_random(memory: Pages, seed: int) -> Iterator[int]:
    words = memory.reshape(-1)
    state = advance_state(0, seed << 32)
    per_chunk = _CHUNK_BYTES // 8
    for start in range(0, len(words), _RANDOM_BATCH_WORDS):
        part = words[start : start + _RANDOM_BATCH_WORDS]
        part[:] = splitmix64(advance_state(state, start), len(part))
        done = start + len(part)
        if done % per_chunk == 0 or done == len(words):
            yield done * 8


def _fill_generated(memory: Pages, seed: int, languages: Sequence[Language]) -> Iterator[int]:
    """Generate one period of blocks in alternating languages, and repeat it."""
    view = memory.data.cast("B")
    sources = itertools.cycle([generate_blocks(language, seed) for language in languages])
    content = bytearray()
    while len(content) < min(len(view), _PERIOD_BYTES):
        content += next(next(sources))
    for start in range(0, len(view), _PERIOD_BYTES):
        end = min(start + _PERIOD_BYTES, len(view))
        view[start:end] = memoryview(content)[: end - start]
        yield end
