"""Previews an action: runs its own code up to its first change, which is recorded and not sent."""

import contextlib
from collections.abc import Awaitable, Callable, Iterable
from contextvars import ContextVar
from typing import NoReturn

from console.model.scripts.lines import Line, Request

Work = Callable[[], Awaitable[object]]

_recorded: ContextVar[list[Request | Line] | None] = ContextVar("recorded", default=None)


class _Stopped(Exception):
    """The previewed action has reached a change."""


async def record(work: Work) -> list[Request | Line]:
    """Return what `work` would do. It must make its changes only through `Api`. Raises CliError."""
    recorded: list[Request | Line] = []
    token = _recorded.set(recorded)
    try:
        with contextlib.suppress(_Stopped):
            await work()
    finally:
        _recorded.reset(token)
    return recorded


def intercept(*changes: Request | Line) -> None:
    """In a preview, record these and end the action. Otherwise do nothing."""
    if (recorded := _recorded.get()) is not None:
        recorded += changes
        raise _Stopped


def remark(*lines: Line) -> None:
    """In a preview, add these lines."""
    if (recorded := _recorded.get()) is not None:
        recorded += lines


def is_recording() -> bool:
    return _recorded.get() is not None


async def record_each(steps: Iterable[Work]) -> NoReturn:
    """In a preview, record the first change of each step, and end the action after the last."""
    for step in steps:
        with contextlib.suppress(_Stopped):
            await step()
    raise _Stopped
