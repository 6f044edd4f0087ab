"""Which pages need not be watched for a while, since their guest writes them all the time.

A guest pays a fault for each watched page that it writes first after a look. A stretch of memory
that was written as a whole from one look to the next, twice in a row, will be again: it is left
alone for the next looks, and counts as written. That may let a page travel once too often, and
never too seldom.
"""

import math

import numpy as np

from agent.memory.page_runs import PageMap, Runs, no_runs, runs_from_map, union

STRETCH_PAGES = 512
"""2 MiB, which is what one table of the kernel holds."""

LOOKS_SPARED = 4

SOON_S = 0.25
"""Where looks are further apart faults are too few to matter, and the guest may do other things."""


class HotPages:
    """Of one VM. For each look: `warm`, then `spared`, then `looked`."""

    def __init__(self, pages: int) -> None:
        self._pages = pages
        self._warm: PageMap = np.zeros(pages // STRETCH_PAGES, np.bool_)
        self._looks_left = np.zeros(len(self._warm), np.uint8)
        """For how many more looks each stretch is not watched."""

        self._looked_s = -math.inf

    def warm(self, now_s: float) -> Runs:
        """What may be hot: if all of it was written again, it need not be watched from now on."""
        if now_s - self._looked_s > SOON_S:
            self._warm[:] = False
            self._looks_left[:] = 0
        return _pages_of(self._warm)

    def spared(self, written: Runs) -> tuple[Runs, Runs]:
        """What is not watched until the next look, and what is; `written`: of the warm pages."""
        self._looks_left[self._looks_left > 0] -= 1
        self._looks_left[self._warm & self._whole_in(written)] = LOOKS_SPARED
        spared = self._looks_left > 0
        behind = len(spared) * STRETCH_PAGES
        rest = Runs(np.array([behind]), np.array([self._pages - behind]))
        watched = _pages_of(~spared)
        return _pages_of(spared), union(watched, rest if rest.pages else no_runs())

    def looked(self, written: Runs, now_s: float) -> None:
        """All that was written since the look before, or counts so."""
        self._warm = self._whole_in(written) & (self._looks_left == 0)
        self._looked_s = now_s

    def _whole_in(self, written: Runs) -> PageMap:
        """The stretches of which every page is in the set."""
        firsts = np.arange(len(self._warm)) * STRETCH_PAGES
        if len(written) == 0:
            return np.zeros(len(firsts), np.bool_)
        nearest = np.searchsorted(written.starts, firsts, side="right") - 1
        return (nearest >= 0) & (written.ends[nearest] >= firsts + STRETCH_PAGES)


def _pages_of(stretches: PageMap) -> Runs:
    runs = runs_from_map(stretches)
    return Runs(runs.starts * STRETCH_PAGES, runs.counts * STRETCH_PAGES)
