"""Free space management.

Free space is not stored on disk. It is derived as everything outside files and quarantine, so a
crash cannot leave a block both free and in use.
"""

import bisect
from collections.abc import Iterable

from agent.storage.csvfs.extents import BLOCK_BYTES, Extent
from agent.storage.errors import Damaged, VolumeFull

SPREAD_BLOCKS_MIN = (64 << 20) // BLOCK_BYTES


class FreeSpace:
    """Free runs of blocks, sorted by position and never adjacent."""

    def __init__(self, whole: Extent, used: Iterable[Extent] = ()) -> None:
        """Start with `whole` minus `used`. Overlaps in `used` are left to `consistency`."""
        self._starts: list[int] = []
        self._ends: list[int] = []
        at = whole.start
        for extent in sorted(used, key=lambda extent: extent.start):
            until = min(extent.start, whole.end)
            if until > at:
                self._starts.append(at)
                self._ends.append(until)
            at = max(at, extent.end)
        if at < whole.end:
            self._starts.append(at)
            self._ends.append(whole.end)
        self.blocks = sum(self._ends) - sum(self._starts)

    def extents(self) -> tuple[Extent, ...]:
        pairs = zip(self._starts, self._ends, strict=True)
        return tuple(Extent(start, end - start) for start, end in pairs)

    def choose(self, blocks: int, after: int | None = None) -> tuple[Extent, ...]:
        """Select blocks without allocating them.

        Prefer the run that starts at `after`, then the first run that is large enough, then the
        largest runs. A growing file that cannot stay in place moves to the middle of a large run,
        so that files that grow by turns do not get an extent for each step.
        """
        if blocks == 0:
            return ()
        if blocks > self.blocks:
            free, needed = self.blocks * BLOCK_BYTES, blocks * BLOCK_BYTES
            raise VolumeFull(
                f"the volume has {free} bytes free but {needed} are needed: delete files, or wait "
                "until deleted files are closed on all nodes"
            )
        runs = list(zip(self._starts, self._ends, strict=True))
        if after is not None:
            at = bisect.bisect_left(self._starts, after)
            if at < len(runs) and runs[at][0] == after and runs[at][1] - after >= blocks:
                return (Extent(after, blocks),)
            start, end = max(runs, key=lambda run: run[1] - run[0])
            if end - start >= max(2 * blocks, SPREAD_BLOCKS_MIN):
                return (Extent((start + end) // 2, blocks),)
        for start, end in runs:
            if end - start >= blocks:
                return (Extent(start, blocks),)
        out = []
        for start, end in sorted(runs, key=lambda run: (run[0] - run[1], run[0])):
            taken = min(blocks, end - start)
            out.append(Extent(start, taken))
            blocks -= taken
            if not blocks:
                break
        return tuple(out)

    def allocate(self, extents: Iterable[Extent]) -> None:
        for extent in extents:
            at = bisect.bisect_right(self._starts, extent.start) - 1
            if at < 0 or extent.end > self._ends[at]:
                raise Damaged(f"blocks {extent.start} to {extent.end} are not free")
            start, end = self._starts[at], self._ends[at]
            left, right = (start, extent.start), (extent.end, end)
            kept = [run for run in (left, right) if run[0] < run[1]]
            self._starts[at : at + 1] = [run[0] for run in kept]
            self._ends[at : at + 1] = [run[1] for run in kept]
            self.blocks -= extent.blocks

    def exclude(self, extents: Iterable[Extent]) -> None:
        """Allocate those parts of the extents that are free."""
        for extent in extents:
            low = bisect.bisect_right(self._ends, extent.start)
            high = bisect.bisect_left(self._starts, extent.end)
            for at in reversed(range(low, high)):
                start = max(self._starts[at], extent.start)
                end = min(self._ends[at], extent.end)
                self.allocate((Extent(start, end - start),))

    def take_first(self, blocks_max: int) -> Extent | None:
        """Allocate up to `blocks_max` blocks of the first run, if there is one."""
        if not self._starts or not blocks_max:
            return None
        extent = Extent(self._starts[0], min(blocks_max, self._ends[0] - self._starts[0]))
        self.allocate((extent,))
        return extent

    def release(self, extents: Iterable[Extent]) -> None:
        for extent in extents:
            start, end = extent.start, extent.end
            at = bisect.bisect_right(self._starts, start)
            before = at > 0 and self._ends[at - 1] >= start
            behind = at < len(self._starts) and self._starts[at] <= end
            assert not (at > 0 and self._ends[at - 1] > start), "double free"
            assert not (at < len(self._starts) and self._starts[at] < end), "double free"
            low, high = at - before, at + behind
            start = self._starts[low] if before else start
            end = self._ends[high - 1] if behind else end
            self._starts[low:high] = [start]
            self._ends[low:high] = [end]
            self.blocks += extent.blocks
