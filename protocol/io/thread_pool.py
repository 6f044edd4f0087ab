"""A thread pool for jobs that block until another job has run."""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


class ThreadPool(ThreadPoolExecutor):
    """Has a thread for every unfinished job, up to `threads_max`.

    From Python 3.12 on, the standard pool can count a busy thread as idle: one that saw an empty
    queue just before a job arrived. From then on it starts one thread too few.
    """

    def __init__(self, threads_max: int, name: str = "") -> None:
        super().__init__(threads_max, name)
        self._unfinished: set[Future[Any]] = set()

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        job = super().submit(fn, *args, **kwargs)
        self._unfinished.add(job)
        job.add_done_callback(self._unfinished.discard)
        while len(self._threads) < min(len(self._unfinished), self._max_workers):
            self._adjust_thread_count()  # corrects the count of idle threads, or starts one
        return job
