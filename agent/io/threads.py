"""Work in a thread that a paused guest waits for."""

import asyncio
import threading
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

HEAD_START_S_MAX = 0.002
"""The loop has heartbeats to answer: it waits no longer for a thread that gets no processor."""


def ahead(work: Callable[..., T], *args: object) -> asyncio.Future[T]:
    """`work(*args)` in a thread, begun before the event loop goes on.

    A thread gets the interpreter only when the loop has nothing left to do. With a head start it is
    in the kernel by then, and the two work side by side.
    """
    begun = threading.Lock()
    begun.acquire()

    def run() -> T:
        begun.release()
        return work(*args)

    job = asyncio.get_running_loop().run_in_executor(None, run)
    begun.acquire(timeout=HEAD_START_S_MAX)
    return job
