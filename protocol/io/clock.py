"""CLOCK_BOOTTIME: the clock of leases, which all processes of a machine share.

Agents read it through `agent.io.clock`, which can apply an injected clock drift.
"""

import time


def boottime_ns() -> int:
    """Return the nanoseconds since boot, including time spent suspended."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def boottime() -> float:
    """Return the seconds since boot, including time spent suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)
