"""Samples whether this machine is too busy for a timeout to say anything about the cluster."""

import asyncio

import psutil

from agent.validation.io.load import read_overload
from protocol.io.clock import boottime

INTERVAL_S = 0.25
IDLE_MIN_S = INTERVAL_S / 5
LATE_MAX_S = 1.0
"""A timer that is this late shows that the machine stood still, whatever its load."""


async def sample_load() -> tuple[str, float]:
    """Wait one interval. Return a description of any overload, and how late the timer was."""
    began_s = boottime()
    idle_before_s = psutil.cpu_times().idle
    await asyncio.sleep(INTERVAL_S)
    late_s = boottime() - began_s - INTERVAL_S
    # The load average stays high for minutes after the processors have time again.
    had_time = psutil.cpu_times().idle - idle_before_s > IDLE_MIN_S
    return "" if had_time else read_overload(), late_s
