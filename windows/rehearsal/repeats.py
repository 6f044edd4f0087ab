"""Tracks which findings are being repeated, so that two labs do not confirm the same one."""

import asyncio
import contextlib
from collections.abc import Iterator, Set

from windows.rehearsal.findings import Key


class Repeats:
    def __init__(self) -> None:
        self._running: dict[asyncio.Event, Set[Key]] = {}
        """The findings of each repeat, by the event that is set at its end."""

    @contextlib.contextmanager
    def running(self, keys: Set[Key]) -> Iterator[None]:
        has_ended = asyncio.Event()
        self._running[has_ended] = keys
        try:
            yield
        finally:
            del self._running[has_ended]
            has_ended.set()

    def covers(self, keys: Set[Key]) -> bool:
        """Return whether there are findings, and each of them is being repeated."""
        return bool(keys) and keys <= set[Key]().union(*self._running.values())

    async def wait_for(self, keys: Set[Key]) -> None:
        """Wait for the present repeats of any of these findings."""
        for has_ended, repeated in list(self._running.items()):
            if repeated & keys:
                await has_ended.wait()
