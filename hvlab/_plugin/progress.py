"""Says what a test is waiting for, if that takes long. pytest hides a test's own output."""

import contextlib
from collections.abc import Callable, Iterator

SLOW_S = 3.0
REPORT_INTERVAL_S = 15.0

printers: list[Callable[[str], None]] = []
"""The pytest plugin adds one that reaches the terminal."""


@contextlib.contextmanager
def announce_if_slow(text: str, after_s: float = SLOW_S) -> Iterator[None]:
    import asyncio  # deferred: every pytest run loads this module

    loop = asyncio.get_running_loop()
    timers = [loop.call_later(after_s, printer, f"hvlab: {text}") for printer in printers[-1:]]
    try:
        yield
    finally:
        for timer in timers:
            timer.cancel()


class Wait:
    """The deadline of a loop that polls, and the reports on it while it lasts."""

    def __init__(self, within_s: float) -> None:
        import asyncio  # deferred: every pytest run loads this module

        self._now = asyncio.get_running_loop().time
        self._within_s = within_s
        self._began_s = self._now()
        self._reported_s = self._began_s

    @property
    def has_expired(self) -> bool:
        return self._now() >= self._began_s + self._within_s

    @property
    def is_report_due(self) -> bool:
        return bool(printers) and self._now() >= self._reported_s + REPORT_INTERVAL_S

    def report(self, subject: str) -> None:
        self._reported_s = self._now()
        waited_s = self._reported_s - self._began_s
        for printer in printers[-1:]:
            printer(f"hvlab: has waited {waited_s:.0f} of {self._within_s:g} s for {subject}")
