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

from cli.errors import NoApi, RequestRefused
from cli.io.client import Client
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Request
from lab.cluster import Cluster
from lab.errors import LabError
from lab.faults import witness_folders
from lab.polling import Poll, until
from lab.recording.background import recording_guests
from lab.recording.clients import LiveClients
from lab.scenarios.history import History
from lab.scenarios.lab_state import END, LabState
from lab.scenarios.live.faults import LiveFaults
from lab.scenarios.live.lab import DISK_BYTES, WITNESS, guest_for, migration_options_for
from lab.scenarios.live.observe import LabObserver
from lab.scenarios.live.operations import send_request
from lab.scenarios.live.speed import faster_command
from lab.scenarios.live.triggers import TIMEOUT_S, TriggerWaiter
from lab.scenarios.repeats import RepeatingTriggers
from lab.scenarios.requests import RequestContext, build_request
from lab.scenarios.script import Line, Script
from lab.scenarios.simulated.settling import QUIET_LEASES
from lab.topology.parts import WITNESS_KINDS as WITNESS_OF
from lab.topology.topology import load_topology
from protocol.names import AttemptId, QuorumMode, Step, Witness, WitnessKind

POLL_INTERVAL_S = 0.05
BATCH_WINDOW_S = 1.0
"""Lines at most this far apart run back to back, without waiting for a state in between."""

LAST_REPLY_TIMEOUT_S = 3.0
AT_END = "the end"
RETRY_STATUSES = (404, 409, 503)
"""HTTP statuses to retry. The simulated cluster accepted the request, so it may just be early."""

WITNESS_KINDS = {"disk": WitnessKind.DISK, "share": WitnessKind.SHARE}

Checkpoint = Callable[[Cluster], Awaitable[None]]


@dataclass
class LiveScenarioRunner:
    """Runs one script on one live lab. Raises LabError if an expected state is not reached."""

    script: Script
    expected_states: Mapping[int, LabState]
    """The simulated state before each timed line, by line index, and at `END`."""

    executed: Sequence[Line]
    """The lines in the order in which the simulation ran them."""

    seed: int
    """The seed of the simulated run."""

    cluster: Cluster
    note: Callable[[str], None] = lambda _text: None
    """Called with each command as it runs."""

    timeout_s: float = TIMEOUT_S
    """How long the lab may take to reach an expected state."""

    def __post_init__(self) -> None:
        self.faults = LiveFaults(self.cluster, TIMEOUT_S)
        self.observer = LabObserver(self.cluster)
        self.triggers = TriggerWaiter(self.cluster, self.observer, self.faults)
        self.clients = LiveClients(self.cluster)
        self.repeats = RepeatingTriggers(self.script.lines, self.executed, self.seed)

    async def run(self, checkpoints: Mapping[str, Checkpoint] | None = None) -> History:
        """Run the script and return its history.

        `checkpoints` maps the text of a command, or `AT_END`, to a callback. It is called before
        that command, once the lab has reached the expected state.
        """
        lab = self.cluster.lab
        api = Client(",".join(coordinator.api for coordinator in lab.coordinators))
        async with contextlib.aclosing(self.clients):
            async with recording_guests(lab, api, self.observer.on_line):
                end = await self._run(checkpoints or {})
            history = await self.observer.history(end, await self.clients.disruptions())
            if self.script.needs_clients:
                return replace(history, clients=await self.clients.waits())
        return history

    async def _run(self, checkpoints: Mapping[str, Checkpoint]) -> LabState:
        last_s, tried = -math.inf, 0
        for number, lines in group_lines(self.script.lines):
            when = lines[0].when
            if lines[0].repeats:
                continue
            if not isinstance(when, float):
                async with self.triggers.at(when):
                    for line in lines:
                        await self._execute_all([line])
                continue
            if when - last_s > BATCH_WINDOW_S:
                await self._run_repeats(lines[0])
                if self.script.topology is not None:
                    await self._let_react((when - max(last_s, 0)) / self.script.speed)
                state = await self.wait_for_state(self.expected_states[number], lines[0].text)
                if self.script.needs_clients:
                    await self.clients.add(state.running_on)
                last_s = when
                if (
                    self.triggers.newest_attempt > tried
                ):  # `storage-fails` applies to one attempt only
                    await self.faults.unblock_storage()
                    tried = self.triggers.newest_attempt
            for line in lines:
                if line.text in checkpoints:
                    await checkpoints[line.text](self.cluster)
            await self._execute_all(lines)
        await self._run_repeats(None)
        if self.script.ends_settled:
            await self._let_react()
        end = await self.wait_for_state(self.expected_states[END], AT_END)
        if AT_END in checkpoints:
            await checkpoints[AT_END](self.cluster)
        if self.script.needs_clients:
            await self.clients.add(end.running_on)
            with contextlib.suppress(LabError):  # the account shows whose outage has not ended
                await self.clients.wait_for_replies(LAST_REPLY_TIMEOUT_S)
        return end

    async def _let_react(self, at_most_s: float = math.inf) -> None:
        """Give the lab the time to notice a fault: the expected state may be the current one."""
        timing = load_topology(self.cluster.lab.topology_path).clocks
        async for _ in Poll(min(at_most_s, QUIET_LEASES * timing.grant_s), POLL_INTERVAL_S):
            self.observer.raise_on_overlap()

    async def _run_repeats(self, before: Line | None) -> None:
        """Run repeating lines until they have fired as often as in simulation before the line
        `before`.
        """

        async def probe() -> bool | None:
            if self.repeats.are_done(before):
                return True
            with contextlib.suppress(NoApi):  # no leader at the moment
                for line in self.repeats.due(await self.observer.observe()):
                    await self._execute_all([line])
            return None

        await until("a repeating trigger did not fire as often as in simulation", probe, TIMEOUT_S)

    async def wait_for_state(self, expected: LabState, before: str) -> LabState:
        """Wait until the lab matches the expected state, and return its actual state."""
        any_node_vms = self.script.any_node_vms
        masked = expected.mask_placement(any_node_vms)
        async for _ in Poll(self.timeout_s, POLL_INTERVAL_S):
            now = self.observer.sample_guests()
            masked_now = now.mask_placement(any_node_vms)
            if (masked_now.running_on, masked_now.copies) == (masked.running_on, masked.copies):
                rows, holder = await self.observer.fetch_stored_state()
                now = replace(now, stored=rows, witness_holder=holder)
                if now.mask_placement(any_node_vms).matches(masked):
                    if self.script.creates_linux_vms:
                        await self.observer.wait_for_boots()
                    return now
        raise LabError(
            f"the lab did not reach the simulated state before {before!r} within "
            f"{self.timeout_s:.0f} s:\n  live      {now}\n  simulated {expected}"
        )

    # ---- commands

    async def _execute_all(self, lines: Sequence[Line]) -> None:
        for line in lines:
            self.note(line.text)
            self.observer.record_command(line.text)
        await asyncio.gather(*[self._execute(line) for line in lines])

    async def _execute(self, line: Line) -> None:
        tokens = faster_command(line.command, self.script.speed)
        newest = partial(AttemptId, self.triggers.newest_attempt)
        script = self.script
        context = RequestContext(
            spec=guest_for(script),
            witness_for=self._witness_for,
            newest_attempt=newest,
            migration_options=migration_options_for(script),
            volumes=script.volumes,
            disk_bytes=DISK_BYTES,
        )
        request = build_request(tokens, context)
        await (self.faults.execute(tokens) if request is None else self._send(tokens, request))

    def _witness_for(self, mode: QuorumMode) -> Witness | None:
        kind = WITNESS_OF.get(mode.value)
        if kind is None:
            return None
        path = self.cluster.lab.witness_path(WITNESS)
        if path not in witness_folders.offline(self.cluster.lab.state_dir):
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
        return Witness(WITNESS, WITNESS_KINDS[kind], str(path))

    async def _send(self, tokens: Sequence[str], request: Request) -> None:
        """Send a request, and retry while the cluster is not ready for it."""
        if isinstance(request, MigrateVm) and request.target:
            # A refusal would use up an attempt number.
            await self.cluster.wait_for_node(request.target, "Up", TIMEOUT_S)
        async for _ in Poll(TIMEOUT_S, POLL_INTERVAL_S):
            try:
                response = await send_request(self.cluster.api, tokens, request)
            except RequestRefused as exc:
                if exc.status not in RETRY_STATUSES:
                    raise
                refusal = exc
            else:
                if isinstance(request, MigrateVm):
                    self.triggers.newest_attempt = int(response["attempt"])
                return
        raise refusal


def group_lines(lines: Sequence[Line]) -> Iterator[tuple[int, list[Line]]]:
    """Yield groups of lines that run concurrently, each with the index of its first line.

    A group consists of consecutive lines at the same migration step, or of kills or restarts at the
    same time.
    """

    def group_key(numbered: tuple[int, Line]) -> tuple[object, object]:
        number, line = numbered
        if isinstance(line.when, Step):
            return line.when, ""
        verb = line.command[0]
        return line.when, verb if verb in ("kill", "restart") else number

    for _, group in itertools.groupby(enumerate(lines), group_key):
        together = list(group)
        yield together[0][0], [line for _, line in together]
