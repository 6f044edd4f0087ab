"""The runner that executes a script on real processes, using the simulated run as its reference.

Live timing differs from simulated timing, so lines do not run at their stated times. Before each
line, and at the end, the runner waits until the lab reaches the state that the simulation had at
that point: VM owners, guest placement, view members, migration decisions and the witness's holder.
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
from lab.polling import Poll, until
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
"""Lines at most this far apart run back to back, without waiting for a state in between."""

AT_END = "the end"
NOT_YET = (404, 409, 503)
"""HTTP statuses to retry. The simulated cluster accepted the request, so it may just be early."""

KINDS = {"disk": WitnessKind.DISK, "share": WitnessKind.SHARE}

Look = Callable[[Cluster], Awaitable[None]]


@dataclass
class LiveStory:
    """Runs one script on one live lab. Raises LabError if an expected state is not reached."""

    script: Script
    standings: Mapping[int, Standing]
    """The simulated state before each timed line, by line index, and at `END`."""

    done: Sequence[Line]
    """The lines in the order in which the simulation ran them."""

    seed: int
    """The seed of the simulated run."""

    cluster: Cluster
    note: Callable[[str], None] = lambda _words: None
    """Called with each command as it runs."""

    def __post_init__(self) -> None:
        self.faults = LiveFaults(self.cluster, WITHIN_S)
        self.seen = Looks(self.cluster)
        self.moments = LiveMoments(self.cluster, self.seen, self.faults)
        self.clients = LiveClients(self.cluster)
        self.repeats = Repeats(self.script.lines, self.done, self.seed)

    async def play(self, looks: Mapping[str, Look] | None = None) -> History:
        """Run the script and return its history.

        `checkpoints` maps the text of a command, or `AT_END`, to a callback. It is called before
        that command, once the lab has reached the expected state.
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
                if self.moments.newest > tried:  # `storage-fails` applies to one attempt only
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
        """Run repeating lines until they have fired as often as in simulation before the line
        `before`.
        """

        async def look() -> bool | None:
            if self.repeats.are_done(before):
                return True
            with contextlib.suppress(NoApi):  # no leader at the moment
                for line in self.repeats.due(await self.seen.sight()):
                    await self._do_all([line])
            return None

        await until("a repeating trigger did not fire as often as in simulation", look, WITHIN_S)

    async def stand(self, wanted: Standing, before: str) -> Standing:
        """Wait until the lab matches the expected state, and return its actual state."""
        anywhere = self.script.anywhere
        blurred = wanted.without_places(anywhere)
        async for _ in Poll(WITHIN_S, LOOK_EVERY_S):
            now = self.seen.guests()
            blurred_now = now.without_places(anywhere)
            if (blurred_now.runs, blurred_now.copies) == (blurred.runs, blurred.copies):
                rows, holder = await self.seen.told()
                now = replace(now, rows=rows, holder=holder)
                if now.without_places(anywhere).is_like(blurred):
                    return now
        raise LabError(
            f"the lab did not reach the simulated state before {before!r} within "
            f"{WITHIN_S:g} s:\n  live      {now}\n  simulated {wanted}"
        )

    # ---- commands

    async def _do_all(self, lines: Sequence[Line]) -> None:
        for line in lines:
            self.note(line.words)
            self.seen.note(line.words)
        doing = asyncio.gather(*[self._do(line) for line in lines])
        # Some commands take a second. Keep sampling meanwhile, or a guest that restarts in that
        # time would seem to have been down throughout.
        try:
            while not doing.done():
                await asyncio.wait([doing], timeout=LOOK_EVERY_S)
                self.seen.guests()
        finally:  # on cancellation, cancel the commands too and discard their errors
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
        """Send a request, and retry while the cluster is not ready for it."""
        if isinstance(order, MigrateVm) and order.target:
            # A refusal would use up an attempt number.
            await self.cluster.until_node(order.target, "Up", WITHIN_S)
        async for _ in Poll(WITHIN_S, LOOK_EVERY_S):
            try:
                answer = await put(self.cluster.api, order)
            except Declined as exc:
                if exc.status not in NOT_YET:
                    raise
                refusal = exc
            else:
                if isinstance(order, MigrateVm):
                    self.moments.newest = int(answer["attempt"])
                return
        raise refusal


def moments(lines: Sequence[Line]) -> Iterator[tuple[int, list[Line]]]:
    """Yield groups of lines that run concurrently, each with the index of its first line.

    A group consists of consecutive lines at the same migration step, or of kills or restarts at the
    same time.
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
