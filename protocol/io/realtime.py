"""For the few milliseconds in which a guest stands, those whom it waits for come first.

They run under Linux's real-time policy then (decision 0050), which takes CAP_SYS_NICE or an
RLIMIT_RTPRIO of 3. Without those, and for a program that was given another policy than the usual
one, nothing here does anything.
"""

import asyncio
import concurrent.futures
import contextlib
import enum
import os
import threading

HASTE_S_MAX = 0.02
"""A switch that takes longer goes on like all other work: heartbeats need the processors, too."""

THIS_THREAD = 0

# What is started in haste has none of it. Only the privileged could take that flag away again.
_HASTY = os.SCHED_FIFO | os.SCHED_RESET_ON_FORK
_USUAL = os.SCHED_OTHER | os.SCHED_RESET_ON_FORK


class Precedence(enum.IntEnum):
    """The higher comes first: a loop must be able to end the haste of its threads."""

    THREAD = 1
    LOOP = 2
    WORKER = 3


def hasten(thread_id: int, precedence: Precedence) -> bool:
    """Whether that thread, of whichever process, comes before usual ones now; until `ease`."""
    try:
        if os.sched_getscheduler(thread_id) not in (os.SCHED_OTHER, _USUAL):
            return False
        os.sched_setscheduler(thread_id, _HASTY, os.sched_param(precedence))
    except OSError:  # it is not allowed, or the thread has ended
        return False
    return True


def ease(thread_id: int) -> None:
    """Undo `hasten`, and nothing else."""
    with contextlib.suppress(OSError):
        if os.sched_getscheduler(thread_id) == _HASTY:
            os.sched_setscheduler(thread_id, _USUAL, os.sched_param(0))


def may_hasten() -> bool:
    """Whether this process is allowed to; it is tried, in a thread that ends with that."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        return pool.submit(hasten, THIS_THREAD, max(Precedence)).result()


class Haste:
    """Of this process: of the event loop that uses it, and of the threads beside that."""

    def __init__(self, longest_s: float = HASTE_S_MAX) -> None:
        self._longest_s = longest_s
        self._is_awaited = False
        self._timer: asyncio.TimerHandle | None = None

    def follow(self, is_awaited: bool) -> None:
        """Say whether a guest waits for this process, as often as you like; at the end, no."""
        if is_awaited == self._is_awaited:
            return
        self._is_awaited = is_awaited
        if not is_awaited:
            self._end()
        elif hasten(THIS_THREAD, Precedence.LOOP):
            self._timer = asyncio.get_running_loop().call_later(self._longest_s, self._end)
            for other in _other_threads():
                hasten(other, Precedence.THREAD)

    def _end(self) -> None:
        if self._timer is None:
            return
        self._timer.cancel()
        self._timer = None
        for thread_id in (*_other_threads(), THIS_THREAD):  # this one last, or it would wait
            ease(thread_id)


def _other_threads() -> list[int]:
    this = threading.get_native_id()
    return [found for one in threading.enumerate() if (found := one.native_id) and found != this]
