"""Previews an action: runs its own code up to its first change, which is recorded and not sent."""

import contextlib
from collections.abc import Awaitable, Callable, Iterable
from contextvars import ContextVar

from cli.errors import CliError
from console.model.scripts.lines import Line, Request

PARTLY_DONE = "The dialog's earlier changes have been made."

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


async def in_turn(steps: Iterable[Work]) -> None:
    """Run each step, but none before all have checked their input. Raises CliError.

    A preview records the first change of each, and ends after the last.
    """
    if _recorded.get() is not None:
        for step in steps:
            with contextlib.suppress(_Stopped):
                await step()
        raise _Stopped
    checked = [(step, await record(step)) for step in steps]
    has_changed = False
    for step, changes in checked:
        try:
            await step()
        except CliError as exc:
            if has_changed:  # the API has no transaction for several requests
                exc.add_note(PARTLY_DONE)
            raise
        has_changed |= bool(changes)
