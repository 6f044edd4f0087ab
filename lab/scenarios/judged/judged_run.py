"""Executes a script's live commands, and judges the run at each `recover` and at its end."""

import asyncio
import contextlib
import math
import time
from collections.abc import Callable, Iterator, Sequence

from cli.errors import CliError
from lab.checker.disruptions import find_disruptions, find_unobserved
from lab.checker.record import Attempt, Line, Record
from lab.cluster import Cluster
from lab.faults.active import ActiveFaults
from lab.home import read_record
from lab.polling import Poll
from lab.recording.clients import LiveClients
from lab.scenarios.judged import recovery
from lab.scenarios.judged.activities import Activities
from lab.scenarios.judged.impacts import LOSES_ANY
from lab.scenarios.judged.live_state import health_problems, leader_following_client
from lab.scenarios.judged.monitors import ApiMonitor, LoadMonitor
from lab.scenarios.judged.result import UNHEALTHY
from lab.scenarios.judged.verdicts import Activity, Move, Problem, find_problems, was_requested
from lab.scenarios.live_commands import HealFault, InjectFault, LiveCommand, Recover, RunCommands
from lab.scenarios.script import Script

COMMAND_TIMEOUT_S = 180.0
RECOVERY_TIMEOUT_S = 90.0
"""Longer than a flapping CSV network is avoided, and than AddEvictDelay."""

QUEUE_CHECK_S = 10.0
POLL_INTERVAL_S = 0.5
CLIENT_INTERVAL_S = 0.05
TRACEBACK = b"Traceback (most recent call last)"


class JudgedRun:
    def __init__(
        self, cluster: Cluster, script: Script, lines: Sequence[Line], note: Callable[[str], None]
    ) -> None:
        """`lines` is the run record, which grows."""
        self.activities = Activities(cluster.lab, script.seed, note)
        self.load = LoadMonitor()
        self.failures: list[str] = []
        self.inconclusive: list[str] = []
        self.is_stuck = False
        """The cluster has not recovered, so the run cannot go on."""

        self.recoveries_s: list[float] = []
        self._cluster = cluster
        self._members = script.nodes
        self._lines = lines
        self._note = note
        self._api = ApiMonitor(leader_following_client(cluster.lab))
        self._clients = LiveClients(cluster, think_s=CLIENT_INTERVAL_S)
        self._services: list[str] = []
        self._healthy_rates: dict[str, float] = {}
        self._began_s = time.time()
        self._judged_until_s = self._began_s
        self._monitors = [asyncio.create_task(monitor.run()) for monitor in (self.load, self._api)]

    async def aclose(self) -> None:
        for monitor in self._monitors:
            monitor.cancel()
        await asyncio.wait(self._monitors)
        await self._clients.aclose()
        await self.activities.aclose()

    async def execute(self, command: LiveCommand, number: int) -> None:
        """Start a command. Only `recover` is waited for."""
        match command:
            case InjectFault():
                self.activities.inject(command, number)
            case HealFault(fault):
                self.activities.heal(fault)
            case RunCommands():
                self.activities.start(command, number)
            case Recover():
                await self._recover()

    def allow_anything(self) -> None:
        """Account for a command whose impact is not known, until the next `recover`."""
        self.activities.all.append(Activity(LOSES_ANY, frozenset(), time.time()))

    async def finish(self) -> None:
        await self._wait_for_commands()
        await self.activities.take_evidence()
        await self._judge()
        for vm, reason in find_unobserved(Record(self._lines)).items():
            self.inconclusive.append(f"the disruptions of {vm} are not all known: {reason}")

    def failovers_s(self) -> tuple[float, ...]:
        return tuple(
            stop.length_s
            for stop in find_disruptions(Record(self._lines))
            if stop.kind == "restart" and not was_requested(stop, self.activities.all)
        )

    async def _recover(self) -> None:
        await self.activities.heal_all(keeps_slowdowns=True)
        await self._wait_for_commands(repairs=True)
        await self.activities.heal_all()
        await self._heal_remaining_faults()
        await self._wait_until_healthy()
        for activity in self.activities.all:
            activity.recovered_s = min(activity.recovered_s, time.time())
        await self._judge()
        if not self.is_stuck:
            await self._clients.add(self._services)

    async def _wait_for_commands(self, *, repairs: bool = False) -> None:
        began_s = time.time()
        pending: list[str] = []
        async for _ in Poll(COMMAND_TIMEOUT_S):
            pending = await self.activities.wait_for_commands(QUEUE_CHECK_S)
            if not pending:
                return
            if repairs and all("--queue" in command for command in pending):
                with contextlib.suppress(CliError):  # they may wait for a node that was stopped
                    await self._repair()
        self.is_stuck = True
        text = f"an operation did not end: {', '.join(pending)}"
        self._report(Problem(text, (began_s, time.time())))

    async def _heal_remaining_faults(self) -> None:
        """Heal what could not be healed earlier, such as a path to a SAN that was dead."""
        active = ActiveFaults(self._cluster.lab)
        for fault in await active.heal():
            is_accounted_for = any(
                fault.target in activity.names and activity.impact.stalls
                for activity in self.activities.all
                if activity.recovered_s == math.inf
            )
            if fault.is_detected and fault.name == "kill" and not is_accounted_for:
                self.failures.append(f"a program exited without need: {fault.target}")

    async def _wait_until_healthy(self) -> None:
        began_s = time.time()
        problems: list[str] = []
        async for _ in Poll(RECOVERY_TIMEOUT_S, POLL_INTERVAL_S):
            checked_s = time.time()
            try:
                problems = await self._repair() or await self._find_differences()
                problems = problems or await self._repair()  # a VM may have failed meanwhile
            except CliError as error:
                problems = [f"the coordinator does not respond: {error}"]
            if not problems:
                if any(activity.is_fault for activity in self.activities.all):
                    self.recoveries_s.append(checked_s - began_s)
                return
        self.is_stuck = True
        text = f"{UNHEALTHY} {RECOVERY_TIMEOUT_S:.0f} s after all faults had healed"
        self._report(Problem(f"{text}: {', '.join(problems)}", (began_s, time.time())))

    async def _repair(self) -> list[str]:
        remaining = []
        async for words in recovery.repair_commands(self._cluster.api, self._members):
            self._note(f"         {' '.join(words)}")
            error = await self.activities.run(words)
            remaining.append(f"{' '.join(words)}: {error.message if error else 'did not last'}")
        return remaining

    async def _find_differences(self) -> list[str]:
        cluster = self._cluster
        cluster.lab = read_record(cluster.lab.state_dir) or cluster.lab
        problems = await health_problems(cluster) or await recovery.redundancy_problems(cluster.api)
        if problems:
            return problems
        self._services = [
            vm["name"]
            for vm in await cluster.api.vms()
            if vm["workload"].startswith("service") and vm["switch"]
        ]
        await self._clients.add(self._services)
        rates = await recovery.measure_rates(cluster.lab)
        if not self._healthy_rates:
            # A guest that has just booted may be catching up, or still reading its disk.
            again = await recovery.measure_rates(cluster.lab)
            if unsteady := [*recovery.rate_problems(rates, again)]:
                return unsteady
            self._healthy_rates = {vm: min(rate, again.get(vm, 0.0)) for vm, rate in rates.items()}
        return list(recovery.rate_problems(rates, self._healthy_rates))

    async def _judge(self) -> None:
        client_outages = await self._clients.disruptions()
        await self._clients.aclose()
        self._clients = LiveClients(self._cluster, think_s=CLIENT_INTERVAL_S)
        record = Record(self._lines)
        attempts = {line.attempt: line for line in record.lines_of(Attempt)}.values()
        problems = find_problems(
            self.activities.all,
            find_disruptions(record, client_outages),
            api_outages=self._api.outages,
            moves=[
                Move(line.vm, line.target, (line.began_s, line.ended_s or math.inf))
                for line in attempts
                if line.decision == "committed"
            ],
        )
        for problem in problems:
            if problem.during[1] > self._judged_until_s:
                self._report(problem)
        self._judged_until_s = time.time()
        self.failures += self._find_tracebacks()

    def _find_tracebacks(self) -> Iterator[str]:
        lab = self._cluster.lab
        for program in lab.programs:
            with contextlib.suppress(FileNotFoundError):
                if TRACEBACK in lab.log_path(program.name).read_bytes():
                    yield f"a program logged an internal error: see the log of {program.name}"

    def _report(self, problem: Problem) -> None:
        text = f"{problem.text}, at {problem.during[0] - self._began_s:.1f} s"
        overload = self.load.overload(problem.during) if problem.depends_on_time else ""
        if overload:
            self.inconclusive.append(f"{text}, but the machine was overloaded ({overload})")
            self._note(f"inconclusive: {self.inconclusive[-1]}")
        else:
            self.failures.append(text)
