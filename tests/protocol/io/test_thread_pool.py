"""A job must not wait behind jobs that are waiting for it."""

import threading

import pytest

from protocol.io.thread_pool import ThreadPool


def test_jobs_that_wait_for_each_other_run_however_they_meet_idle_threads():
    barrier = threading.Barrier(3, timeout=10)

    with ThreadPool(8) as pool:
        for _ in range(300):
            pool.submit(int)  # its thread becomes idle just as the next jobs arrive
            jobs = [pool.submit(barrier.wait) for _ in range(3)]

            assert sorted(job.result() for job in jobs) == [0, 1, 2]


def test_jobs_in_turn_share_one_thread():
    with ThreadPool(8) as pool:
        threads = {pool.submit(threading.current_thread).result() for _ in range(50)}

    assert len(threads) == 1


def test_error_of_a_job_is_raised_by_its_future():
    with ThreadPool(1) as pool:
        failed = pool.submit(int, "one")
        later = pool.submit(int, "1")

    assert isinstance(failed.exception(), ValueError)
    assert later.result() == 1


def test_shutdown_can_cancel_queued_jobs_and_refuses_new_ones():
    started = threading.Event()
    released = threading.Event()
    pool = ThreadPool(1)
    running = pool.submit(lambda: started.set() or released.wait())
    queued = pool.submit(int)
    started.wait()

    pool.shutdown(wait=False, cancel_futures=True)
    released.set()
    pool.shutdown()

    assert running.result() is True
    assert queued.cancelled()
    with pytest.raises(RuntimeError, match="after shutdown"):
        pool.submit(int)


def test_threads_of_a_dropped_pool_end():
    thread = ThreadPool(1).submit(threading.current_thread).result()

    thread.join(10)

    assert not thread.is_alive()


def test_jobs_beyond_the_limit_wait_for_a_thread():
    released = threading.Event()

    def work():
        released.wait()
        return threading.current_thread()

    with ThreadPool(2) as pool:
        jobs = [pool.submit(work) for _ in range(5)]
        released.set()

    assert len({job.result() for job in jobs}) <= 2
