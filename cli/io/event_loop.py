"""Runs a command's coroutine to its end."""

import asyncio
from collections.abc import Coroutine
from typing import Any, TypeVar

import uvloop

from cli.errors import Interrupted

T = TypeVar("T")

STOPPED = "interrupted before completion"


def run(work: Coroutine[Any, Any, T]) -> T:
    """Run `work` on uvloop. Ctrl-C cancels it, lets it clean up, and raises Interrupted."""
    try:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            return runner.run(work)
    except (KeyboardInterrupt, asyncio.CancelledError) as exc:
        raise Interrupted(STOPPED) from exc
