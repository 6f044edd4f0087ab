"""Runs on live labs: start a lab, record it, inject faults, check the record and stop it."""

import asyncio
import contextlib
import math
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from dataclasses import dataclass, replace
from functools import partial
from random import Random
from typing import Any

from agent.validation.io.load import read_overload
from cli.errors import EXIT_USAGE, CliError, Inconclusive, Interrupted
from lab.common.errors import LabError, StartFailed
from lab.containers.remote import Result, run_on_fabric
from lab.deploy.cluster import Cluster, running_cluster
from lab.deploy.form_cluster import keep_logs
from lab.faults.condition import apply_faults
from lab.net.fabric.layout import Fabric
from lab.process.clock import steady_time
from lab.process.home import Home
from lab.topology.constants import CLOCK_RATES
from lab.topology.topology import Topology
from lab.verify.checker.invariants import check_record
from lab.verify.checker.record import End, Record, View, serialize_line
from lab.verify.checker.report import unchecked_parts
from lab.verify.recording.live import LiveRecorder
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.history import History, build_history
from lab.verify.scenarios.judged.judged_run import JudgedRun
from lab.verify.scenarios.judged.live_state import fetch_layout, leader_following_client
from lab.verify.scenarios.judged.replay import Replay
from lab.verify.scenarios.judged.result import ChaosResult, compute_stats, join_reasons
from lab.verify.scenarios.judged.runner import OnlineChecker, ScheduleRunner
from lab.verify.scenarios.judged.schedule import Schedule
from lab.verify.scenarios.live.lab import topology_for
from lab.verify.scenarios.live.observe import LabObserver

SPARE_WITNESS = "spare"
"""A witness folder that each lab has, beside the one that it may use."""

ATTEMPTS_MAX = 1000
"""More attempts than any run makes."""

COUNTED_INVARIANTS = ("I4", "I5")
"""The summary counts their evidence: the disks' contents, and the memory of each migration."""

Progress = Callable[[str], None]


def clock_rates(seed: int, nodes: Iterable[str]) -> dict[str, float]:
    """Return a random clock rate for each node."""
    random = Random(f"{seed}/clocks")
    return {node: random.uniform(*CLOCK_RATES) for node in nodes}


@dataclass(frozen=True, slots=True)
class LiveEnvironment:
    """The environment of live runs. `register` is called with each lab's name before it starts."""

    home: Home
    fabric: Fabric
    register: Progress
    note: Progress
    interruptible: Callable[[Coroutine[Any, Any, Any]], Coroutine[Any, Any, Any]]
    """Wraps a coroutine so that termination signals cancel it as Ctrl-C does."""

    async def run(
        self, work: "Callable[[Topology, LiveEnvironment], Awaitable[Result]]", topology: Topology
    ) -> Result:
        """Do work that calls `run_plan` once, where the lab's processes can be reached."""
        self.register(topology.name)
        beside_lab = partial(_with_environment, partial(work, topology), self.fabric)
        try:
            return await run_on_fabric(beside_lab, topology, self.fabric, self.home, self.note)
        except StartFailed as error:  # of the containers, or of a program after its fault
            if reason := explain_slow_start(error, read_overload()):
                raise Inconclusive(reason) from error
            raise


async def _with_environment(
    work: Callable[[LiveEnvironment], Awaitable[Result]], fabric: Fabric, home: Home, note: Progress
) -> Result:
    """The lab is already registered, and the caller handles signals."""
    env = LiveEnvironment(
        home, fabric, register=lambda _name: None, note=note, interruptible=lambda inner: inner
    )
    return await work(env)


class RunPlan:
    """A schedule and when to leave it. A subclass can add a check of its own."""

    reads_back_each_episode = True
    trigger_wait_s = 0.0
    """How long a trigger may still fire after the last line."""

    def __init__(self, seed: int, schedule: Schedule, duration_s: float = math.inf) -> None:
        self.seed = seed
        self.schedule = schedule
        self.script = schedule.script()
        self._duration_s = duration_s

    def topology(self) -> Topology:
        script = self.script
        topology = topology_for(script, f"chaos-{secrets.token_hex(2)}").with_relay()
        seed = self.seed if script.first_live_line is None else script.seed
        rates = clock_rates(seed, topology.nodes)
        clocks = {name: node.clock or rates[name] for name, node in topology.nodes.items()}
        return topology.with_clocks(clocks)

    async def drive(self, runner: ScheduleRunner) -> None:
        """Run the schedule until the first `recover` after its time is up."""
        lines = Replay(self.schedule, self.trigger_wait_s, self.seed)
        await runner.run(lines, lambda: runner.now_s < self._duration_s)

    async def history(self, runner: ScheduleRunner) -> History:
        """Return the history of the run, without the events of the lab's start."""
        history = await full_history(runner)
        events = tuple(event for event in history.events if event["at"] >= 0)
        return replace(history, events=events, earlier_events=len(history.events) - len(events))


async def run_judged(
    seed: int, schedule: Schedule, env: LiveEnvironment, duration_s: float = math.inf
) -> ChaosResult:
    """Run a schedule on a new lab, until the `recover` after `duration_s`."""
    plan = RunPlan(seed, schedule, duration_s)
    return await env.run(partial(run_plan, plan), plan.topology())


async def run_plan(plan: RunPlan, topology: Topology, env: LiveEnvironment) -> ChaosResult:
    """Start the lab, judge the run and stop the lab. Call this through `env.run`."""
    script = plan.script
    result = ChaosResult(seed=plan.seed, fabric=env.fabric.name, schedule=plan.schedule.text())
    lab = running_cluster(
        topology, env.home, fabric=env.fabric, spares=script.spares, has_vms=bool(script.topology)
    )
    async with contextlib.AsyncExitStack() as stack:
        try:
            cluster = await stack.enter_async_context(lab)
            layout = await fetch_layout(cluster)
        except LabError as error:
            if not (reason := explain_slow_start(error, read_overload())):
                raise
            return replace(result, inconclusive_reason=reason)
        if len(cluster.lab.coordinators) > 1:
            cluster.api = leader_following_client(cluster.lab)
        cluster.lab.witness_path(SPARE_WITNESS).mkdir(0o700, parents=True, exist_ok=True)
        checker = OnlineChecker()
        async with recording(cluster, checker) as recorder:
            await apply_faults(cluster.lab, topology)
            judged = JudgedRun(
                cluster,
                script,
                layout,
                lines=checker.lines,
                read_back=recorder.read_back if plan.reads_back_each_episode else None,
                note=env.note,
            )
            runner = ScheduleRunner(cluster, script, judged, checker, env.note)
            async with contextlib.aclosing(judged), contextlib.aclosing(runner.clients):
                await plan.drive(runner)
                if judged.can_go_on:
                    await recorder.catch_up()
                result = await _with_statistics(result, plan, runner)
        result = _with_verdict(result, runner)
        if result.verdict is not Verdict.PASS:
            keep_logs(cluster.lab, env.home)
            path = env.home.failed_logs(topology.name) / "record.jsonl"
            path.write_text("".join(map(serialize_line, checker.lines)), encoding="utf-8")
            env.note(f"logs and the run record for hvlab check: {path.parent}")
    return replace(result, schedule=plan.schedule.with_lines(runner.schedule).text())


def explain_slow_start(error: LabError, overload: str) -> str:
    """Return why a failed start says nothing about the cluster, or "" if it is a real error."""
    if overload and error.exit_code != EXIT_USAGE and not isinstance(error, Interrupted):
        return f"the lab did not start, but the machine was overloaded ({overload}): {error}"
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, TimeoutError):
        cause = cause.__cause__ or cause.__context__
    return f"the lab did not start in time: {error}" if cause else ""


async def _with_statistics(
    result: ChaosResult, plan: RunPlan, runner: ScheduleRunner
) -> ChaosResult:
    judged = runner.judged
    result = replace(result, duration_s=runner.now_s)
    try:
        history = await plan.history(runner)
    except CliError as error:
        if judged.can_go_on:
            judged.inconclusive.append(f"the coordinator did not answer at the end: {error}")
        return result
    stats = replace(
        compute_stats(history, settled_s=0.0),
        failovers_s=judged.failovers_s(),
        settled_s=tuple(judged.recoveries_s),
    )
    return replace(result, stats=stats, history=history if judged.can_go_on else None)


def _with_verdict(result: ChaosResult, runner: ScheduleRunner) -> ChaosResult:
    """Check the finished record, and join its findings to those of the episodes."""
    judged = runner.judged
    lines = runner.checker.lines
    record = Record(replace(line, number=number) for number, line in enumerate(lines, 1))
    report = check_record(record)
    for finding in report.findings:
        is_safety = finding.invariant.is_safety
        for violation in finding.counterexamples:
            text = f"{finding.invariant.id}: {violation.text}"
            times = [lines[number - 1].at for number in violation.lines]
            if not is_safety and (overload := judged.load.overload((min(times), max(times)))):
                judged.inconclusive.append(f"{text}, but the machine was overloaded ({overload})")
            elif text not in judged.failures:
                judged.failures.append(text)
    # The record's check blames a second copy on whoever forced quorum. Here that was safe.
    was_forced = any(view.forced for view in record.lines_of(View))
    if was_forced and runner.checker.violation is not None:
        judged.failures.append(f"I1: {runner.checker.violation.text}")
    elif report.inconclusive_reason and (judged.expects_guests or record.copies):
        judged.inconclusive.append(report.inconclusive_reason)
    ineffective = judged.activities.ineffective.items()
    return replace(
        result,
        failure=join_reasons(judged.failures),
        inconclusive_reason=join_reasons(judged.inconclusive),
        ineffective=tuple((runner.commands[number].text, reason) for number, reason in ineffective),
        evidence=tuple(judged.evidence()),
        checked=tuple(
            evidence
            for finding in report.findings
            if finding.invariant.id in COUNTED_INVARIANTS
            for evidence in finding.evidence
        ),
        unchecked=(*judged.unchecked(), *unchecked_parts(report)),
    )


async def full_history(runner: ScheduleRunner) -> History:
    """Build the history from the record and the API, without the commands that had no effect."""
    cluster = runner.cluster
    observer = LabObserver(cluster)
    stored, _ = await observer.fetch_stored_state()
    began_s = runner.began_steady_s
    activities = runner.judged.activities
    commands = list(runner.commands)
    for number, (fired_at, victims) in activities.hits.items():
        commands[number] = replace(commands[number], victims=victims, fired_s=fired_at - began_s)
    history = build_history(
        began_s=began_s,
        duration_s=runner.now_s,
        commands=(each for at, each in enumerate(commands) if at not in activities.ineffective),
        events=await cluster.in_own_time(await cluster.events()),
        attempts=await cluster.in_own_time(await cluster.api.attempts(limit=ATTEMPTS_MAX)),
        end=replace(observer.sample_guests(), stored=stored),
        isolation_waits=(await cluster.api.get("/status")).get("isolation_waits", ()),
        outages=await runner.clients.disruptions(),
        record=Record([*runner.checker.lines, End(at=steady_time())]),
    )
    return replace(history, clients=await runner.clients.waits())


@contextlib.asynccontextmanager
async def recording(cluster: Cluster, checker: OnlineChecker) -> AsyncIterator[LiveRecorder]:
    """Record the lab into `checker` during the block."""
    recorder = LiveRecorder(cluster.lab, cluster.api, checker.write)
    task = asyncio.create_task(recorder.record())
    try:
        yield recorder
        await recorder.catch_up()
    finally:
        recorder.stop.set()
        await task
