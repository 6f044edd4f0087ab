"""Parallel compression. zstd releases the GIL, so threads can use all CPUs."""

import collections
import concurrent.futures
import contextlib
import os
import queue
from collections.abc import Iterator, Sequence

from agent.memory.page_runs import Content
from agent.migration.stream.compression import Compressor
from protocol.io.thread_pool import ThreadPool

THREADS_MAX = 4


class CompressorPool:
    """Compressors shared by a sender's streams.

    Each stream's thread works alongside the helpers.
    """

    def __init__(self, streams: int) -> None:
        processors = len(os.sched_getaffinity(0))
        self._helpers = max(0, min(THREADS_MAX, processors) - streams)
        # Pooled instead of per-thread: rounds run on any free thread, and each would keep its own
        # tables.
        self._free: queue.LifoQueue[Compressor] = queue.LifoQueue()
        for _ in range(processors):
            self._free.put(Compressor())
        self._pool: concurrent.futures.ThreadPoolExecutor | None = None
        if self._helpers:
            # The threads start on demand and exit when the pool is garbage-collected.
            self._pool = ThreadPool(self._helpers, "packing")

    @property
    def threads(self) -> int:
        """How many threads can work on one batch."""
        return self._helpers + 1

    def compress(self, pieces: Sequence[Content], level: int) -> list[bytes | None]:
        """Return a frame for each piece, or None where compression would save almost nothing."""
        frames: list[bytes | None] = [None] * len(pieces)
        pending = collections.deque(range(len(pieces)))

        def work() -> None:
            with self._borrow() as compressor, contextlib.suppress(IndexError):
                while True:
                    index = pending.popleft()
                    frames[index] = compressor.compress(pieces[index], level)

        jobs = []
        if self._pool is not None:
            jobs = [self._pool.submit(work) for _ in range(min(self._helpers, len(pieces) - 1))]
        work()
        for job in jobs:
            if not job.cancel():  # a job that never started has no work left
                job.result()
        return frames

    @contextlib.contextmanager
    def _borrow(self) -> Iterator[Compressor]:
        compressor = self._free.get()
        try:
            yield compressor
        finally:
            self._free.put(compressor)
