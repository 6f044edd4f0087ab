"""Downsampling of page sets to a fixed number of cells, for display."""

import numpy as np

from agent.memory.page_runs import Pages, Runs
from protocol.messages.memory_maps import FULL_SHARE

CELLS_MAX = 1024


def cell_edges(pages: int) -> Pages:
    """Return the first page of each cell, followed by `pages`. Only the last may be smaller."""
    return np.append(np.arange(0, pages, -(-pages // CELLS_MAX)), pages)


def clip(runs: Runs, first: int, end: int) -> Runs:
    """Return the pages of the set from `first` up to, but excluding, `end`."""
    low = max(0, int(np.searchsorted(runs.starts, first, side="right")) - 1)
    high = int(np.searchsorted(runs.starts, end, side="left"))
    starts = np.maximum(runs.starts[low:high], first)
    counts = np.minimum(runs.starts[low:high] + runs.counts[low:high], end) - starts
    return Runs(starts[counts > 0], counts[counts > 0])


def count_in_cells(runs: Runs, edges: Pages) -> Pages:
    """Return the number of the set's pages between each two neighbouring `edges`."""
    if len(runs) == 0:
        return np.zeros(len(edges) - 1, np.int64)
    before = np.cumsum(runs.counts) - runs.counts
    run = np.maximum(np.searchsorted(runs.starts, edges, side="right") - 1, 0)
    below: Pages = before[run] + np.clip(edges - runs.starts[run], 0, runs.counts[run])
    return below[1:] - below[:-1]


def percentages(counts: Pages, edges: Pages) -> bytes:
    """Return each cell's count as a percentage: 0 only for none, and 100 only for all."""
    shares = np.maximum(counts * FULL_SHARE // np.diff(edges), counts > 0)
    return bytes(shares.astype(np.uint8))
