"""Handling of SIGINT, SIGTERM and SIGHUP, so that clean-up always runs and completes."""

import asyncio
import contextlib
import signal
from collections.abc import Coroutine, Iterator
from typing import Any

TERMINATION_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

_depth = 0
_saved_handlers: dict[signal.Signals, Any] = {}
"""The signal handlers from before the outermost `uninterrupted` context."""


@contextlib.contextmanager
def uninterrupted() -> Iterator[None]:
    """Ignore termination signals during clean-up, where a second Ctrl-C would leak processes.

    Contexts may overlap and exit in any order; the last one restores the handlers.
    """
    global _depth
    if not _depth:
        _saved_handlers.update(
            {sig: signal.signal(sig, signal.SIG_IGN) for sig in TERMINATION_SIGNALS}
        )
    _depth += 1
    try:
        yield
    finally:
        _depth -= 1
        while not _depth and _saved_handlers:
            signal.signal(*_saved_handlers.popitem())


@contextlib.contextmanager
def interrupt_on_termination() -> Iterator[None]:
    """Raise KeyboardInterrupt on termination signals that have no handler, so that clean-up
    runs.
    """
    others = [sig for sig in TERMINATION_SIGNALS if signal.getsignal(sig) is signal.SIG_DFL]
    for sig in others:
        signal.signal(sig, _on_signal)
    try:
        yield
    finally:
        for sig in others:
            signal.signal(sig, signal.SIG_DFL)


@contextlib.contextmanager
def shielding_children() -> Iterator[None]:
    """Keep Ctrl-C from the processes that are started in this block. The caller must end them.

    A terminal signals the whole process group, and each Python child would print a traceback.
    Children inherit the blocked signal, except those of uvloop. This process gets it afterwards.
    """
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _on_signal(sig: int, frame: object) -> None:
    """Raise only once: `timeout` signals both its child and the whole process group."""
    signal.signal(sig, signal.SIG_IGN)
    raise KeyboardInterrupt


async def cancel_on_signals(work: Coroutine[Any, Any, Any]) -> Any:
    """Run `work`, cancelling it on SIGTERM and SIGHUP as on Ctrl-C, so that it can clean up."""
    loop, task = asyncio.get_running_loop(), asyncio.ensure_future(work)
    before = {sig: signal.getsignal(sig) for sig in (signal.SIGTERM, signal.SIGHUP)}
    for sig in before:
        loop.add_signal_handler(sig, task.cancel)
    try:
        return await task
    finally:
        for sig, handler in before.items():
            loop.remove_signal_handler(sig)
            signal.signal(sig, handler)
