"""Says what a test is waiting for, if that takes long. pytest hides a test's own output."""

import contextlib
from collections.abc import Callable, Iterator

SLOW_S = 3.0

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
