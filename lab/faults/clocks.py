"""Clock faults: a node's clock drifts by the maximum that leases allow for."""

import asyncio
import contextlib
from dataclasses import dataclass, field

from cli.errors import Inconclusive
from lab.faults.clock_control import CLOCK_RATES, clock_of, turn
from lab.faults.interface import Fault, seen
from protocol.units import plural

RESTLESS_S = 0.5


@dataclass
class Fast(Fault):
    """Run a node's clock 1 % fast."""

    before: float | None = None

    @property
    def rate(self) -> float:
        return max(CLOCK_RATES)

    async def apply(self) -> None:
        self.before = turn(self.lab, self.victim, self.rate)

    async def verify(self) -> str:
        now = self._rate()
        if now != self.rate:
            raise Inconclusive(f"the clock of {self.victim} runs at {now}, not at {self.rate}")
        return f"its clock rate was {now:g}"

    async def heal(self) -> None:
        if self.before is not None:
            turn(self.lab, self.victim, self.before)

    async def verify_healed(self) -> None:
        if self.before is not None and self._rate() != self.before:
            raise Inconclusive(f"the clock of {self.victim} did not return to its previous rate")

    def _rate(self) -> float | None:
        page = clock_of(self.lab, self.victim)
        return None if page is None else page.rate


@dataclass
class Slow(Fast):
    """Run a node's clock 1 % slow."""

    @property
    def rate(self) -> float:
        return min(CLOCK_RATES)


@dataclass
class Restless(Fast):
    """Switch a node's clock between fast and slow twice a second."""

    turns: int = 0
    job: asyncio.Task[None] | None = field(default=None, repr=False)

    async def apply(self) -> None:
        await super().apply()
        self.job = asyncio.create_task(self._turn())

    async def _turn(self) -> None:
        while True:
            await asyncio.sleep(RESTLESS_S)
            self.turns += 1
            turn(self.lab, self.victim, CLOCK_RATES[self.turns % 2])

    async def verify(self) -> str:
        if self.job is None or self.job.done():
            raise Inconclusive(f"the clock of {self.victim} stopped oscillating")
        await seen(f"the clock rate of {self.victim} did not change", lambda: self.turns > 0)
        return f"its clock rate changed {plural(self.turns, 'time')}"

    async def heal(self) -> None:
        if self.job is not None:
            self.job.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self.job
        await super().heal()
