"""Chaos on a live lab: executes faults and operator commands while the record is checked online."""

import asyncio
import time
from collections.abc import Callable, Iterable
from typing import Protocol

from cli.errors import Inconclusive, ShellError
from coordinator.requests import Request
from lab.chaos.life import NOT_WELL
from lab.chaos.live_looks import ASK_S, complaints, looked
from lab.chaos.schedule import line_of, timed
from lab.chaos.seen import Seen
from lab.checker.finding import Contradiction
from lab.checker.record import Line
from lab.checker.watching import Watching
from lab.cluster import Cluster
from lab.errors import LabError
from lab.polling import Poll
from lab.scenarios.history import Deed
from lab.scenarios.live.faults import LiveFaults
from lab.scenarios.live.lab import CALM, DISK_BYTES, LEDGER
from lab.scenarios.live.operations import put
from lab.scenarios.orders import Stage, order_of
from lab.scenarios.script import Script
from protocol.io.clock import boottime
from protocol.names import AttemptId

LOOK_EVERY_S = 0.1
WELL_WITHIN_S = 60.0
SLOWLY = (("rate_bytes_per_s", 40_000_000),)
"""Slows the first round to 0.4 s, long enough to inject a fault during it."""


class Director(Protocol):
    """The source of the commands: a `ChaosGenerator`, or a `Replay` of a schedule."""

    is_over: bool
    healed_s: float

    @property
    def next_s(self) -> float: ...

    def first(self) -> list[str]: ...

    def lines(self, at_s: float, seen: Seen) -> list[str]: ...

    def reached(self, at_s: float, seen: Seen) -> list[str]: ...


class Broken(LabError):
    """An invariant was violated, which ends the run."""

    code = "broken"


class Judge:
    """Collects the lines of a record as they are written, and keeps the first violation of I1."""

    def __init__(self) -> None:
        self.lines: list[Line] = []
        self.found: Contradiction | None = None
        self._watching = Watching()

    def write(self, line: Line) -> None:
        self.lines.append(line)
        self.found = self.found or self._watching.see(line)

    def check(self) -> None:
        if self.found is not None:
            raise Broken(self.found.text)


class LiveChaos:
    """Drives one lab from its first VM until it is healthy again.

    Raises InvariantViolated on failure.
    """

    def __init__(
        self,
        cluster: Cluster,
        script: Script,
        director: Director,
        judge: Judge,
        note: Callable[[str], None],
    ) -> None:
        """`script` provides only the lab's configuration."""
        self.cluster, self.director, self.judge, self.note = cluster, director, judge, note
        self.schedule: list[str] = []
        self.deeds: list[Deed] = []
        self.vague: list[str] = []
        """Faults that could not be verified to have taken effect."""

        self._well_s: float | None = None
        self._faults = LiveFaults(cluster, ASK_S)
        self._began_s, self.began_wall_s = boottime(), time.time()
        self._seen = Seen()
        self._asking: set[asyncio.Task[None]] = set()
        guest = LEDGER if script.volumes else CALM
        what = (guest, lambda _mode: None, self._newest, SLOWLY)
        self._stage = Stage(*what, script.volumes, DISK_BYTES)

    @property
    def now_s(self) -> float:
        return boottime() - self._began_s

    async def play(self) -> None:
        try:
            await self._do_all(self.director.first())
            while not self.director.is_over:
                self.judge.check()
                await asyncio.sleep(LOOK_EVERY_S)
                await self._direct()
                await self._watch_peace()
        finally:
            for task in self._asking:
                task.cancel()
            await asyncio.gather(*self._asking, return_exceptions=True)
        await self._until_well()

    async def _direct(self) -> None:
        director, is_due = self.director, self.now_s >= self.director.next_s
        self._seen = await looked(self.cluster, self._seen, whole=is_due)
        await self._do_all(director.reached(self.now_s, self._seen))
        if is_due:
            await self._do_all(director.lines(self.now_s, self._seen))

    async def _watch_peace(self) -> None:
        """Record when the cluster first becomes healthy after the last fault has healed."""
        if self._well_s is None and self.now_s >= self.director.healed_s:
            self._well_s = None if await complaints(self.cluster) else self.now_s

    async def _until_well(self) -> None:
        async for _ in Poll(WELL_WITHIN_S, LOOK_EVERY_S):
            problems = await complaints(self.cluster)
            if not problems:
                return
            self.judge.check()
        after = f"{NOT_WELL} {WELL_WITHIN_S:.0f} s after all faults had healed"
        raise Broken(f"{after}: {'; '.join(problems)}")

    @property
    def settled_s(self) -> float:
        """The time from healing the last fault until the cluster was healthy."""
        return (self._well_s or self.now_s) - self.director.healed_s

    # ---- commands

    async def _do_all(self, lines: Iterable[str]) -> None:
        for text in lines:
            words = line_of(text).words
            self.schedule.append(timed(text, self.now_s))
            self.deeds.append(Deed(self.now_s, words))
            self.note(f"{self.now_s:8.3f} {words}")
            order = order_of(words.split(), self._stage)
            if order is None:
                await self._hurt(words)
            else:
                task = asyncio.create_task(self._ask(words, order))
                self._asking.add(task)
                task.add_done_callback(self._asking.discard)

    def _newest(self) -> AttemptId:
        return AttemptId(0 if self._seen.move is None else self._seen.move.attempt)

    async def _hurt(self, words: str) -> None:
        """Inject a fault. One that is no longer applicable is reported and skipped."""
        try:
            await self._faults.do(words.split())
        except Inconclusive as exc:
            self.vague.append(f"{words}: {exc}")
        except LabError as exc:
            self.note(f"         {words} was skipped: {exc}")

    async def _ask(self, words: str, order: Request) -> None:
        """Send an operator request. A refusal is reported, but is not a failure."""
        try:
            await put(self.cluster.api, order)
        except ShellError as exc:
            self.note(f"         {words} was refused: {exc}")
