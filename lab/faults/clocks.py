"""Clock faults: a node's clock drifts by the maximum that leases allow for."""

import asyncio
import contextlib
from dataclasses import dataclass, field

from cli.errors import Inconclusive
from lab.deploy.clock_control import open_clock, set_rate
from lab.faults.interface import Fault, wait_for_effect
from lab.topology.constants import CLOCK_RATES
from protocol.units import plural

OSCILLATION_INTERVAL_S = 0.5


@dataclass
class FastClock(Fault):
    """Run a node's clock 1 % fast."""

    previous_rate: float | None = None

    @property
    def rate(self) -> float:
        return max(CLOCK_RATES)

    async def apply(self) -> None:
        self.previous_rate = set_rate(self.lab, self.victim, self.rate)

    async def verify(self) -> str:
        now = self._current_rate()
        if now != self.rate:
            raise Inconclusive(f"the clock of {self.victim} runs at {now}, not at {self.rate}")
        return f"its clock rate was {now:g}"

    async def heal(self) -> None:
        if self.previous_rate is not None:
            set_rate(self.lab, self.victim, self.previous_rate)

    async def verify_healed(self) -> None:
        if self.previous_rate is not None and self._current_rate() != self.previous_rate:
            raise Inconclusive(f"the clock of {self.victim} did not return to its previous rate")

    def _current_rate(self) -> float | None:
        page = open_clock(self.lab, self.victim)
        return None if page is None else page.rate


@dataclass
class SlowClock(FastClock):
    """Run a node's clock 1 % slow."""

    @property
    def rate(self) -> float:
        return min(CLOCK_RATES)


@dataclass
class OscillatingClock(FastClock):
    """Switch a node's clock between fast and slow twice a second."""

    changes: int = 0
    task: asyncio.Task[None] | None = field(default=None, repr=False)

    async def apply(self) -> None:
        await super().apply()
        self.task = asyncio.create_task(self._oscillate())

    async def _oscillate(self) -> None:
        while True:
            await asyncio.sleep(OSCILLATION_INTERVAL_S)
            self.changes += 1
            set_rate(self.lab, self.victim, CLOCK_RATES[self.changes % 2])

    async def verify(self) -> str:
        if self.task is None or self.task.done():
            raise Inconclusive(f"the clock of {self.victim} stopped oscillating")
        await wait_for_effect(
            f"the clock rate of {self.victim} did not change", lambda: self.changes > 0
        )
        return f"its clock rate changed {plural(self.changes, 'time')}"

    async def heal(self) -> None:
        if self.task is not None:
            self.task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self.task
        await super().heal()
