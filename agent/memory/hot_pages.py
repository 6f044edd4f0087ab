"""Detection of hot memory regions, which are left without write protection for a while.

The guest takes a fault on its first write to each protected page after a scan. A region that was
completely rewritten in two consecutive scan intervals will probably be rewritten again, so it is
left unprotected for the next scans and reported as dirty. This may send a page unnecessarily, but
never misses a write.
"""

import math

import numpy as np

from agent.memory.page_runs import PageMap, Runs, no_runs, runs_from_map, union

STRETCH_PAGES = 512
"""2 MiB, the range of one page table."""

LOOKS_SPARED = 4

SOON_S = 0.25
"""If scans are further apart, faults are too rare to matter and the guest's pattern may have
changed.
"""


class HotPages:
    """The hot regions of one VM. For each scan call `candidates`, `partition` and `record_scan`."""

    def __init__(self, pages: int) -> None:
        self._pages = pages
        self._warm: PageMap = np.zeros(pages // STRETCH_PAGES, np.bool_)
        self._looks_left = np.zeros(len(self._warm), np.uint8)
        """For each region, the number of scans for which it stays unprotected."""

        self._looked_s = -math.inf

    def warm(self, now_s: float) -> Runs:
        """Return the regions that become hot if they have been completely rewritten again."""
        if now_s - self._looked_s > SOON_S:
            self._warm[:] = False
            self._looks_left[:] = 0
        return _pages_of(self._warm)

    def spared(self, written: Runs) -> tuple[Runs, Runs]:
        """Return the (unprotected, protected) pages for the next interval.

        `written`: the dirty pages among the candidates.
        """
        self._looks_left[self._looks_left > 0] -= 1
        self._looks_left[self._warm & self._whole_in(written)] = LOOKS_SPARED
        spared = self._looks_left > 0
        behind = len(spared) * STRETCH_PAGES
        rest = Runs(np.array([behind]), np.array([self._pages - behind]))
        watched = _pages_of(~spared)
        return _pages_of(spared), union(watched, rest if rest.pages else no_runs())

    def looked(self, written: Runs, now_s: float) -> None:
        """Record the pages that this scan reported as dirty."""
        self._warm = self._whole_in(written) & (self._looks_left == 0)
        self._looked_s = now_s

    def _whole_in(self, written: Runs) -> PageMap:
        """Return a mask of the regions that lie entirely within `written`."""
        firsts = np.arange(len(self._warm)) * STRETCH_PAGES
        if len(written) == 0:
            return np.zeros(len(firsts), np.bool_)
        nearest = np.searchsorted(written.starts, firsts, side="right") - 1
        return (nearest >= 0) & (written.ends[nearest] >= firsts + STRETCH_PAGES)


def _pages_of(stretches: PageMap) -> Runs:
    runs = runs_from_map(stretches)
    return Runs(runs.starts * STRETCH_PAGES, runs.counts * STRETCH_PAGES)
