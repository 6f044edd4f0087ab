"""Chaos on a live lab: executes faults and operator commands while the record is checked online."""

import asyncio
import math
import time
from collections.abc import Callable, Iterable
from typing import Protocol

from cli.errors import CliError, Inconclusive
from coordinator.requests import Request
from lab.checker.finding import Counterexample
from lab.checker.online import SingleCopyMonitor
from lab.checker.record import Line
from lab.cluster import Cluster
from lab.errors import LabError
from lab.polling import Poll
from lab.scenarios.history import ExecutedCommand
from lab.scenarios.judged.judged_run import JudgedRun
from lab.scenarios.judged.live_state import REQUEST_TIMEOUT_S, fetch_snapshot, health_problems
from lab.scenarios.judged.result import UNHEALTHY
from lab.scenarios.judged.schedule import parse_schedule_line, with_fire_time
from lab.scenarios.judged.snapshot import ClusterSnapshot
from lab.scenarios.live.faults import LiveFaults
from lab.scenarios.live.lab import DISK_BYTES, LEDGER_GUEST, LIGHT_GUEST, guest_for
from lab.scenarios.live.observe import LabObserver
from lab.scenarios.live.operations import send_request
from lab.scenarios.live_commands import Recover, parse_live_command
from lab.scenarios.requests import RequestContext, build_request
from lab.scenarios.script import Script
from protocol.io.clock import boottime
from protocol.names import AttemptId

POLL_INTERVAL_S = 0.1
RECOVERY_TIMEOUT_S = 60.0
HARMLESS_VERBS = ("vm", "start", "migrate", "move", "redirect", "direct", "sync")
SLOW_MIGRATION = (("rate_bytes_per_s", 40_000_000),)
"""Slows the first round to 0.4 s, long enough to inject a fault during it."""


class CommandSource(Protocol):
    """The source of the commands: a `ChaosGenerator`, or a `Replay` of a schedule."""

    is_over: bool
    healed_s: float

    @property
    def next_s(self) -> float: ...

    def initial_lines(self) -> list[str]: ...

    def due_lines(self, at_s: float, snapshot: ClusterSnapshot) -> list[str]: ...

    def step_lines(self, at_s: float, snapshot: ClusterSnapshot) -> list[str]: ...


class InvariantViolated(LabError):
    """An invariant was violated, which ends the run."""

    code = "broken"


class OnlineChecker:
    """Collects the lines of a record as they are written, and keeps the first violation of I1."""

    def __init__(self) -> None:
        self.lines: list[Line] = []
        self.violation: Counterexample | None = None
        self._monitor = SingleCopyMonitor()

    def write(self, line: Line) -> None:
        self.lines.append(line)
        self.violation = self.violation or self._monitor.on_line(line)

    def check(self) -> None:
        if self.violation is not None:
            raise InvariantViolated(self.violation.text)


class LiveChaos:
    """Drives one lab from its first VM until it is healthy again.

    Raises InvariantViolated on failure.
    """

    def __init__(
        self,
        cluster: Cluster,
        script: Script,
        source: CommandSource,
        checker: OnlineChecker,
        note: Callable[[str], None],
    ) -> None:
        """`script` provides only the lab's configuration."""
        self.cluster, self.source, self.checker, self.note = cluster, source, checker, note
        self.schedule: list[str] = []
        self.commands: list[ExecutedCommand] = []
        self.unverified: list[str] = []
        """Faults that could not be verified to have taken effect."""

        self.refused: list[tuple[str, str]] = []
        """The commands that were skipped or refused, each with the reason."""

        self._healthy_at_s: float | None = None
        self._faults = LiveFaults(cluster, REQUEST_TIMEOUT_S)
        self._began_s, self.began_wall_s = boottime(), time.time()
        self._snapshot = ClusterSnapshot()
        self._requests: set[asyncio.Task[None]] = set()
        guest = LEDGER_GUEST if script.volumes else LIGHT_GUEST
        if script.creates_linux_vms:
            guest = guest_for(script)
        self._request_context = RequestContext(
            spec=guest,
            witness_for=lambda _mode: None,
            newest_attempt=self._newest_attempt,
            migration_options=SLOW_MIGRATION,
            volumes=script.volumes,
            disk_bytes=DISK_BYTES,
        )

    @property
    def now_s(self) -> float:
        return boottime() - self._began_s

    async def run(self) -> None:
        try:
            await self._execute_all(self.source.initial_lines())
            while not self.source.is_over:
                self.checker.check()
                await asyncio.sleep(POLL_INTERVAL_S)
                await self._run_due_commands()
                await self._track_recovery()
        finally:
            await self._cancel_requests()
        await self._wait_until_healthy()
        if self._request_context.spec.guest is not None:
            try:
                await LabObserver(self.cluster).wait_for_boots()
            except LabError as exc:
                raise InvariantViolated(f"{UNHEALTHY} after all faults had healed: {exc}") from exc

    async def _run_due_commands(self) -> None:
        source, is_due = self.source, self.now_s >= self.source.next_s
        self._snapshot = await fetch_snapshot(self.cluster, self._snapshot, full=is_due)
        await self._execute_all(source.step_lines(self.now_s, self._snapshot))
        if is_due:
            await self._execute_all(source.due_lines(self.now_s, self._snapshot))

    async def _track_recovery(self) -> None:
        """Record when the cluster first becomes healthy after the last fault has healed."""
        if self._healthy_at_s is None and self.now_s >= self.source.healed_s:
            self._healthy_at_s = None if await health_problems(self.cluster) else self.now_s

    async def _wait_until_healthy(self) -> None:
        async for _ in Poll(RECOVERY_TIMEOUT_S, POLL_INTERVAL_S):
            problems = await health_problems(self.cluster)
            if not problems:
                self._healthy_at_s = self._healthy_at_s or self.now_s
                return
            self.checker.check()
        after = f"{UNHEALTHY} {RECOVERY_TIMEOUT_S:.0f} s after all faults had healed"
        raise InvariantViolated(f"{after}: {'; '.join(problems)}")

    @property
    def settled_s(self) -> float:
        """The time from healing the last fault until the cluster was healthy."""
        return (self._healthy_at_s or self.now_s) - self.source.healed_s

    # ---- commands

    async def _execute_all(self, lines: Iterable[str]) -> None:
        for text in lines:
            await self._execute(self._log(text, self.now_s))

    def _log(self, line: str, at_s: float) -> str:
        """Note that a line runs now, which is `at_s` in the schedule. Return its command."""
        command = parse_schedule_line(line).text
        self.schedule.append(with_fire_time(line, at_s))
        self.commands.append(ExecutedCommand(self.now_s, command))
        self.note(f"{self.now_s:8.3f} {command}")
        return command

    async def _execute(self, command: str) -> None:
        request = build_request(command.split(), self._request_context)
        if request is None:
            await self._inject(command)
        else:
            task = asyncio.create_task(self._send(command, request))
            self._requests.add(task)
            task.add_done_callback(self._requests.discard)

    async def _cancel_requests(self) -> None:
        for task in self._requests:
            task.cancel()
        await asyncio.gather(*self._requests, return_exceptions=True)

    def _newest_attempt(self) -> AttemptId:
        return AttemptId(
            0 if self._snapshot.migration is None else self._snapshot.migration.attempt
        )

    async def _inject(self, command: str) -> None:
        """Inject a fault. One that is no longer applicable is reported and skipped."""
        try:
            await self._faults.execute(command.split())
        except Inconclusive as exc:
            self.unverified.append(f"{command}: {exc}")
        except LabError as exc:
            self.refused.append((command, str(exc)))
            self.note(f"         {command} was skipped: {exc}")

    async def _send(self, command: str, request: Request) -> None:
        """Send an operator request. A refusal is reported, but is not a failure."""
        try:
            await send_request(self.cluster.api, command.split(), request)
        except CliError as exc:
            self.refused.append((command, str(exc)))
            self.note(f"         {command} was refused: {exc}")


class JudgedChaos(LiveChaos):
    """Runs a script with live commands. Its clock stands still during each `recover`."""

    def __init__(
        self,
        cluster: Cluster,
        script: Script,
        source: CommandSource,
        checker: OnlineChecker,
        note: Callable[[str], None],
        duration_s: float = math.inf,
    ) -> None:
        """The run ends at the first `recover` after `duration_s`."""
        super().__init__(cluster, script, source, checker, note)
        self.judged = JudgedRun(cluster, script, checker.lines, note)
        self._script = script
        self._duration_s = duration_s
        self._recovering_s = 0.0
        self._recoveries = 0

    async def run(self) -> None:
        try:
            await self._run_lines()
        finally:
            await self._cancel_requests()
        if self.judged.failures or self.judged.is_stuck:
            return
        await self.judged.finish()
        if not self._script.ends_settled:
            await self._wait_until_healthy()

    async def _run_lines(self) -> None:
        while not self.source.is_over:
            self.checker.check()
            if self._script.triggers or self._script.verb_counts["cancel"]:
                self._snapshot = await fetch_snapshot(self.cluster, self._snapshot, full=False)
            at_s = self.now_s - self._recovering_s
            lines = self.source.step_lines(at_s, self._snapshot)
            for text in [*lines, *self.source.due_lines(at_s, self._snapshot)]:
                if not await self._execute_line(text, at_s):
                    return
            await asyncio.sleep(POLL_INTERVAL_S)
        await asyncio.gather(*self._requests)

    async def _execute_line(self, text: str, at_s: float) -> bool:
        """Return whether the run goes on."""
        began_s = self.now_s
        words = self._log(text, at_s)
        command = parse_live_command(words)
        if command is None:
            if words.split()[0] not in HARMLESS_VERBS:
                self.judged.allow_anything()
            await self._execute(words)
            return True
        if isinstance(command, Recover):
            await asyncio.gather(*self._requests)
        await self.judged.execute(command, number=len(self.commands) - 1)
        if not isinstance(command, Recover):
            return True
        self._recovering_s += self.now_s - began_s
        self._recoveries += 1
        # The first `recover` only ends the creation of the VMs.
        is_time_up = self._recoveries > 1 and self.now_s >= self._duration_s
        return not (is_time_up or self.judged.failures or self.judged.is_stuck)
