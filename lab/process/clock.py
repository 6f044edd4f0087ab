"""This process's steady time: the wall clock as it was at the start, advanced by CLOCK_BOOTTIME.

A run record, and everything that is compared with it, is in this time. So a step of the wall clock
changes neither the order of two observations nor the time between them.
"""

from collections.abc import Mapping
from typing import Any

from protocol.io.clock import WallClockWatch, boottime, wall_offset_s

STEADY_OFFSET_S = wall_offset_s()
"""The steady time minus CLOCK_BOOTTIME."""

_wall_clock = WallClockWatch()
_steps: list[tuple[float, float]] = []
"""When `steady_time` noticed each step of the wall clock, and its size."""


def steady_time() -> float:
    now_s = boottime() + STEADY_OFFSET_S
    if step_s := _wall_clock.take_step_s():
        _steps.append((now_s, step_s))
    return now_s


def to_timestamp(steady_s: float) -> float:
    """Return what the wall clock showed at a past steady time."""
    return steady_s + sum(step_s for noticed_s, step_s in _steps if noticed_s <= steady_s)


def cluster_shift_s(status: Mapping[str, Any]) -> float:
    """Return what to add to the steady time of a cluster on this machine to get this process's."""
    return STEADY_OFFSET_S - float(status["steady_offset_s"])
