"""Watches the machine's load, and the API as a client sees it."""

import asyncio
import contextlib

from cli.errors import CliError
from cli.io.client import Client
from lab.process.clock import steady_time
from lab.verify.checker.causes import Interval
from lab.verify.recording.load import INTERVAL_S, LATE_MAX_S, sample_load
from lab.verify.scenarios.judged.verdicts import STAND_MAX_S
from protocol.client.io.leader import leads

LOOK_BACK_S = 5.0
"""A lease that ends under load has its effects a little later."""


class LoadMonitor:
    def __init__(self) -> None:
        self._samples: list[tuple[float, str, float]] = []

    async def run(self) -> None:
        while True:
            overload, late_s = await sample_load()
            self.add(steady_time(), overload, late_s=late_s)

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
