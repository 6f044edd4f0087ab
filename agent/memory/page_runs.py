"""Run-length encoded page sets: two arrays instead of one object per page."""

import itertools
from dataclasses import dataclass
from functools import cached_property

import numpy as np
from numpy.typing import NDArray

Pages = NDArray[np.int64]
PageMap = NDArray[np.bool_]
Content = NDArray[np.uint64]
"""Contiguous page contents: one row of 512 words per page."""

NO_PAGES = np.empty(0, dtype=np.int64)


@dataclass(frozen=True, eq=False)
class Runs:
    """A page set as runs of `counts[i]` pages from `starts[i]`: ascending, disjoint and
    non-empty.
    """

    starts: Pages
    counts: Pages

    def __len__(self) -> int:
        return len(self.starts)

    @cached_property
    def pages(self) -> int:
        return int(self.counts[0] if len(self.counts) == 1 else self.counts.sum())

    @property
    def ends(self) -> Pages:
        return self.starts + self.counts

    def numbers(self) -> Pages:
        """Return all page numbers in ascending order."""
        if len(self) == 1:
            return np.arange(self.starts[0], self.starts[0] + self.counts[0])
        before = np.cumsum(self.counts) - self.counts
        return np.repeat(self.starts - before, self.counts) + np.arange(self.pages)

    def to_map(self, pages: int) -> PageMap:
        """Return the set as a boolean mask of length `pages`."""
        marked = np.zeros(pages, dtype=np.bool_)
        marked[self.numbers()] = True
        return marked


def no_runs() -> Runs:
    return Runs(NO_PAGES, NO_PAGES)


def all_pages(pages: int) -> Runs:
    """Return the set of all pages of a VM, which round 0 sends."""
    if pages == 0:
        return no_runs()
    return Runs(np.array([0], dtype=np.int64), np.array([pages], dtype=np.int64))


def runs_from_map(marked: PageMap) -> Runs:
    """Convert a boolean mask to runs. Pass a snapshot: the mask must not change during the call."""
    if len(marked) == 0:
        return no_runs()
    edges = np.flatnonzero(marked[1:] != marked[:-1]) + 1
    if marked[0]:
        edges = np.concatenate(([0], edges))
    if marked[-1]:
        edges = np.concatenate((edges, [len(marked)]))
    return Runs(edges[0::2].astype(np.int64), (edges[1::2] - edges[0::2]).astype(np.int64))


def runs_from_numbers(numbers: Pages) -> Runs:
    """Convert strictly ascending page numbers to runs."""
    if len(numbers) == 0:
        return no_runs()
    if numbers[-1] - numbers[0] == len(numbers) - 1:
        return Runs(numbers[:1].astype(np.int64), np.array([len(numbers)], np.int64))
    breaks = np.flatnonzero(numbers[1:] != numbers[:-1] + 1) + 1
    first = np.concatenate(([0], breaks))
    after = np.concatenate((breaks, [len(numbers)]))
    return Runs(numbers[first].astype(np.int64), (after - first).astype(np.int64))


def union(left_set: Runs, right_set: Runs) -> Runs:
    """Return the pages in either set, merging runs that overlap or touch."""
    starts = np.concatenate((left_set.starts, right_set.starts))
    if len(starts) == 0:
        return no_runs()
    order = np.argsort(starts, kind="stable")
    starts = starts[order]
    ends = np.maximum.accumulate(np.concatenate((left_set.ends, right_set.ends))[order])
    heads = np.concatenate(([True], starts[1:] > ends[:-1]))
    tails = np.concatenate((heads[1:], [True]))
    return Runs(starts[heads], ends[tails] - starts[heads])


def minus(left_set: Runs, right_set: Runs) -> Runs:
    """Return the pages of the first set that are not in the second."""
    if len(left_set) == 0 or len(right_set) == 0:
        return left_set
    numbers = left_set.numbers()
    nearest = np.searchsorted(right_set.starts, numbers, side="right") - 1
    inside = (nearest >= 0) & (numbers < right_set.ends[nearest])
    return runs_from_numbers(numbers[~inside]) if inside.any() else left_set


def spans(runs: Runs, gap_pages: int) -> list[tuple[int, int]]:
    """Return the fewest [start, end) ranges that cover the set and span no gap of `gap_pages` or
    more.
    """
    if len(runs) < 2:
        return list(zip(runs.starts.tolist(), runs.ends.tolist(), strict=True))
    wide = np.flatnonzero(runs.starts[1:] - runs.ends[:-1] >= gap_pages)
    firsts = runs.starts[np.concatenate(([0], wide + 1))]
    ends = runs.ends[np.concatenate((wide, [len(runs) - 1]))]
    return list(zip(firsts.tolist(), ends.tolist(), strict=True))


def fill_gaps(runs: Runs, gap_pages: int) -> Runs:
    """Return the set with all gaps of at most `gap_pages` filled."""
    if len(runs) < 2:
        return runs
    wide = runs.starts[1:] - runs.ends[:-1] > gap_pages
    starts = runs.starts[np.concatenate(([True], wide))]
    ends = runs.ends[np.concatenate((wide, [True]))]
    return Runs(starts, ends - starts)


def batches(runs: Runs, pages_max: int) -> list[Runs]:
    """Split the set in order into batches of `pages_max` pages. Only the last may be smaller."""
    assert pages_max > 0, "a batch has at least one page"
    if len(runs) == 0:
        return []
    if runs.pages <= pages_max:
        return [runs]
    if len(runs) == 1:
        starts = np.arange(runs.starts[0], runs.ends[0], pages_max)
        counts = np.minimum(pages_max, runs.ends[0] - starts)
        return [Runs(starts[at : at + 1], counts[at : at + 1]) for at in range(len(starts))]
    pieces, cells = _split_at_grid(runs, np.cumsum(runs.counts) - runs.counts, pages_max)
    borders = [0, *(np.flatnonzero(cells[1:] != cells[:-1]) + 1).tolist(), len(cells)]
    return [
        Runs(pieces.starts[low:high], pieces.counts[low:high])
        for low, high in itertools.pairwise(borders)
    ]


def without_first(runs: Runs, pages: int) -> Runs:
    """Return the set without its lowest `pages` pages."""
    left = np.minimum(np.cumsum(runs.counts) - pages, runs.counts)
    nonempty = left > 0
    return Runs((runs.ends - left)[nonempty], left[nonempty])


def stripes(runs: Runs, count: int, stripe_pages: int) -> list[Runs]:
    """Distribute the set over `count` streams by page number.

    A page always goes to the same stream, so TCP ordering keeps an old copy from overwriting a
    newer one without a barrier between rounds.
    """
    if count == 1 or len(runs) == 0:
        return [runs, *(no_runs() for _ in range(count - 1))]
    pieces, cells = _split_at_grid(runs, runs.starts, stripe_pages)
    shares = [cells % count == stream for stream in range(count)]
    return [Runs(pieces.starts[share], pieces.counts[share]) for share in shares]


def _split_at_grid(runs: Runs, offsets: Pages, grid: int) -> tuple[Runs, Pages]:
    """Split runs at multiples of `grid`, given their start `offsets`.

    Return the pieces and their cells.
    """
    ends = offsets + runs.counts
    first = offsets // grid
    pieces = (ends - 1) // grid - first + 1
    owner = np.repeat(np.arange(len(runs)), pieces)
    nth = np.arange(len(owner)) - np.repeat(np.cumsum(pieces) - pieces, pieces)
    cells = first[owner] + nth
    low = np.maximum(offsets[owner], cells * grid)
    high = np.minimum(ends[owner], (cells + 1) * grid)
    return Runs(runs.starts[owner] + low - offsets[owner], high - low), cells
