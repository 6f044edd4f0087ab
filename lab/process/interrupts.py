"""Ctrl-C and its like: what they end, and what goes on to its end all the same."""

import contextlib
import signal
from collections.abc import Iterator
from typing import Any

ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

_depth = 0
_before: dict[signal.Signals, Any] = {}
"""Who was told of them before the first began that is not to be interrupted."""


@contextlib.contextmanager
def uninterrupted() -> Iterator[None]:
    """What is being ended is ended to its end: another Ctrl-C would only leave processes behind.

    Several may be at it at a time, in any order: the last one lets the signals through again.
    """
    global _depth
    if not _depth:
        _before.update({sig: signal.signal(sig, signal.SIG_IGN) for sig in ENDING_SIGNALS})
    _depth += 1
    try:
        yield
    finally:
        _depth -= 1
        while not _depth and _before:
            signal.signal(*_before.popitem())


@contextlib.contextmanager
def ending_as_by_ctrl_c() -> Iterator[None]:
    """Inside, whoever ends this process by another signal lets it clear away, too."""
    others = [sig for sig in ENDING_SIGNALS if signal.getsignal(sig) is signal.SIG_DFL]
    for sig in others:
        signal.signal(sig, _ended)
    try:
        yield
    finally:
        for sig in others:
            signal.signal(sig, signal.SIG_DFL)


def _ended(sig: int, frame: object) -> None:
    """Once: `timeout` sends its signal to its child, and to all of its group."""
    signal.signal(sig, signal.SIG_IGN)
    raise KeyboardInterrupt
