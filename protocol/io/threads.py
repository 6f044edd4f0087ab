"""A thread for work that a paused guest waits for.

An executor hands work over through two futures and their locks (decision 0049). Here it goes by one
queue and one future.
"""

import asyncio
import contextlib
import queue
import threading
from collections.abc import Callable
from typing import Any, TypeVar

T = TypeVar("T")

HEAD_START_S_MAX = 0.002
"""The loop has heartbeats to answer: it waits no longer for a thread that gets no processor."""

_Jobs = queue.SimpleQueue[tuple[asyncio.Future[Any], Callable[[], Any]] | None]


class WorkThread:
    """Does what one event loop gives it, in that order; nothing that was cancelled before its turn.

    It is started by the first work, and to be ended by its owner.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._jobs: _Jobs | None = None

    def run(self, work: Callable[[], T]) -> asyncio.Future[T]:
        """What `work` returns or raises."""
        if self._jobs is None:
            jobs = _Jobs()
            threading.Thread(target=_serve, args=(jobs,), name=self._name, daemon=True).start()
            self._jobs = jobs
        done: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._jobs.put((done, work))
        return done

    def ahead(self, work: Callable[[], T]) -> asyncio.Future[T]:
        """The same, begun before the event loop goes on.

        A thread gets the interpreter only when the loop has nothing left to do. With a head start
        it is in the kernel by then, and the two work side by side.
        """
        begun = threading.Lock()
        begun.acquire()

        def begin() -> T:
            begun.release()
            return work()

        done = self.run(begin)
        begun.acquire(timeout=HEAD_START_S_MAX)
        return done

    async def end(self) -> None:
        """Returns when all that it was given is over, also what nobody waits for any more."""
        if self._jobs is not None:
            last = self.run(lambda: None)
            self._jobs.put(None)
            self._jobs = None
            await last


def _serve(jobs: _Jobs) -> None:
    while (job := jobs.get()) is not None:
        _do(*job)
        del job  # it may keep a VM's memory mapped


def _do(done: asyncio.Future[T], work: Callable[[], T]) -> None:
    if done.cancelled():
        return
    try:
        result = work()
    except BaseException as error:
        _hand_back(done, done.set_exception, error)
        del done  # else this frame, which the error keeps, would keep the error
    else:
        _hand_back(done, done.set_result, result)


def _hand_back(done: asyncio.Future[Any], settle: Callable[[T], None], outcome: T) -> None:
    def finish() -> None:
        if not done.cancelled():
            settle(outcome)

    with contextlib.suppress(RuntimeError):  # the loop is closed: nobody waits
        done.get_loop().call_soon_threadsafe(finish)
