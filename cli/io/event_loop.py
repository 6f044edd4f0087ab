"""Runs a command's coroutine to its end."""

import asyncio
from collections.abc import Coroutine
from typing import Any, TypeVar

import uvloop

from cli.errors import Interrupted
from protocol.io.thread_pool import ThreadPool

T = TypeVar("T")

STOPPED = "interrupted before completion"
THREADS_MAX = 32


def run(work: Coroutine[Any, Any, T]) -> T:
    """Run `work` on uvloop. Ctrl-C cancels it, lets it clean up, and raises Interrupted."""
    try:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.get_loop().set_default_executor(ThreadPool(THREADS_MAX, "command"))
            return runner.run(work)
    except (KeyboardInterrupt, asyncio.CancelledError) as exc:
        raise Interrupted(STOPPED) from exc
