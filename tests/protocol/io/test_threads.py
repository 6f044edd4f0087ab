"""A worker thread that runs an event loop's jobs in order."""

import asyncio
import gc
import threading
import weakref
from collections.abc import AsyncIterator
from functools import partial

import pytest

from protocol.io.threads import WorkThread


@pytest.fixture
async def thread() -> AsyncIterator[WorkThread]:
    made = WorkThread("test")
    yield made
    await made.close()


async def test_jobs_run_in_order_and_exceptions_reach_the_caller(
    thread: WorkThread,
) -> None:
    done: list[int] = []
    thread.run(partial(done.append, 1))
    failing = thread.run(lambda: 1 // 0)

    assert await thread.run(lambda: [*done, 2]) == [1, 2]
    with pytest.raises(ZeroDivisionError):
        await failing


async def test_run_eagerly_does_not_block_loop_while_thread_is_busy(
    thread: WorkThread,
) -> None:
    free = threading.Event()
    first, second = thread.run_eagerly(free.wait), thread.run_eagerly(partial(pow, 2, 5))
    assert not second.done()

    free.set()

    assert (await first, await second) == (True, 32)


async def test_job_cancelled_before_start_does_not_run(thread: WorkThread) -> None:
    free, touched = threading.Event(), threading.Event()
    thread.run(free.wait)
    thread.run(touched.set).cancel()

    free.set()
    await thread.close()

    assert not touched.is_set()


async def test_close_waits_for_running_job_that_was_cancelled(thread: WorkThread) -> None:
    begun, free, over = threading.Event(), threading.Event(), threading.Event()

    def work() -> None:
        begun.set()
        free.wait()
        over.set()

    job = thread.run(work)
    await asyncio.to_thread(begun.wait)
    job.cancel()
    asyncio.get_running_loop().call_soon(free.set)
    await thread.close()

    assert over.is_set()


async def test_close_ends_the_thread(thread: WorkThread) -> None:
    real = await thread.run(threading.current_thread)

    await thread.close()

    real.join(10)
    assert not real.is_alive()


@pytest.mark.parametrize("fails", [False, True])
async def test_thread_keeps_no_reference_to_finished_job(thread: WorkThread, fails: bool) -> None:
    """A VM's memory stays mapped for as long as anything refers to it."""

    def work(memory: set[int]) -> None:
        if fails:
            raise OSError(len(memory))

    memory = {1}
    kept = weakref.ref(memory)
    gc.disable()
    try:
        job = thread.run(partial(work, memory))
        await thread.run(lambda: None)
        assert (job.exception() is not None) == fails
        del memory, job

        assert kept() is None
    finally:
        gc.enable()
