"""Watches what the run record lacks: the machine's load, and the API as a client sees it."""

import asyncio
import contextlib
import time

import psutil

from agent.validation.io.load import read_overload
from cli.errors import CliError
from cli.io.client import Client
from hvlab.io.leader import leads
from lab.process.clock import steady_time
from lab.scenarios.judged.causes import Interval
from lab.scenarios.judged.verdicts import STAND_MAX_S

INTERVAL_S = 0.25
IDLE_MIN_S = INTERVAL_S / 5
LATE_MAX_S = 1.0
"""A timer that is this late shows that the machine stood still, whatever its load."""

LOOK_BACK_S = 5.0
"""A lease that ends under load has its effects a little later."""


class LoadMonitor:
    def __init__(self) -> None:
        self._samples: list[tuple[float, str, float]] = []

    async def run(self) -> None:
        while True:
            began_s = time.monotonic()
            idle_before_s = psutil.cpu_times().idle
            await asyncio.sleep(INTERVAL_S)
            late_s = time.monotonic() - began_s - INTERVAL_S
            # The load average stays high for minutes after the processors have time again.
            had_time = psutil.cpu_times().idle - idle_before_s > IDLE_MIN_S
            self.add(steady_time(), "" if had_time else read_overload(), late_s=late_s)

    def add(self, at_s: float, overload: str, *, late_s: float) -> None:
        self._samples.append((at_s, overload, late_s))

    def overload(self, during: Interval) -> str:
        """Describe the overload in this time, or return "" if there was none."""
        loads = []
        for at_s, overload, late_s in self._samples:
            if during[0] - LOOK_BACK_S <= at_s <= during[1] + late_s:
                if late_s > LATE_MAX_S:
                    return f"a timer was {late_s:.1f} s late"
                loads.append(overload)
        overloads = [load for load in loads if load]
        return overloads[-1] if 2 * len(overloads) > len(loads) else ""


class ApiMonitor:
    """A client that stays, as `hvlab status --watch` does, and notes when no leader answers it."""

    def __init__(self, api: Client) -> None:
        self._api = api
        self._answered_s = steady_time()
        self._outages: list[Interval] = []

    @property
    def outages(self) -> list[Interval]:
        return [*self._outages, (self._answered_s, steady_time())]

    async def run(self) -> None:
        while True:
            with contextlib.suppress(CliError):
                if leads(await self._api.get("/status/summary")):
                    if steady_time() - self._answered_s > STAND_MAX_S:
                        self._outages = self.outages
                    self._answered_s = steady_time()
            await asyncio.sleep(INTERVAL_S)
