"""Reads what the host's kernel knows about its time stamp counter."""

import contextlib
import itertools
from pathlib import Path

from agent.vm.qemu.tsc import tsc_arguments

_CLOCK_SOURCES = Path("/sys/devices/system/clocksource/clocksource0/available_clocksource")


def host_tsc_arguments() -> list[str]:
    """See `tsc_arguments`. A sandbox that only imitates /proc/cpuinfo has no clock sources."""
    with contextlib.suppress(OSError):
        if "tsc" in _CLOCK_SOURCES.read_text(encoding="ascii").split():
            with Path("/proc/cpuinfo").open(encoding="utf-8") as lines:
                first = (line.partition(":") for line in itertools.takewhile(str.strip, lines))
                return tsc_arguments({key.strip(): value for key, _, value in first})
    return []
