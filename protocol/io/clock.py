"""CLOCK_BOOTTIME: the clock of leases and durations, which all processes of a machine share.

Agents read it through `agent.io.clock`, which can apply an injected clock drift.
"""

import time
from pathlib import Path

from protocol.timestamps import STEP_MIN_S


def boottime_ns() -> int:
    """Return the nanoseconds since boot, including time spent suspended."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def boottime() -> float:
    """Return the seconds since boot, including time spent suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def boot_id() -> str:
    """Return the kernel's boot id. Times since boot are comparable only within one boot."""
    return Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()


def wall_offset_s() -> float:
    """Return the wall clock minus CLOCK_BOOTTIME. Only a step changes it: NTP slews both."""
    # Being preempted between the two readings can only make the difference smaller.
    return max(time.time() - boottime() for _ in range(5))


class WallClockWatch:
    """Detects steps of the wall clock."""

    def __init__(self) -> None:
        self._offset_s = wall_offset_s()

    def take_step_s(self) -> float:
        """Return by how much the clock has stepped since the last call; negative if backwards."""
        if abs(time.time() - boottime() - self._offset_s) < STEP_MIN_S:
            return 0.0  # a cheap check first, because this runs before each event
        step_s = wall_offset_s() - self._offset_s
        if abs(step_s) < STEP_MIN_S:
            return 0.0
        self._offset_s += step_s
        return step_s
