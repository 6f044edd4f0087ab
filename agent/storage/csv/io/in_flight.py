"""Tracking of a volume's in-flight I/O by the mode sequence number at which it started."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Iterator


class InFlightTracker:
    """Counts in-flight I/O, so that a mode change can wait for the old mode's I/O to end."""

    def __init__(self) -> None:
        self._counts = Counter[int]()
        self._ended = asyncio.Event()

    @contextlib.contextmanager
    def track(self, mode_seq: int) -> Iterator[None]:
        self._counts[mode_seq] += 1
        try:
            yield
        finally:
            self._counts[mode_seq] -= 1
            if not self._counts[mode_seq]:
                del self._counts[mode_seq]
                self._ended.set()

    async def wait_drained(self, mode_seq: int) -> None:
        """Wait until all I/O that started before `mode_seq` has ended."""
        while any(started_in < mode_seq for started_in in self._counts):
            self._ended.clear()
            await self._ended.wait()
