"""Undo a run's changes to its lab, however the run ends."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable

from lab.common.errors import LabError
from lab.process.interrupts import uninterrupted


class NotRestored(LabError):
    """A change remains in the lab. No further run may take that state for the original one."""


@contextlib.asynccontextmanager
async def afterwards(undo: Callable[[], Awaitable[object]], remedy: str) -> AsyncIterator[None]:
    """Call `undo` after the block, and let it finish even if Ctrl-C arrives meanwhile.

    Enter it before the change, because a request that is cut off may still take effect.
    """
    try:
        yield
    finally:
        try:
            await _finish(asyncio.ensure_future(undo()))
        except LabError as error:
            raise NotRestored(f"the lab was not restored ({error}): {remedy}") from error


async def _finish(work: asyncio.Future[object]) -> None:
    task = asyncio.current_task()
    try:
        if task is not None and not task.cancelling():
            await asyncio.wait([work])  # a first Ctrl-C ends only this wait
    finally:
        with uninterrupted():
            await work
