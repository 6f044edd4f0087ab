"""Executes a script's live commands, and judges the run at each `recover` and at its end."""

import asyncio
import contextlib
import math
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import replace

from cli.errors import CliError
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.deploy.cluster import Cluster
from lab.faults.active import ActiveFaults
from lab.net.relay.client import request_relay
from lab.process.clock import steady_time
from lab.process.home import read_record
from lab.verify.checker.dependencies import find_dependencies
from lab.verify.checker.disruptions import Disruption, find_disruptions, find_unobserved
from lab.verify.checker.evidence import Evidence
from lab.verify.checker.record import Line, Record, Status, View
from lab.verify.recording.clients import LiveClients
from lab.verify.recording.fault_impacts import Layout
from lab.verify.scenarios.judged import recovery
from lab.verify.scenarios.judged.activities import Activities
from lab.verify.scenarios.judged.live_state import health_problems, leader_following_client
from lab.verify.scenarios.judged.monitors import ApiMonitor, LoadMonitor
from lab.verify.scenarios.judged.result import NO_FAULT, UNHEALTHY, activity_evidence
from lab.verify.scenarios.judged.verdicts import Problem, find_problems, was_requested
from lab.verify.scenarios.live.observe import LabObserver
from lab.verify.scenarios.live_commands import (
    HealFault,
    InjectFault,
    LiveCommand,
    Recover,
    RunCommands,
)
from lab.verify.scenarios.metrics import PLANNED_CAUSES
from lab.verify.scenarios.script import Script
from protocol.error_codes import ErrorCode
from protocol.io.os_errors import in_words

COMMAND_TIMEOUT_S = 180.0
RECOVERY_TIMEOUT_S = 90.0
"""Longer than a flapping CSV network is avoided, and than AddEvictDelay."""

QUEUE_CHECK_S = 10.0
POLL_INTERVAL_S = 0.5
CLIENT_INTERVAL_S = 0.05
REPLY_TIMEOUT_S = 1.0
TRACEBACK = b"Traceback (most recent call last)"


class JudgedRun:
    def __init__(
        self,
        cluster: Cluster,
        script: Script,
        layout: Layout,
        *,
        lines: Sequence[Line],
        read_back: Callable[[], Awaitable[object]] | None,
        note: Callable[[str], None],
    ) -> None:
        """`lines` is the run record, which grows. `read_back` adds the disks' contents to it."""
        self.activities = Activities(cluster.lab, layout, script.seed, note)
        self.activities.follow_fault_list()
        self.load = LoadMonitor()
        self.failures: list[str] = []
        self.inconclusive: list[str] = []
        self.further_evidence: list[Evidence] = []
        self.stuck = ""
        """How the cluster has failed to recover, so that the run cannot go on."""

        self.planned_stops: set[tuple[str, str]] = set()
        """The VM and kind of each stop that the cluster's settings call for, as in a drain."""

        self.expects_guests = True
        self.must_end_healthy = not script.ends_settled
        self.recoveries_s: list[float] = []
        self._cluster = cluster
        self._script = script
        self._read_back = read_back
        self._lines = lines
        self._note = note
        self._api = ApiMonitor(leader_following_client(cluster.lab))
        self._clients = self._new_clients()
        self._contested_packets = 0
        self._replies = Counter[str]()
        self._violations = Counter[str]()
        self._current_volumes: dict[str, set[str]] = {}
        self._volumes = defaultdict[str, set[str]](set)
        """The volumes on which each VM was seen since the last verdict."""

        self._services: list[str] = []
        self._healthy_rates: dict[str, float] = {}
        self._began_s = steady_time()
        self._judged_until_s = self._began_s
        self._join_refused_s = 0.0
        """When AddEvictDelay last kept a node out. That wait is a setting, and not a recovery."""

        monitors = (self.load.run(), self._api.run(), self._follow_volumes())
        self._monitors = [asyncio.create_task(monitor) for monitor in monitors]

    @property
    def can_go_on(self) -> bool:
        return not self.failures and not self.stuck

    def _new_clients(self) -> LiveClients:
        return LiveClients(self._cluster, interval_s=CLIENT_INTERVAL_S, connections=1)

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

    async def finish(self) -> None:
        """Judge the end of the script, which unlike `recover` heals and repairs nothing."""
        await self._wait_for_commands()
        await self.activities.take_evidence()
        is_recovered = all(activity.recovered_s < math.inf for activity in self.activities.all)
        if self.must_end_healthy and not (is_recovered or self.stuck):
            await self._wait_until_healthy(self._find_health_problems)
        await self._judge()

    def evidence(self) -> Iterator[Evidence]:
        """Yield what was examined of each VM and each client, and what the run has exercised."""
        record = Record(self._lines)
        unobserved = find_unobserved(record)
        for vm in sorted({*record.copies, *unobserved}):
            yield Evidence(
                subject=f"the disruptions of {vm}",
                examined=sum(map(len, record.copies.get(vm, ()))),
                unit="samples of guests",
                violations=self._violations[vm],
                missing=unobserved.get(vm, ""),
            )
        for vm, replies in self._replies.items():
            yield Evidence(
                subject=f"the client of {vm}", examined=replies, unit="replies to clients"
            )
        if self._contested_packets:
            yield Evidence(
                subject="the priorities", examined=self._contested_packets, unit="competing packets"
            )
        yield from self.further_evidence
        changes = [words for words in self.activities.completed if _is_exercise(words)]
        yield activity_evidence(self.activities.count_effective_faults() + len(changes))

    def unchecked(self) -> Iterator[str]:
        """Yield what the run had no occasion to check."""
        if not self.activities.count_effective_faults():
            yield NO_FAULT
        if self._script.has_classes and not self._contested_packets:
            yield "the order of traffic classes, because no relay saw them compete"
        if not self._replies:
            yield "clients' connections, because no VM had a client"

    def failovers_s(self) -> tuple[float, ...]:
        return tuple(
            stop.length_s
            for stop in find_disruptions(Record(self._lines), with_boots=False)
            if stop.kind == "restart" and stop.cause != "stop"
            if not was_requested(stop, self.activities.all)
        )

    async def _recover(self) -> None:
        await self.activities.heal_all(keeps_slowdowns=True)
        await self._wait_for_commands(repairs=True)
        await self.activities.heal_all()
        await self._heal_remaining_faults()
        self.activities.follow_fault_list()
        await self._wait_until_healthy(self._repair_and_compare)
        self.activities.note_recovery()
        await self._judge()
        if self._read_back is not None:
            await self._read_back()
        if self.can_go_on:
            await self._wait_until_healthy(self._find_silent_clients, is_measured=False)

    async def _follow_volumes(self) -> None:
        async for _ in Poll(math.inf, POLL_INTERVAL_S):
            with contextlib.suppress(CliError):
                self._current_volumes = {
                    vm["name"]: {vm["home"], *(disk["volume"] for disk in vm["disks"])}
                    for vm in await self._cluster.api.vms()
                }
            self._note_volumes()

    def _note_volumes(self) -> None:
        for vm, volumes in self._current_volumes.items():
            self._volumes[vm] |= volumes

    async def _wait_for_commands(self, *, repairs: bool = False) -> None:
        began_s = steady_time()
        pending: list[str] = []
        async for _ in Poll(COMMAND_TIMEOUT_S):
            pending = await self.activities.wait_for_commands(QUEUE_CHECK_S)
            if not pending:
                return
            if repairs and all("--queue" in command for command in pending):
                with contextlib.suppress(CliError):  # they may wait for a node that was stopped
                    await self._repair()
        text = f"an operation did not end: {', '.join(pending)}"
        self.stuck = self._report(Problem(text, (began_s, steady_time())))

    async def _heal_remaining_faults(self) -> None:
        """Heal what could not be healed earlier, such as a path to a SAN that was dead."""
        active = ActiveFaults(self._cluster.lab)
        for fault in await active.heal():
            is_accounted_for = any(
                fault.target in activity.names and activity.impact.is_loss
                for activity in self.activities.all
                if activity.recovered_s == math.inf
            )
            if fault.is_detected and fault.name == "kill" and not is_accounted_for:
                self.failures.append(f"a program exited without need: {fault.target}")

    async def _wait_until_healthy(
        self, check: Callable[[], Awaitable[list[str]]], *, is_measured: bool = True
    ) -> None:
        began_s = steady_time()
        problems: list[str] = []
        async for _ in Poll(RECOVERY_TIMEOUT_S, POLL_INTERVAL_S):
            checked_s = steady_time()
            try:
                problems = await check()
            except CliError as error:
                problems = [f"the coordinator does not respond: {error}"]
            if not problems:
                if is_measured and any(activity.is_fault for activity in self.activities.all):
                    self.recoveries_s.append(checked_s - max(began_s, self._join_refused_s))
                return
        text = f"{UNHEALTHY} {RECOVERY_TIMEOUT_S:.0f} s after all faults had healed"
        self.stuck = self._report(
            Problem(f"{text}: {', '.join(problems)}", (began_s, steady_time()))
        )

    async def _repair_and_compare(self) -> list[str]:
        problems = await self._repair() or await self._find_differences()
        return problems or await self._repair()  # a VM may have failed meanwhile

    async def _find_health_problems(self) -> list[str]:
        cluster = self._cluster
        cluster.lab = read_record(cluster.lab.state_dir) or cluster.lab
        problems = await health_problems(cluster)
        if self._script.creates_linux_vms and not problems:
            try:
                await LabObserver(cluster).wait_for_boots()
            except LabError as error:
                return [str(error)]
        return problems

    async def _find_silent_clients(self) -> list[str]:
        try:
            await self._clients.add(self._services)
            await self._clients.wait_for_replies(REPLY_TIMEOUT_S)
        except (LabError, OSError) as error:
            return [f"a VM does not serve: {in_words(error)}"]
        return []

    async def _repair(self) -> list[str]:
        remaining = []
        async for words in recovery.repair_commands(self._cluster.api, self._script.nodes):
            self._note(f"         {' '.join(words)}")
            error = await self.activities.run(words)
            if error is not None and error.code == ErrorCode.EVICT_DELAY:
                self._join_refused_s = steady_time()
            remaining.append(f"{' '.join(words)}: {error.message if error else 'did not last'}")
        return remaining

    async def _find_differences(self) -> list[str]:
        cluster = self._cluster
        problems = await self._find_health_problems()
        problems = problems or await recovery.redundancy_problems(cluster.api)
        if problems:
            return problems
        self._services = [
            vm["name"]
            for vm in await cluster.api.vms()
            if vm["workload"].startswith("service") and vm["switch"]
        ]
        if silent := await self._find_silent_clients():
            return silent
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
        resets = await self._clients.resets()
        for vm, (replies, _) in (await self._clients.waits()).items():
            self._replies[vm] += replies
        await self._clients.aclose()
        self._clients = self._new_clients()
        record = Record(self._lines)
        account = [
            each
            for each in find_disruptions(record, client_outages, with_boots=False)
            if each.cause not in PLANNED_CAUSES or (each.vm, each.kind) not in self.planned_stops
        ]
        problems = find_problems(
            self.activities.all,
            _without_deleted_vms(account, record),
            resets=resets,
            api_outages=self._api.outages,
            dependencies=find_dependencies(record, self._volumes),
            views=record.lines_of(View),
        )
        self._volumes.clear()
        self._note_volumes()
        for problem in problems:
            if problem.during[1] > self._judged_until_s:
                self._report(problem)
        self._judged_until_s = steady_time()
        self.failures += self._find_tracebacks()
        if self._script.has_classes and self._cluster.lab.relays:
            await self._check_priorities()

    async def _check_priorities(self) -> None:
        """Check the order itself. A wrong one harms a guest only if a queue never runs empty."""
        reply = await asyncio.to_thread(request_relay, self._cluster.lab, {"do": "counters"})
        self._contested_packets = sum(row["contested"] for row in reply["wires"])
        self.failures += [
            f"a link ignored its priorities: {row['out_of_turn']} {row['kind']} packets on "
            f"{row['network']} went ahead of a higher class"
            for row in reply["wires"]
            if row["out_of_turn"]
        ]

    def _find_tracebacks(self) -> Iterator[str]:
        lab = self._cluster.lab
        for program in lab.programs:
            with contextlib.suppress(FileNotFoundError):
                if TRACEBACK in lab.log_path(program.name).read_bytes():
                    yield f"a program logged an internal error: see the log of {program.name}"

    def _report(self, problem: Problem) -> str:
        text = f"{problem.text}, at {problem.during[0] - self._began_s:.1f} s"
        overload = self.load.overload(problem.during) if problem.depends_on_time else ""
        if overload:
            self.inconclusive.append(f"{text}, but the machine was overloaded ({overload})")
            self._note(f"inconclusive: {self.inconclusive[-1]}")
        elif problem.is_refusal:
            self.inconclusive.append(text)
        else:
            self._violations[problem.vm] += 1
            self.failures.append(text)
        return text


def _is_exercise(command: Sequence[str]) -> bool:
    """Return whether a command does more than to set the lab up or to look at it."""
    return list(command[:2]) != ["vm", "create"] and {"status", "list", "show"}.isdisjoint(
        command[:2]
    )


def _without_deleted_vms(account: Sequence[Disruption], record: Record) -> list[Disruption]:
    """End the outage of each VM that no longer exists."""
    answers = [status for status in record.lines_of(Status) if status.has_quorum is not None]
    existing = answers[-1].vms if answers else record.copies
    return [each if each.vm in existing else replace(each, has_ended=True) for each in account]
