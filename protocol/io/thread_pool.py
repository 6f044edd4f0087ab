"""A thread pool for jobs that block until another job has run."""

import itertools
import threading
import weakref
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")

_Job = tuple[Future[Any], Callable[[], Any]]


class ThreadPool(ThreadPoolExecutor):
    """Has a thread for every unfinished job, up to `threads_max`.

    From Python 3.12 on, the standard pool can count a busy thread as idle: one that saw an empty
    queue just before a job arrived. From then on it starts one thread too few. This class uses
    nothing of it, but asyncio accepts only its subclasses as a loop's default executor.

    The process does not wait for these threads when it exits, so call `shutdown`.
    """

    def __init__(self, threads_max: int, name: str = "") -> None:
        super().__init__(threads_max)
        self._workers = _Workers(threads_max, name or "pool")
        weakref.finalize(self, self._workers.stop)

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        future: Future[T] = Future()
        self._workers.add((future, partial(fn, *args, **kwargs)))
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self._workers.stop()
        if cancel_futures:
            self._workers.cancel_queued()
        if wait:
            self._workers.join()


class _Workers:
    """The threads and their queue. They do not refer to the pool, so an unused one is collected."""

    def __init__(self, threads_max: int, name: str) -> None:
        self._threads_max = threads_max
        self._names = (f"{name}_{number}" for number in itertools.count())
        self._changed = threading.Condition()
        self._queue: deque[_Job] = deque()
        self._threads: list[threading.Thread] = []
        self._unfinished = 0
        self._is_stopping = False

    def add(self, job: _Job) -> None:
        with self._changed:
            if self._is_stopping:
                raise RuntimeError("cannot schedule new futures after shutdown")
            if len(self._threads) < min(self._unfinished + 1, self._threads_max):
                thread = threading.Thread(target=self._work, name=next(self._names), daemon=True)
                thread.start()
                self._threads.append(thread)
            self._unfinished += 1
            self._queue.append(job)
            self._changed.notify()

    def stop(self) -> None:
        """Let the threads end once the queue is empty."""
        with self._changed:
            self._is_stopping = True
            self._changed.notify_all()

    def cancel_queued(self) -> None:
        with self._changed:
            queued = list(self._queue)
        for future, _ in queued:
            future.cancel()

    def join(self) -> None:
        for thread in self._threads:
            thread.join()

    def _work(self) -> None:
        while self._run_next():
            pass

    def _run_next(self) -> bool:
        """Return False if the pool has stopped. A job's buffers are released when this returns."""
        with self._changed:
            self._changed.wait_for(lambda: self._queue or self._is_stopping)
            if not self._queue:
                return False
            future, work = self._queue.popleft()
        report = _run(future, work)
        # Before the result is out, or the caller's next job would start another thread.
        with self._changed:
            self._unfinished -= 1
        report()
        return True


def _run(future: Future[T], work: Callable[[], T]) -> Callable[[], None]:
    """Run a job unless it was cancelled, and return the call that completes its future."""
    if not future.set_running_or_notify_cancel():
        return lambda: None
    try:
        return partial(future.set_result, work())
    except BaseException as error:
        return partial(future.set_exception, error)
