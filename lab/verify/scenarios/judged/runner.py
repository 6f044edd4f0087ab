"""Executes a script on a live lab, while the record is checked online."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from functools import partial

from cli.errors import CliError, Inconclusive
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.deploy.cluster import Cluster
from lab.net.clients.ssh import BOOT_TIMEOUT_S
from lab.process.clock import steady_time
from lab.verify.checker.disruptions import find_disruptions
from lab.verify.checker.finding import Counterexample
from lab.verify.checker.online import SingleCopyMonitor
from lab.verify.checker.record import Line, Record
from lab.verify.recording.clients import LiveClients
from lab.verify.scenarios.aliases import standard_form
from lab.verify.scenarios.conditions import Observation, StepReached
from lab.verify.scenarios.history import ExecutedCommand
from lab.verify.scenarios.judged.judged_run import JudgedRun
from lab.verify.scenarios.judged.live_state import REQUEST_TIMEOUT_S, fetch_step
from lab.verify.scenarios.judged.replay import Replay
from lab.verify.scenarios.judged.schedule import parse_schedule_line, with_fire_time
from lab.verify.scenarios.live.faults import LiveFaults
from lab.verify.scenarios.live.lab import (
    DISK_BYTES,
    LEDGER_GUEST,
    LIGHT_GUEST,
    guest_for,
    with_guest,
)
from lab.verify.scenarios.live.observe import LabObserver
from lab.verify.scenarios.live.operations import send_request
from lab.verify.scenarios.live_commands import RECOVER, InjectFault, RunCommands, parse_live_command
from lab.verify.scenarios.requests import RequestContext, build_request
from lab.verify.scenarios.script import Script
from protocol.io import timeouts
from protocol.io.clock import boottime
from protocol.names import AttemptId

POLL_INTERVAL_S = 0.1
LAST_REPLY_TIMEOUT_S = 3.0
SLOW_MIGRATION = (("rate_bytes_per_s", 40_000_000),)
"""Slows the first round to 0.4 s, long enough to inject a fault during it."""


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


class ScheduleRunner:
    """Starts each line of a schedule in time. Its clock stands still during each `recover`."""

    def __init__(
        self,
        cluster: Cluster,
        script: Script,
        judged: JudgedRun,
        checker: OnlineChecker,
        note: Callable[[str], None],
    ) -> None:
        self.cluster = cluster
        self.judged = judged
        self.checker = checker
        self.schedule: list[str] = []
        self.commands: list[ExecutedCommand] = []
        self.began_steady_s = steady_time()
        self._began_s = boottime()
        self._script = script
        self.note = note
        self.faults = LiveFaults(cluster, REQUEST_TIMEOUT_S)
        self.observer = LabObserver(cluster, checker.check)
        self.clients = LiveClients(cluster)
        """Those that measure `client-gap`."""

        self._step: StepReached | None = None
        self._requests: list[asyncio.Task[None]] = []
        guest = LEDGER_GUEST if script.volumes else LIGHT_GUEST
        self._request_context = RequestContext(
            spec=guest_for(script) if script.creates_linux_vms or script.needs_clients else guest,
            witness_for=lambda _mode: None,
            newest_attempt=lambda: AttemptId(self._step.attempt if self._step else 0),
            migration_options=SLOW_MIGRATION,
            volumes=script.volumes,
            disk_bytes=DISK_BYTES,
        )

    @property
    def now_s(self) -> float:
        return boottime() - self._began_s

    async def run(self, lines: Replay, after_episode: Callable[[], bool]) -> None:
        """Run the lines, and judge the end. `after_episode` returns whether to go on."""
        await self.judge(self._run_lines(lines, after_episode))

    async def judge(self, lines: Awaitable[None]) -> None:
        """Wait for the work that executes the lines, and judge the end."""
        try:
            await lines
            if self.judged.can_go_on:
                await asyncio.gather(*self._requests)
                await self.judged.finish()
                await self._wait_until_guests_serve()
        except InvariantViolated as violation:
            self.judged.failures.append(str(violation))
        finally:
            for task in self._requests:
                task.cancel()
            await asyncio.gather(*self._requests, return_exceptions=True)

    async def _wait_until_guests_serve(self) -> None:
        """Let the gaps end. The account of disruptions shows one that does not."""
        script = self._script
        if script.needs_clients:
            await self.add_clients()
            with contextlib.suppress(LabError):
                await self.clients.wait_for_replies(LAST_REPLY_TIMEOUT_S)
        if any(expectation.includes_boots for expectation in script.expectations):
            async for _ in Poll(BOOT_TIMEOUT_S, 5 * POLL_INTERVAL_S):
                running = self.observer.sample_guests().running_on
                account = find_disruptions(Record(self.checker.lines))
                restarts = (each for each in account if each.kind == "restart")
                if all(each.has_ended or each.vm not in running for each in restarts):
                    break

    async def add_clients(self) -> None:
        """Start a client for each running service that has none. One without it is not checked."""
        with contextlib.suppress(LabError, TimeoutError):
            async with timeouts.timeout(REQUEST_TIMEOUT_S):
                online = [vm for vm in await self.cluster.api.vms() if vm["state"] == "Online"]
            await self.clients.add(
                vm["name"] for vm in online if vm["workload"].startswith("service") and vm["switch"]
            )

    async def _observe(self) -> Observation | None:
        with contextlib.suppress(CliError, TimeoutError):
            async with timeouts.timeout(REQUEST_TIMEOUT_S):
                return await self.observer.observe()
        return None

    async def _run_lines(self, lines: Replay, after_episode: Callable[[], bool]) -> None:
        recovering_s = 0.0
        is_set_up = False
        while not lines.is_over:
            self.checker.check()
            if self._script.steps or self._script.verb_counts["cancel"]:
                self._step = await fetch_step(self.cluster)
            if self._script.needs_clients:
                await self.add_clients()
            observation = await self._observe() if lines.needs_observations else None
            at_s = self.now_s - recovering_s
            for line in lines.due_lines(at_s, self._step, observation):
                began_s = self.now_s
                text = self._log(line, at_s)
                await self._execute(text, number=len(self.commands) - 1)
                if text != RECOVER:
                    continue
                if not self.judged.can_go_on or (is_set_up and not after_episode()):
                    return
                recovering_s += self.now_s - began_s
                is_set_up = True  # the first `recover` only ends the creation of the VMs
            await asyncio.sleep(POLL_INTERVAL_S)

    def _log(self, line: str, at_s: float) -> str:
        """Note that a line runs now, which is `at_s` in the schedule. Return its command."""
        command = parse_schedule_line(line).text
        self.schedule.append(with_fire_time(line, at_s))
        self.commands.append(ExecutedCommand(self.now_s, command))
        self.note(f"{self.now_s:8.3f} {command}")
        return command

    async def _execute(self, text: str, number: int) -> None:
        if text == RECOVER:
            await asyncio.gather(*self._requests)
        command = parse_live_command(text)
        if isinstance(command, RunCommands):
            command = RunCommands(
                tuple(with_guest(each, self._script) for each in command.commands)
            )
        if command is not None:
            await self.judged.execute(command, number)
            return
        tokens = standard_form(text.split())
        if (request := build_request(tokens, self._request_context)) is None:
            await self._execute_plain_fault(tokens, number)
        else:
            call = partial(send_request, self.cluster.api, tokens, request)
            sending = self.judged.activities.send(tokens, call, number)
            self._requests.append(asyncio.create_task(sending))

    async def _execute_plain_fault(self, tokens: list[str], number: int) -> None:
        """Inject or heal a fault. One that is no longer applicable is reported and skipped."""
        try:
            await self.execute_fault(tokens)
        except Inconclusive as error:
            self.judged.inconclusive.append(f"{' '.join(tokens)}: {error}")
        except CliError:  # a failure of the API is no reason to skip a fault
            raise
        except LabError as error:
            self.judged.activities.ineffective[number] = str(error)
            self.note(f"         {' '.join(tokens)} was skipped: {error}")

    async def execute_fault(self, tokens: list[str]) -> None:
        """Execute a short verb that injects or heals a fault, and account for it."""
        activities = self.judged.activities
        began_s = steady_time()
        try:
            await self.faults.execute(tokens)
            if tokens[0] == "kill-guest":  # nothing is left to heal, so the lab does not list it
                activities.add_fault(InjectFault(tokens[0], tokens[1], {}), began_s)
        finally:
            activities.follow_fault_list()
