"""Detection of hot memory regions, which are left without write protection for a while.

The guest takes a fault on its first write to each protected page after a scan. A region that was
completely rewritten in two consecutive scan intervals will probably be rewritten again, so it is
left unprotected for the next scans and reported as dirty. This may send a page unnecessarily, but
never misses a write.
"""

import math

import numpy as np

from agent.memory.page_runs import PageMap, Runs, no_runs, runs_from_map, union

REGION_PAGES = 512
"""2 MiB, the range of one page table."""

UNPROTECTED_SCANS = 4

SCAN_INTERVAL_MAX_S = 0.25
"""If scans are further apart, faults are too rare to matter and the guest's pattern may have
changed.
"""


class HotPages:
    """The hot regions of one VM. For each scan call `candidates`, `partition` and `record_scan`."""

    def __init__(self, pages: int) -> None:
        self._pages = pages
        self._candidates: PageMap = np.zeros(pages // REGION_PAGES, np.bool_)
        self._scans_left = np.zeros(len(self._candidates), np.uint8)
        """For each region, the number of scans for which it stays unprotected."""

        self._last_scan_s = -math.inf

    def candidates(self, now_s: float) -> Runs:
        """Return the regions that become hot if they have been completely rewritten again."""
        if now_s - self._last_scan_s > SCAN_INTERVAL_MAX_S:
            self._candidates[:] = False
            self._scans_left[:] = 0
        return _regions_to_runs(self._candidates)

    def partition(self, written: Runs) -> tuple[Runs, Runs]:
        """Return the (unprotected, protected) pages for the next interval.

        `written`: the dirty pages among the candidates.
        """
        self._scans_left[self._scans_left > 0] -= 1
        self._scans_left[self._candidates & self._full_regions(written)] = UNPROTECTED_SCANS
        unprotected = self._scans_left > 0
        tail_start = len(unprotected) * REGION_PAGES
        rest = Runs(np.array([tail_start]), np.array([self._pages - tail_start]))
        protected = _regions_to_runs(~unprotected)
        return _regions_to_runs(unprotected), union(protected, rest if rest.pages else no_runs())

    def record_scan(self, written: Runs, now_s: float) -> None:
        """Record the pages that this scan reported as dirty."""
        self._candidates = self._full_regions(written) & (self._scans_left == 0)
        self._last_scan_s = now_s

    def _full_regions(self, written: Runs) -> PageMap:
        """Return a mask of the regions that lie entirely within `written`."""
        firsts = np.arange(len(self._candidates)) * REGION_PAGES
        if len(written) == 0:
            return np.zeros(len(firsts), np.bool_)
        nearest = np.searchsorted(written.starts, firsts, side="right") - 1
        return (nearest >= 0) & (written.ends[nearest] >= firsts + REGION_PAGES)


def _regions_to_runs(regions: PageMap) -> Runs:
    runs = runs_from_map(regions)
    return Runs(runs.starts * REGION_PAGES, runs.counts * REGION_PAGES)
