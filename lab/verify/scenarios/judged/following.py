"""Paces a live run by the simulated run of the same script.

Live timing differs from simulated timing, so lines do not run at their stated times. Before each
line, and at the end, the runner waits until the lab reaches the state that the simulation had at
that point: VM owners, guest placement, view members, migration decisions and the witness's holder.
"""

import asyncio
import contextlib
import itertools
import math
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from cli.errors import Inconclusive, RequestRefused, Unreachable
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Request
from lab.common.errors import LabError
from lab.common.polling import Poll, until
from lab.deploy.cluster import Cluster
from lab.faults import witness_folders
from lab.faults.active import ActiveFaults
from lab.topology.parts import WITNESS_KINDS as WITNESS_OF
from lab.topology.topology import load_topology
from lab.verify.scenarios.history import ExecutedCommand, History, undo_commands
from lab.verify.scenarios.judged.live_runs import RunPlan, full_history
from lab.verify.scenarios.judged.runner import ScheduleRunner
from lab.verify.scenarios.judged.schedule import Schedule
from lab.verify.scenarios.lab_state import END, LabState
from lab.verify.scenarios.live.lab import DISK_BYTES, WITNESS, guest_for, migration_options_for
from lab.verify.scenarios.live.operations import send_request
from lab.verify.scenarios.live.speed import faster_command
from lab.verify.scenarios.live.triggers import TIMEOUT_S, TriggerMissed, TriggerWaiter
from lab.verify.scenarios.metrics import PLANNED_CAUSES
from lab.verify.scenarios.repeats import RepeatingTriggers
from lab.verify.scenarios.requests import RequestContext, build_request
from lab.verify.scenarios.results import SimulatedRun
from lab.verify.scenarios.script import Line
from lab.verify.scenarios.simulated.settling import QUIET_LEASES
from protocol.names import AttemptId, QuorumMode, Step, Witness, WitnessKind

POLL_INTERVAL_S = 0.05
BATCH_WINDOW_S = 1.0
"""Lines at most this far apart run back to back, without waiting for a state in between."""

HIT_TIMEOUT_S = 2.0
AT_END = "the end"
RETRY_STATUSES = (404, 409, 503)
"""HTTP statuses to retry. The simulated cluster accepted the request, so it may just be early."""

WITNESS_KINDS = {"disk": WitnessKind.DISK, "share": WitnessKind.SHARE}

Checkpoint = Callable[[Cluster], Awaitable[None]]


class FollowingPlan(RunPlan):
    """A run that fails unless it passes through the states of the simulated one."""

    def __init__(self, reference: SimulatedRun, checkpoints: Mapping[str, Checkpoint]) -> None:
        """`checkpoints` maps the text of a command, or `AT_END`, to a callback. It is called before
        that command, once the lab has reached the expected state.
        """
        super().__init__(reference.seed, Schedule(()))
        self.script = reference.script
        self._reference = reference
        self._checkpoints = checkpoints
        self._end: LabState | None = None

    async def drive(self, runner: ScheduleRunner) -> None:
        simulated = self._reference.result.history
        runner.judged.planned_stops = {
            (each.vm, each.kind)
            for each in (simulated.disruptions if simulated else ())
            if each.cause in PLANNED_CAUSES
        }
        runner.judged.expects_guests = bool(simulated and simulated.spans)
        if _ends_degraded(self._reference):  # the simulated state says how it must end
            runner.judged.must_end_healthy = False
        await runner.judge(self._follow(runner))

    async def _follow(self, runner: ScheduleRunner) -> None:
        try:
            self._end = await _Follower(self._reference, runner).run(self._checkpoints)
        except (TriggerMissed, Inconclusive):
            raise
        except LabError as error:
            runner.judged.failures.append(str(error))

    async def history(self, runner: ScheduleRunner) -> History:
        """As in the simulation, it has the events of the lab's start."""
        history = await full_history(runner)
        return replace(history, end=self._end or history.end)


def _ends_degraded(reference: SimulatedRun) -> bool:
    """Return whether the script or its topology leaves something out of service on purpose."""
    topology = reference.script.topology
    if topology is not None and topology.condition != type(topology.condition)():
        return True
    owed = set[str]()
    for line in reference.executed:
        command = " ".join(line.command)
        owed.discard(command)
        owed.update(undo_commands(command)[:1])
    return bool(owed) or reference.script.has_command("offline")


class _Follower:
    """Starts each line in its simulated state. Raises LabError if the lab does not reach it."""

    def __init__(self, reference: SimulatedRun, runner: ScheduleRunner) -> None:
        self.script = reference.script
        self.expected_states = reference.states
        self.runner = runner
        self.cluster = runner.cluster
        self.observer = runner.observer
        self.activities = runner.judged.activities
        self.faults = runner.faults
        self.faults.timeout_s = TIMEOUT_S
        self.triggers = TriggerWaiter(self.cluster, self.observer, self.faults)
        self.repeats = RepeatingTriggers(self.script.lines, reference.executed, reference.seed)
        self.timeout_s = TIMEOUT_S
        if self.script.topology is not None and reference.result.history is not None:
            self.timeout_s += reference.result.history.duration_s / self.script.speed
        self._unproven: dict[int, tuple[int, Line]] = {}
        """The number and line of each `fault` command that must still hit something, by its id."""

    async def run(self, checkpoints: Mapping[str, Checkpoint]) -> LabState:
        last_s, tried = -math.inf, 0
        for number, lines in group_lines(self.script.lines):
            when = lines[0].when
            if lines[0].repeats:
                continue
            if not isinstance(when, float):
                async with self.triggers.at(when):
                    for line in lines:
                        await self._execute_all([line])
                self.activities.follow_fault_list()  # the trigger may have paused the leader
                continue
            if when - last_s > BATCH_WINDOW_S:
                await self._run_repeats(lines[0])
                if self.script.topology is not None:
                    await self._let_react((when - max(last_s, 0)) / self.script.speed)
                state = await self.wait_for_state(self.expected_states[number], lines[0].text)
                if self.script.needs_clients:
                    await self.runner.clients.add(state.running_on)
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
        await self._require_hits(list(self._unproven))
        return end

    async def _let_react(self, at_most_s: float = math.inf) -> None:
        """Give the lab the time to notice a fault: the expected state may be the current one."""
        timing = load_topology(self.cluster.lab.topology_path).clocks
        async for _ in Poll(min(at_most_s, QUIET_LEASES * timing.grant_s), POLL_INTERVAL_S):
            self.runner.checker.check()

    async def _run_repeats(self, before: Line | None) -> None:
        """Run repeating lines until they have fired as often as in simulation before the line
        `before`.
        """

        async def probe() -> bool | None:
            if self.repeats.are_done(before):
                return True
            with contextlib.suppress(Unreachable):  # no leader at the moment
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
        await asyncio.gather(*map(self._execute, lines))

    async def _execute(self, line: Line) -> None:
        runner = self.runner
        short_verb = " ".join(line.command)
        await self._require_hits(
            [
                fault_id
                for fault_id, (_, fault) in self._unproven.items()
                if short_verb in undo_commands(" ".join(fault.command))
            ]
        )
        number = len(runner.commands)
        runner.note(line.text)
        runner.commands.append(ExecutedCommand(runner.now_s, line.text, short_verb=short_verb))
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
        if (request := build_request(tokens, context)) is not None:
            await self.activities.send(tokens, partial(self._send, tokens, request), number)
            if number in self.activities.ineffective:
                raise LabError(self.activities.ineffective[number])
            if tokens[0] == "online":  # the state does not show which nodes have the volume yet
                await self._let_react()
            return
        earlier = set(self.faults.waiting)
        await runner.execute_fault(tokens)
        if line.translation is not None:
            self._unproven |= dict.fromkeys(self.faults.waiting.keys() - earlier, (number, line))

    async def _require_hits(self, fault_ids: Sequence[int]) -> None:
        """The lab may be in the next state at once, so give each fault a moment to take effect."""
        for fault_id in fault_ids:
            number, _ = self._unproven.pop(fault_id)
            async for _poll in Poll(HIT_TIMEOUT_S, POLL_INTERVAL_S):
                if await ActiveFaults(self.cluster.lab).has_hit(fault_id):
                    break
            else:
                self.activities.ineffective[number] = f"it hit no {self.faults.waiting[fault_id]}"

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
