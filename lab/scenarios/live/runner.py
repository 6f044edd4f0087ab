"""Plays the scripts of scenarios on real processes, and goes by what the simulation saw.

Clocks differ, so nothing is done at a time. Before each line the lab has to come to stand as the
simulated one stood at that line, and after the last one as it ended: who owns which VM and where
its guests are, who is in the view, what became of attempts, whose the witness is.
"""

import asyncio
import contextlib
import itertools
import math
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from cli.errors import Declined, NoApi
from coordinator.requests import MigrateVm, Request
from lab.cluster import Cluster
from lab.errors import LabError
from lab.polling import until
from lab.scenarios.history import History
from lab.scenarios.live.clients import LiveClients
from lab.scenarios.live.faults import LiveFaults
from lab.scenarios.live.lab import DISK_BYTES, WITNESS, guest_for, travel_for
from lab.scenarios.live.observe import Looks
from lab.scenarios.live.operations import put
from lab.scenarios.live.triggers import WITHIN_S, LiveMoments
from lab.scenarios.orders import Stage, order_of
from lab.scenarios.repeats import Repeats
from lab.scenarios.script import Line, Script
from lab.scenarios.standing import END, Standing
from lab.topology.parts import WITNESS_OF
from protocol.names import AttemptId, QuorumMode, Step, Witness, WitnessKind

LOOK_EVERY_S = 0.05
TOGETHER_S = 1.0
"""Lines that follow each other so closely are done one after the other, without a look between."""

AT_END = "its end"
NOT_YET = (404, 409, 503)
"""Answers to orders that the simulated cluster took: it may be a moment too early."""

KINDS = {"disk": WitnessKind.DISK, "share": WitnessKind.SHARE}

Look = Callable[[Cluster], Awaitable[None]]


@dataclass
class LiveStory:
    """One script on one lab. LabError says what did not come to be."""

    script: Script
    standings: Mapping[int, Standing]
    """How the simulated lab stood before the lines, by their number, and at the end."""

    done: Sequence[Line]
    """Its lines as they came in simulated time."""

    seed: int
    """Where chance began there."""

    cluster: Cluster
    note: Callable[[str], None] = lambda _words: None
    """Is told each line when it is carried out."""

    def __post_init__(self) -> None:
        self.faults = LiveFaults(self.cluster, WITHIN_S)
        self.seen = Looks(self.cluster)
        self.moments = LiveMoments(self.cluster, self.seen, self.faults)
        self.clients = LiveClients(self.cluster)
        self.repeats = Repeats(self.script.lines, self.done, self.seed)

    async def play(self, looks: Mapping[str, Look] | None = None) -> History:
        """All that became of it. `looks` are taken before the lines of these words, or AT_END,
        once all stands as it should.
        """
        async with contextlib.aclosing(self.clients):
            return await self._play(looks or {})

    async def _play(self, looks: Mapping[str, Look]) -> History:
        last_s, tried = -math.inf, 0
        for number, lines in moments(self.script.lines):
            when = lines[0].when
            if lines[0].repeats:
                continue
            if not isinstance(when, float):
                async with self.moments.at(when):
                    for line in lines:
                        await self._do_all([line])
                continue
            if when - last_s > TOGETHER_S:
                await self._repeat(lines[0])
                stands = await self.stand(self.standings[number], lines[0].words)
                if self.script.asks_clients:
                    await self.clients.join(stands.runs)
                last_s = when
                if self.moments.newest > tried:  # what was to fail once has
                    self.faults.mend_storage()
                    tried = self.moments.newest
            for line in lines:
                if line.words in looks:
                    await looks[line.words](self.cluster)
            await self._do_all(lines)
        await self._repeat(None)
        end = await self.stand(self.standings[END], AT_END)
        if AT_END in looks:
            await looks[AT_END](self.cluster)
        history = await self.seen.history(end)
        if self.script.asks_clients:
            return replace(history, client_gap_s=await self.clients.gap_s())
        return history

    async def _repeat(self, before: Line | None) -> None:
        """Do what comes again, until it came as often as it had before that line."""

        async def look() -> bool | None:
            if self.repeats.are_done(before):
                return True
            with contextlib.suppress(NoApi):  # nobody leads just now
                for line in self.repeats.due(await self.seen.sight()):
                    await self._do_all([line])
            return None

        await until("what comes again did not come as often as simulated", look, WITHIN_S)

    async def stand(self, wanted: Standing, before: str) -> Standing:
        """Wait until the lab stands as is wanted."""
        loop = asyncio.get_running_loop()
        give_up_at = loop.time() + WITHIN_S
        anywhere = self.script.anywhere
        blurred = wanted.without_places(anywhere)
        while True:
            now = self.seen.guests()
            blurred_now = now.without_places(anywhere)
            if (blurred_now.runs, blurred_now.copies) == (blurred.runs, blurred.copies):
                rows, holder = await self.seen.told()
                now = replace(now, rows=rows, holder=holder)
                if now.without_places(anywhere).is_like(blurred):
                    return now
            if loop.time() >= give_up_at:
                raise LabError(
                    f"before {before!r} it does not stand as simulated within {WITHIN_S:g} s:\n"
                    f"  live      {now}\n  simulated {wanted}"
                )
            await asyncio.sleep(LOOK_EVERY_S)

    # ---- what scripts do

    async def _do_all(self, lines: Sequence[Line]) -> None:
        for line in lines:
            self.note(line.words)
            self.seen.note(line.words)
        doing = asyncio.gather(*[self._do(line) for line in lines])
        # Some take a second: who does not look meanwhile takes a guest that began anew within it
        # for one that stood all the time.
        try:
            while not doing.done():
                await asyncio.wait([doing], timeout=LOOK_EVERY_S)
                self.seen.guests()
        finally:  # whoever stops this stops all of it, and hears of nothing that comes of that
            doing.cancel()
            await asyncio.gather(doing, return_exceptions=True)
        await doing

    async def _do(self, line: Line) -> None:
        words = line.command
        newest = partial(AttemptId, self.moments.newest)
        script = self.script
        usual = (guest_for(script), self._witness_of, newest, travel_for(script))
        stage = Stage(*usual, script.volumes, DISK_BYTES)
        order = order_of(words, stage)
        await (self.faults.do(words) if order is None else self._ask(order))

    def _witness_of(self, mode: QuorumMode) -> Witness | None:
        kind = WITNESS_OF.get(mode.value)
        if kind is None:
            return None
        path = self.cluster.lab.witness_path(WITNESS)
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        return Witness(WITNESS, KINDS[kind], str(path))

    async def _ask(self, order: Request) -> None:
        """As an operator who was told that it will be taken."""
        if isinstance(order, MigrateVm) and order.target:  # a refusal would be one attempt more
            await self.cluster.until_node(order.target, "Up", WITHIN_S)
        loop = asyncio.get_running_loop()
        give_up_at = loop.time() + WITHIN_S
        while True:
            try:
                answer = await put(self.cluster.api, order)
                break
            except Declined as exc:
                if exc.status not in NOT_YET or loop.time() >= give_up_at:
                    raise
            await asyncio.sleep(LOOK_EVERY_S)
        if isinstance(order, MigrateVm):
            self.moments.newest = int(answer["attempt"])


def moments(lines: Sequence[Line]) -> Iterator[tuple[int, list[Line]]]:
    """What belongs together, with the number of its first line: all that is done at a step; and
    nodes that die or return at one time, in any order.
    """

    def moment(numbered: tuple[int, Line]) -> tuple[object, object]:
        number, line = numbered
        if isinstance(line.when, Step):
            return line.when, ""
        how = line.command[0]
        return line.when, how if how in ("kill", "restart") else number

    for _, group in itertools.groupby(enumerate(lines), moment):
        together = list(group)
        yield together[0][0], [line for _, line in together]
