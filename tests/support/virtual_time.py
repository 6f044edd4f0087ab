"""An event loop with a virtual clock, so that an hour of timers takes no real time."""

import asyncio
import selectors


class JumpingSelector(selectors.DefaultSelector):
    """When no file is ready, advances the clock by the timeout instead of sleeping.

    It cannot see work in threads or other processes: a timer fires before they answer, unless
    `timeout_s` is long enough for them.
    """

    def __init__(self, timeout_s: float = 0.0) -> None:
        super().__init__()
        self.timeout_s = timeout_s  # a few ms let bytes between real local sockets arrive
        self.skipped_s = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout is None:
            return super().select(None)  # no timer to jump to: only a file can wake us
        waited_s = min(max(timeout, 0.0), self.timeout_s)
        ready = super().select(waited_s)
        if not ready:
            self.skipped_s += max(timeout, 0.0) - waited_s
        return ready


class VirtualTimeLoop(asyncio.SelectorEventLoop):
    """An event loop on which `asyncio.sleep(3600)` takes no time and ordering is kept."""

    def __init__(self, timeout_s: float = 0.0) -> None:
        self._jumping = JumpingSelector(timeout_s)
        super().__init__(self._jumping)

    def time(self) -> float:
        return super().time() + self._jumping.skipped_s
