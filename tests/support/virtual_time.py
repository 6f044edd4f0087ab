"""An event loop with a virtual clock, so that an hour of timers takes no real time.

Real time does not move this clock, so a test sees the same times on a busy machine.
"""

import asyncio
import selectors

START_S = 65_536.0
"""Not zero, because the real monotonic clock is not: code may use 0 for "long ago"."""


class JumpingSelector(selectors.DefaultSelector):
    """When no file is ready, advances the clock by the timeout instead of sleeping.

    It cannot see work in threads or other processes: a timer fires before they answer.
    """

    def __init__(self) -> None:
        super().__init__()
        self.skipped_s = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout is None:
            return super().select(None)  # no timer to jump to: only a file can wake us
        ready = super().select(0)
        if not ready:
            self.skipped_s += max(timeout, 0.0)
        return ready


class VirtualTimeLoop(asyncio.SelectorEventLoop):
    """An event loop on which `asyncio.sleep(3600)` takes no time and ordering is kept."""

    def __init__(self) -> None:
        self._jumping = JumpingSelector()
        super().__init__(self._jumping)

    def time(self) -> float:
        return START_S + self._jumping.skipped_s

    async def shutdown_default_executor(self, timeout: float | None = None) -> None:
        """Wait without the timeout of Python 3.12, which would expire before a thread can end."""
        await super().shutdown_default_executor()


async def advance(seconds):
    """Let `seconds` pass on the virtual clock."""
    passed = asyncio.Event()
    asyncio.get_running_loop().call_later(seconds, passed.set)
    await passed.wait()
