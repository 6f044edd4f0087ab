"""Poll until a condition holds or a timeout expires."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Self, TypeVar

from lab.common.errors import LabError

Result = TypeVar("Result")

TIMEOUT_S = 30.0
INTERVAL_S = 0.02
INTERVAL_MAX_S = 0.25
BACKOFF_SHARE = 0.05


def backoff_s(waited_s: float) -> float:
    """Return the pause before the next probe. It grows, because each request costs milliseconds."""
    return min(max(INTERVAL_S, BACKOFF_SHARE * waited_s), INTERVAL_MAX_S)


class Poll:
    """An async iterator that yields at once, then every `interval_s` until `timeout_s` has passed.

    Without an interval it backs off. Give one to measure a time, or to catch a brief state.

    Return from the loop on success; the code after the loop handles the timeout:

        async for _ in Poll(10.0):
            if await is_ready():
                return
        raise LabError("not ready within 10 s")

    This is not an async generator, because leaving one early schedules a clean-up task.
    """

    def __init__(self, timeout_s: float, interval_s: float | None = None) -> None:
        self._timeout_s = timeout_s
        self._interval_s = interval_s
        self._began_at: float | None = None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> None:
        now = asyncio.get_running_loop().time()
        if self._began_at is None:
            self._began_at = now
        elif now >= self._began_at + self._timeout_s:
            raise StopAsyncIteration
        elif self._interval_s is None:
            await asyncio.sleep(backoff_s(now - self._began_at))
        else:
            await asyncio.sleep(self._interval_s)


async def until(
    failure: str,
    probe: Callable[[], Awaitable[Result | None]],
    within_s: float = TIMEOUT_S,
    every_s: float | None = None,
) -> Result:
    """Return the first result of `probe` that is not None.

    Raises LabError("`failure` within N s") on timeout.
    """
    async for _ in Poll(within_s, every_s):
        if (result := await probe()) is not None:
            return result
    raise LabError(f"{failure} within {within_s:g} s")
