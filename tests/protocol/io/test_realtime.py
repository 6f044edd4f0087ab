"""Real-time priority boost of the event loop and work threads, with a time limit."""

import asyncio
import os
import subprocess
import sys
import threading
from collections.abc import AsyncIterator

import pytest

from protocol.io.realtime import THIS_THREAD, BoostPriority, ProcessBoost, boost, can_boost, unboost
from protocol.io.threads import WorkThread

pytestmark = pytest.mark.skipif(not can_boost(), reason="real-time priority is not allowed here")

USUAL, WAIT_TIMEOUT_S = 0, 10.0
UNPRIVILEGED = """
import asyncio, os, resource
from protocol.io.realtime import ProcessBoost, can_boost

async def main():
    resource.setrlimit(resource.RLIMIT_RTPRIO, (0, 0))
    if os.getuid() == 0:
        os.setuid(65534)
    haste = ProcessBoost()
    haste.set_active(True)
    print(can_boost(), os.sched_getparam(0).sched_priority)
    haste.set_active(False)

import concurrent.futures.thread
asyncio.run(main())
"""


def precedence() -> int:
    return os.sched_getparam(THIS_THREAD).sched_priority


@pytest.fixture
async def thread() -> AsyncIterator[WorkThread]:
    """Yield a work thread that has already started."""
    made = WorkThread("test")
    await made.run(precedence)
    yield made
    await made.close()


@pytest.fixture
async def process_boost() -> AsyncIterator[ProcessBoost]:
    made = ProcessBoost(WAIT_TIMEOUT_S)
    yield made
    made.set_active(False)


async def test_boost_raises_loop_and_threads_only_while_active(
    thread: WorkThread, process_boost: ProcessBoost
) -> None:
    for _ in range(2):
        process_boost.set_active(True)
        assert precedence() > await thread.run(precedence) > USUAL

        process_boost.set_active(False)
        assert precedence() == await thread.run(precedence) == USUAL


async def test_boost_expires_despite_busy_thread_and_does_not_restart(
    thread: WorkThread,
) -> None:
    def work_while_in_haste() -> None:
        while precedence() != USUAL and not stop.is_set():
            pass

    process_boost, stop = ProcessBoost(0.001), threading.Event()
    process_boost.set_active(True)
    try:
        await asyncio.wait_for(thread.run(work_while_in_haste), WAIT_TIMEOUT_S)
        process_boost.set_active(True)
        assert precedence() == USUAL
    finally:
        stop.set()
        process_boost.set_active(False)


async def test_thread_started_during_boost_has_normal_priority(process_boost: ProcessBoost) -> None:
    process_boost.set_active(True)
    thread = WorkThread("late")

    assert await thread.run(precedence) == USUAL
    await thread.close()


async def test_boost_leaves_custom_scheduling_policy_unchanged(thread: WorkThread) -> None:
    def chosen() -> tuple[bool, int]:
        os.sched_setscheduler(THIS_THREAD, os.SCHED_BATCH, os.sched_param(0))
        is_hasty = boost(THIS_THREAD, BoostPriority.WORKER)
        unboost(THIS_THREAD)
        return is_hasty, os.sched_getscheduler(THIS_THREAD)

    assert await thread.run(chosen) == (False, os.SCHED_BATCH)


def test_boost_without_privilege_does_nothing() -> None:
    done = subprocess.run([sys.executable, "-c", UNPRIVILEGED], capture_output=True, text=True)

    assert (done.stdout, done.stderr) == ("False 0\n", "")
