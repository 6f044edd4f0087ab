"""Find out whether other work leaves this machine enough processor time for a measurement."""

import asyncio
import os
from collections.abc import Callable

import psutil

from protocol.io.clock import boottime

SAMPLE_S = 0.15
SAMPLES_MAX = 3
FREE_SHARE_MIN = 0.75
"""Of two processors, one for each end of a migration."""

STOLEN_SHARE_MAX = 0.1
SATURATED_SHARE = 0.8
"""Of one processor. The relay and each end of a stream can use no more than one."""


def watch_idle_processors() -> Callable[[], float]:
    """Return a function that gives the mean number of idle processors since this call."""
    began_s = boottime()
    idle_before_s = _idle_s()
    return lambda: (_idle_s() - idle_before_s) / (boottime() - began_s)


async def free_processors() -> float:
    """Return how many processors are idle. Call it while nothing is being measured."""
    for _ in range(SAMPLES_MAX):  # the clean-up of the last run may not have ended
        idle_processors = watch_idle_processors()
        await asyncio.sleep(SAMPLE_S)
        if not is_busy(free := idle_processors()):
            break
    return free


def is_busy(free: float) -> bool:
    return free < FREE_SHARE_MIN * min(2, len(os.sched_getaffinity(0)))


def was_short_of_cpu(
    *, sender_share: float, free_around: float, free_during: float, is_local: bool, may_pace: bool
) -> bool:
    """Return whether a measurement shows that a migration lacked processor time.

    The source reports `sender_share`. The idle processors are this machine's, and say nothing about
    nodes elsewhere. A policy that `may_pace` its rounds can be slow by choice on a full machine.
    """
    if sender_share >= SATURATED_SHARE:
        return True
    has_used_one = free_around - free_during >= SATURATED_SHARE
    was_none_idle = free_during <= 1 - SATURATED_SHARE
    return is_local and (has_used_one or (was_none_idle and not may_pace))


def _idle_s() -> float:
    times = psutil.cpu_times(percpu=True)
    ours = os.sched_getaffinity(0)
    if max(ours) < len(times):  # otherwise the list is renumbered, as in some containers
        times = [times[number] for number in ours]
    return sum(processor.idle + processor.iowait for processor in times)
