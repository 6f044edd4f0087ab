"""A low-latency worker thread for work that a paused guest is waiting for.

An executor passes each job through two futures and their locks. This uses one queue and one future.
"""

import asyncio
import contextlib
import queue
import threading
from collections.abc import Callable
from typing import Any, TypeVar

T = TypeVar("T")

HEAD_START_S_MAX = 0.002
"""How long the event loop blocks for the thread to start a job.

Short, as heartbeats need answers.
"""

_Jobs = queue.SimpleQueue[tuple[asyncio.Future[Any], Callable[[], Any]] | None]


class WorkThread:
    """Runs the jobs of one event loop in order, skipping those cancelled before they start.

    The thread starts with the first job. Its owner must call `close`.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._jobs: _Jobs | None = None

    def run(self, work: Callable[[], T]) -> asyncio.Future[T]:
        """Queue `work` and return a future for its result or exception."""
        if self._jobs is None:
            jobs = _Jobs()
            threading.Thread(target=_serve, args=(jobs,), name=self._name, daemon=True).start()
            self._jobs = jobs
        done: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._jobs.put((done, work))
        return done

    def run_eagerly(self, work: Callable[[], T]) -> asyncio.Future[T]:
        """Like `run`, but block briefly until the thread has started the job.

        Otherwise the thread gets the GIL only when the loop is idle. With a head start it is
        already in the kernel by then, and the two run in parallel.
        """
        started = threading.Lock()
        started.acquire()

        def begin() -> T:
            started.release()
            return work()

        done = self.run(begin)
        started.acquire(timeout=HEAD_START_S_MAX)
        return done

    async def close(self) -> None:
        """Stop the thread after all queued jobs, including running ones that were abandoned."""
        if self._jobs is not None:
            last = self.run(lambda: None)
            self._jobs.put(None)
            self._jobs = None
            await last


def _serve(jobs: _Jobs) -> None:
    while (job := jobs.get()) is not None:
        _run_job(*job)
        del job  # it may keep a VM's memory mapped


def _run_job(done: asyncio.Future[T], work: Callable[[], T]) -> None:
    if done.cancelled():
        return
    try:
        result = work()
    except BaseException as error:
        _complete_threadsafe(done, done.set_exception, error)
        del done  # break the cycle future -> exception -> frame -> future
    else:
        _complete_threadsafe(done, done.set_result, result)


def _complete_threadsafe(
    done: asyncio.Future[Any], settle: Callable[[T], None], outcome: T
) -> None:
    def finish() -> None:
        if not done.cancelled():
            settle(outcome)

    with contextlib.suppress(RuntimeError):  # the loop is closed
        done.get_loop().call_soon_threadsafe(finish)
