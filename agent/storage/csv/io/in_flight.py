"""Tracking of a volume's in-flight I/O by the mode sequence number at which it started."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Iterator


class UnderWay:
    """Counts in-flight I/O, so that a mode change can wait for the old mode's I/O to end."""

    def __init__(self) -> None:
        self._turns = Counter[int]()
        self._ended = asyncio.Event()

    @contextlib.contextmanager
    def counted(self, turn: int) -> Iterator[None]:
        self._turns[turn] += 1
        try:
            yield
        finally:
            self._turns[turn] -= 1
            if not self._turns[turn]:
                del self._turns[turn]
                self._ended.set()

    async def drained(self, turn: int) -> None:
        """Wait until all I/O that started before `mode_seq` has ended."""
        while any(began < turn for began in self._turns):
            self._ended.clear()
            await self._ended.wait()
