"""Clocks of nodes that run as far off as leases allow for."""

import asyncio
import contextlib
from dataclasses import dataclass, field

from cli.errors import Inconclusive
from lab.faults.clock_control import CLOCK_RATES, clock_of, turn
from lab.faults.interface import Fault, seen

RESTLESS_S = 0.5


@dataclass
class Fast(Fault):
    """A node's clock runs 1 % fast."""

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
        return f"its clock runs at {now:g}"

    async def heal(self) -> None:
        if self.before is not None:
            turn(self.lab, self.victim, self.before)

    async def verify_healed(self) -> None:
        if self.before is not None and self._rate() != self.before:
            raise Inconclusive(f"the clock of {self.victim} does not run as it did before")

    def _rate(self) -> float | None:
        page = clock_of(self.lab, self.victim)
        return None if page is None else page.rate


@dataclass
class Slow(Fast):
    """A node's clock runs 1 % slow."""

    @property
    def rate(self) -> float:
        return min(CLOCK_RATES)


@dataclass
class Restless(Fast):
    """A node's clock runs fast, then slow, then fast, twice a second."""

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
            raise Inconclusive(f"the clock of {self.victim} is not turned any more")
        await seen(f"the clock of {self.victim} was not turned", lambda: self.turns > 0)
        return f"its clock was turned {self.turns} times"

    async def heal(self) -> None:
        if self.job is not None:
            self.job.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self.job
        await super().heal()
