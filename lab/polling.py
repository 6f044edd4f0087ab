"""Poll until a condition holds or a timeout expires."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Self, TypeVar

from lab.errors import LabError

Result = TypeVar("Result")

TIMEOUT_S = 30.0
INTERVAL_S = 0.02


class Poll:
    """An async iterator that yields at once, then every `interval_s` until `timeout_s` has passed.

    Return from the loop on success; the code after the loop handles the timeout:

        async for _ in Poll(10.0):
            if await is_ready():
                return
        raise LabError("not ready within 10 s")

    This is not an async generator, because leaving one early schedules a clean-up task.
    """

    def __init__(self, timeout_s: float, interval_s: float = INTERVAL_S) -> None:
        self._timeout_s = timeout_s
        self._interval_s = interval_s
        self._deadline: float | None = None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> None:
        now = asyncio.get_running_loop().time()
        if self._deadline is None:
            self._deadline = now + self._timeout_s
        elif now >= self._deadline:
            raise StopAsyncIteration
        else:
            await asyncio.sleep(self._interval_s)


async def until(
    failure: str,
    probe: Callable[[], Awaitable[Result | None]],
    within_s: float = TIMEOUT_S,
    every_s: float = INTERVAL_S,
) -> Result:
    """Return the first result of `probe` that is not None.

    Raises LabError("`failure` within N s") on timeout.
    """
    async for _ in Poll(within_s, every_s):
        if (result := await probe()) is not None:
            return result
    raise LabError(f"{failure} within {within_s:g} s")
