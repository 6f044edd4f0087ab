"""Zero page detection and the digests of a VM's memory."""

from collections.abc import Iterator

import numpy as np
import xxhash

from agent.memory.page_runs import (
    Content,
    PageMap,
    Pages,
    Runs,
    all_pages,
    batches,
    intersect,
    minus,
    runs_from_numbers,
)

SAMPLE_EVERY_PAGES = 64
"""A sampled digest covers one page in this many, including page 0, which holds the registers."""

_CHUNK_PAGES = 256
_IN_PLACE_RUN_PAGES = 32
"""Shorter runs are copied together, instead of read one by one."""

_SAMPLED_WORDS = slice(None, None, 73)
"""Eight words across a page. They rule out half of the Linux pages that begin with a zero."""


def pages_at(content: Content, indexes: Pages) -> Content:
    """Return the pages at these ascending indexes, without copying if they are contiguous."""
    if _is_contiguous(indexes):
        return content[indexes[0] : indexes[-1] + 1]
    return content[indexes]


def read_sparse(array: Content, runs: Runs, in_use: Runs) -> Content:
    """Return the contents of `runs`, with zeros for the pages that are not `in_use`."""
    numbers, used = runs.numbers(), intersect(runs, in_use).numbers()
    if len(used) == len(numbers):
        return pages_at(array, numbers)
    content = np.zeros((len(numbers), array.shape[1]), np.uint64)
    content[np.searchsorted(numbers, used)] = array[used]
    return content


def find_zeros(content: Content) -> PageMap | None:
    """Return a mask of the all-zero pages, or None in the common case that there are none."""
    return None if content[:, 0].all() else _zero_mask(content, np.arange(len(content)))


def find_zeros_in_place(array: Content, runs: Runs) -> PageMap | None:
    """Like `find_zeros`, but in place. Only the few candidate pages are read in full."""
    if len(runs) == 1:
        return find_zeros(array[int(runs.starts[0]) : int(runs.ends[0])])
    return _zero_mask(array, runs.numbers())


def without_zeros(array: Content, runs: Runs) -> Runs:
    """Return the pages of `runs` that are not all zero."""
    zero = find_zeros_in_place(array, runs)
    return runs if zero is None else runs_from_numbers(runs.numbers()[~zero])


def _zero_mask(array: Content, numbers: Pages) -> PageMap | None:
    """Test the first word of each page, which rules out nearly all used pages, then the rest."""
    zero: PageMap = array[numbers, 0] == 0
    candidates = zero.nonzero()[0]
    for at in range(0, len(candidates), _CHUNK_PAGES):
        indexes = candidates[at : at + _CHUNK_PAGES]
        zero[indexes] = _are_zero(array, numbers[indexes])
    return zero if zero.any() else None


def _are_zero(array: Content, numbers: Pages) -> PageMap:
    """Reading scattered pages copies them, so first test a few words of each."""
    if _is_contiguous(numbers):
        return _rows_are_zero(pages_at(array, numbers))
    zero = _rows_are_zero(array[numbers, _SAMPLED_WORDS])
    zero[zero] = _rows_are_zero(array[numbers[zero]])
    return zero


def _rows_are_zero(words: Content) -> PageMap:
    zero: PageMap = np.bitwise_or.reduce(words, axis=1) == 0
    return zero


def _is_contiguous(numbers: Pages) -> bool:
    return len(numbers) > 0 and numbers[-1] - numbers[0] == len(numbers) - 1


def split_for_reading(runs: Runs) -> Iterator[Pages]:
    """Split `runs` into pieces. Each long run gets its own, so that reading it needs no copy."""
    is_long = runs.counts >= _IN_PLACE_RUN_PAGES
    for first, end in zip(runs.starts[is_long].tolist(), runs.ends[is_long].tolist(), strict=True):
        for at in range(first, end, _CHUNK_PAGES):
            yield np.arange(at, min(at + _CHUNK_PAGES, end))
    rest = Runs(runs.starts[~is_long], runs.counts[~is_long]).numbers()
    for at in range(0, len(rest), _CHUNK_PAGES):
        yield rest[at : at + _CHUNK_PAGES]


def sparse_digest(array: Content, in_use: Runs, missing: Runs, sampled: bool) -> bytes:
    """Hash the positions and contents of the non-zero pages, and the positions of `missing`.

    Equal memories have equal digests, whichever of their zero pages are `in_use`.
    """
    runs = minus(in_use, missing)
    numbers = without_zeros(array, _sample(runs) if sampled else runs).numbers()
    hashed = _hash_positions(minus(all_pages(len(array)), missing))
    hashed.update(numbers.astype("<i8").data)
    for at in range(0, len(numbers), _CHUNK_PAGES):
        hashed.update(pages_at(array, numbers[at : at + _CHUNK_PAGES]).data)
    return hashed.digest()


def dense_digest(array: Content, in_use: Runs, missing: Runs, sampled: bool) -> bytes:
    """Hash every page that is not `missing`, as saved state 1 does. Only `in_use` is read."""
    runs = minus(all_pages(len(array)), missing)
    hashed = _hash_positions(runs)
    for batch in batches(_sample(runs) if sampled else runs, 4 * _CHUNK_PAGES):
        hashed.update(read_sparse(array, batch, in_use).data)
    return hashed.digest()


def _hash_positions(runs: Runs) -> xxhash.xxh3_128:
    return xxhash.xxh3_128(np.array([runs.starts, runs.ends], "<i8").tobytes())


def _sample(runs: Runs) -> Runs:
    firsts, ends = -(-runs.starts // SAMPLE_EVERY_PAGES), -(-runs.ends // SAMPLE_EVERY_PAGES)
    some = ends > firsts
    numbers = Runs(firsts[some], (ends - firsts)[some]).numbers() * SAMPLE_EVERY_PAGES
    return Runs(numbers, np.ones_like(numbers))
