"""Measures a post-copy on its target, which alone sees all of the guest's waits."""

import math
from array import array
from collections.abc import Iterable

from agent.memory.page_runs import Pages
from agent.memory.quantiles import quantiles
from agent.migration.dialing import PEER_TIMEOUT_S
from protocol.messages import RoundRecord

REPORT_INTERVAL_S = 0.25
"""How often a target's driver reports its progress to the core."""

LONG_WAIT_S = 1.0
"""A guest that has waited this long for one page is shown as paused."""


class FetchMeter:
    """The pages that have arrived, and the waits for them.

    Nothing is timed before `start`, because that time belongs to the blackout.
    """

    def __init__(self) -> None:
        self._started_at = math.inf
        self._faulted_at: dict[int, float] = {}
        """The pages that the guest waits for, oldest first."""

        self._waits_s = array("d")
        self._waited_s = 0.0
        """The time in which the guest waited for at least one page, until `_counted_until`."""

        self._counted_until = 0.0
        self._pages = 0
        self._wire_bytes = 0
        self._arrived_at = 0.0
        self._has_reconnected = False
        self._resumed = 0
        self._stood_s = 0.0

    @property
    def awaited(self) -> tuple[int, ...]:
        """The pages that the guest waits for, in ascending order."""
        return tuple(sorted(self._faulted_at))

    def start(self, now: float) -> None:
        """Start timing when the guest may resume. Later calls change nothing."""
        if self._started_at == math.inf:
            self._started_at = self._counted_until = self._arrived_at = now

    def on_faults(self, pages: Iterable[int], now: float) -> tuple[int, ...]:
        """Note faults on missing pages. Return the pages that were not awaited already."""
        self._count_wait(now)
        new = tuple(page for page in dict.fromkeys(pages) if page not in self._faulted_at)
        self._faulted_at.update(dict.fromkeys(new, now))
        return new

    def on_pages(self, numbers: Pages, wire_bytes: int, now: float) -> None:
        self._count_wait(now)
        self._pages += len(numbers)
        self._wire_bytes += wire_bytes
        # After a cut, the old connection may deliver its last pages just before the new one starts.
        is_late = now - max(self._arrived_at, self._started_at) >= PEER_TIMEOUT_S
        if self._has_reconnected or is_late:
            self._stood_s += now - self._arrived_at
        self._resumed += self._has_reconnected
        self._has_reconnected = False
        self._arrived_at = now
        if self._faulted_at:
            for page in self._faulted_at.keys() & set(numbers.tolist()):
                self._waits_s.append(now - self._faulted_at.pop(page))

    def on_connected(self) -> None:
        """Note a new connection. It counts as a resumption once it delivers pages."""
        self._has_reconnected = self._started_at != math.inf

    def has_long_wait(self, now: float) -> bool:
        return now - next(iter(self._faulted_at.values()), now) >= LONG_WAIT_S

    def record(self, now: float) -> RoundRecord:
        """Return the figures so far, including the waits that have not ended.

        The target does not know the round's number.
        """
        self._count_wait(now)
        waits_s = self._waits_s + array("d", (now - at for at in self._faulted_at.values()))
        median_s, p99_s = quantiles(waits_s, (0.5, 0.99)) if waits_s else (0.0, 0.0)
        return RoundRecord(
            round=0,
            pages=self._pages,
            zero_pages=0,
            wire_bytes=self._wire_bytes,
            seconds=max(0.0, now - self._started_at - self._stood_s),
            dirty_pages_at_end=0,
            resumed=self._resumed,
            stalled_s=self._stood_s,
            faulted_pages=len(waits_s),
            median_wait_s=median_s,
            p99_wait_s=p99_s,
            guest_wait_s=self._waited_s,
        )

    def _count_wait(self, now: float) -> None:
        if self._faulted_at and now > self._started_at:
            self._waited_s += now - self._counted_until
        self._counted_until = now
