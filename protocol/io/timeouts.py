"""`asyncio.timeout`, correct on every supported Python. Use these functions in its place.

Before Python 3.11.3, an expired timeout raises CancelledError instead of TimeoutError if its task
has ever been cancelled (CPython gh-102780). That is so during the clean-up after Ctrl-C, and after
a failed TaskGroup. Debian 12 has 3.11.2.
"""

import asyncio
import sys
from contextlib import AbstractAsyncContextManager
from types import TracebackType


class _CorrectedTimeout:
    """Tells the timeout's own cancellation from those that the task had before the block."""

    def __init__(self, timeout: asyncio.Timeout) -> None:
        self._timeout = timeout

    async def __aenter__(self) -> asyncio.Timeout:
        task = asyncio.current_task()
        assert task is not None
        self._task = task
        self._earlier_cancellations = task.cancelling()
        return await self._timeout.__aenter__()

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self._timeout.__aexit__(kind, error, traceback)
        is_cancelled_again = self._task.cancelling() > self._earlier_cancellations
        if kind is asyncio.CancelledError and self._timeout.expired() and not is_cancelled_again:
            raise TimeoutError from error


def timeout(delay_s: float | None) -> AbstractAsyncContextManager[asyncio.Timeout, None]:
    """Raise TimeoutError if the block takes longer than `delay_s`. None sets no limit."""
    return _corrected(asyncio.timeout(delay_s))


def timeout_at(when: float | None) -> AbstractAsyncContextManager[asyncio.Timeout, None]:
    """Raise TimeoutError if the block still runs at the event loop's time `when`."""
    return _corrected(asyncio.timeout_at(when))


def _corrected(timeout: asyncio.Timeout) -> AbstractAsyncContextManager[asyncio.Timeout, None]:
    return timeout if sys.version_info >= (3, 11, 3) else _CorrectedTimeout(timeout)
