"""Timeouts that measure the time without progress, so that a slow link does not reach them.

An operation takes many requests, through layers that know nothing of its timeout. So the volume's
client reports each answer to the watches in the current context, which new tasks inherit.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Collection, Iterator
from contextvars import ContextVar
from typing import Any

from protocol.io import timeouts

CHECKS_PER_TIMEOUT = 10

_watches: ContextVar[tuple["ProgressWatch", ...]] = ContextVar("watches", default=())


class ProgressWatch:
    """The progress of some requests. The disk loop counts, and any loop may wait."""

    def __init__(self) -> None:
        self.answers = 0
        self.long_requests = 0

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """Count the requests of this block, and of the tasks that it creates."""
        token = _watches.set((*_watches.get(), self))
        try:
            yield
        finally:
            _watches.reset(token)

    async def wait(self, futures: Collection[asyncio.Future[Any]], timeout_s: float) -> bool:
        """Wait for one of the futures. Return False after `timeout_s` without progress."""
        idle_checks = 0
        while idle_checks < CHECKS_PER_TIMEOUT:
            answers = self.answers
            done, _ = await asyncio.wait(
                futures, timeout=timeout_s / CHECKS_PER_TIMEOUT, return_when=asyncio.FIRST_COMPLETED
            )
            if done:
                return True
            has_progressed = self.answers != answers or self.long_requests
            idle_checks = 0 if has_progressed else idle_checks + 1
        return False


def note_progress() -> None:
    for watch in _watches.get():
        watch.answers += 1


@contextlib.contextmanager
def long_request() -> Iterator[None]:
    """Count as progress throughout a request of several steps, each with a timeout of its own."""
    watches = _watches.get()
    for watch in watches:
        watch.long_requests += 1
    try:
        yield
    finally:
        for watch in watches:
            watch.long_requests -= 1


@contextlib.asynccontextmanager
async def stall_timeout(timeout_s: float) -> AsyncIterator[None]:
    """Like `asyncio.timeout`, but progress starts the time again."""
    loop = asyncio.get_running_loop()
    watch = ProgressWatch()

    async def expire(timeout: asyncio.Timeout) -> None:
        await watch.wait([loop.create_future()], timeout_s)
        timeout.reschedule(loop.time())

    async with timeouts.timeout(None) as timeout:
        expiry = loop.create_task(expire(timeout))
        try:
            with watch.watching():
                yield
        finally:
            expiry.cancel()
