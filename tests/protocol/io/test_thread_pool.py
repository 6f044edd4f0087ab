"""A job must not wait behind jobs that are waiting for it."""

import threading

import pytest

from protocol.io.thread_pool import ThreadPool


@pytest.mark.parametrize("miscounted", [0, 1, 2])
def test_jobs_that_wait_for_each_other_run_although_python_miscounts_idle_threads(miscounted):
    barrier = threading.Barrier(3, timeout=10)

    with ThreadPool(8) as pool:
        for _ in range(miscounted):
            pool._idle_semaphore.release()  # the race is too rare to wait for
        jobs = [pool.submit(barrier.wait) for _ in range(3)]

    assert sorted(job.result() for job in jobs) == [0, 1, 2]


def test_jobs_beyond_the_limit_wait_for_a_thread():
    released = threading.Event()

    def work():
        released.wait()
        return threading.current_thread()

    with ThreadPool(2) as pool:
        jobs = [pool.submit(work) for _ in range(5)]
        released.set()

    assert len({job.result() for job in jobs}) <= 2
