"""Chaos runs on live labs: start a lab, record it, inject faults, check the record and stop it."""

import asyncio
import contextlib
import math
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from random import Random
from typing import Any

from lab.checker.invariants import check_record
from lab.checker.record import Event, Record, View, serialize_line
from lab.cluster import Cluster, running_cluster
from lab.containers.remote import Result, run_on_fabric
from lab.deploy.form_cluster import keep_logs
from lab.faults.condition import apply_faults
from lab.home import Home
from lab.net.fabric.layout import Fabric
from lab.recording.live import LiveRecorder
from lab.scenarios.history import History, build_history
from lab.scenarios.judged.live_state import leader_following_client
from lab.scenarios.judged.monitors import LoadMonitor
from lab.scenarios.judged.replay import Replay
from lab.scenarios.judged.result import ChaosResult, RunStats, compute_stats
from lab.scenarios.judged.runner import (
    CommandSource,
    InvariantViolated,
    JudgedChaos,
    LiveChaos,
    OnlineChecker,
)
from lab.scenarios.judged.schedule import Schedule
from lab.scenarios.lab_state import LabState
from lab.scenarios.live.lab import topology_for
from lab.scenarios.live.observe import LabObserver
from lab.scenarios.script import Script
from lab.topology.constants import CLOCK_RATES
from lab.topology.topology import Topology

SPARE_WITNESS = "spare"
"""A witness folder that each lab has, beside the one that it may use."""

ATTEMPTS_MAX = 1000
"""More attempts than any run makes."""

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
        """Do work that opens one `checked_lab`, where the lab's processes can be reached."""
        self.register(topology.name)
        beside_lab = partial(_with_environment, partial(work, topology), self.fabric)
        return await run_on_fabric(beside_lab, topology, self.fabric, self.home, self.note)


async def _with_environment(
    work: Callable[[LiveEnvironment], Awaitable[Result]], fabric: Fabric, home: Home, note: Progress
) -> Result:
    """The lab is already registered, and the caller handles signals."""
    env = LiveEnvironment(
        home, fabric, register=lambda _name: None, note=note, interruptible=lambda inner: inner
    )
    return await work(env)


@dataclass
class CheckedLab:
    """A running lab whose run is recorded and checked."""

    cluster: Cluster
    checker: OnlineChecker = field(default_factory=OnlineChecker)
    failures: list[str] = field(default_factory=list)
    inconclusive: list[str] = field(default_factory=list)
    """Reasons why the run is inconclusive."""

    load: LoadMonitor = field(default_factory=LoadMonitor)
    keeps_logs: bool = False
    """Keep the logs and the run record even if there is no failure."""


@contextlib.asynccontextmanager
async def checked_lab(
    topology: Topology,
    env: LiveEnvironment,
    *,
    check_liveness: bool = True,
    script: Script | None = None,
) -> AsyncIterator[CheckedLab]:
    """Start a lab, record it while the block runs, check the record and stop the lab.

    The checker's findings are appended to those that the block has put in `failures` and
    `inconclusive`. After a failure, the logs and the run record are kept in the home's `failed`
    folder. Without `check_liveness`, only the safety invariants (ids that begin with I) count.
    """
    async with running_cluster(
        topology,
        env.home,
        fabric=env.fabric,
        spares=script.spares if script else (),
        has_vms=bool(script and script.topology),
    ) as cluster:
        if len(cluster.lab.coordinators) > 1:
            cluster.api = leader_following_client(cluster.lab)
        lab = CheckedLab(cluster)
        async with recording(cluster, lab.checker):
            yield lab
        lines = lab.checker.lines
        report = check_record(Record(replace(line, number=at) for at, line in enumerate(lines, 1)))
        for finding in report.findings:
            is_safety = finding.invariant.id.startswith("I")
            for violation in finding.counterexamples if is_safety or check_liveness else ():
                text = f"{finding.invariant.id}: {violation.text}"
                times = [lines[number - 1].at for number in violation.lines]
                if not is_safety and (overload := lab.load.overload((min(times), max(times)))):
                    lab.inconclusive.append(f"{text}, but the machine was overloaded ({overload})")
                elif text not in lab.failures:
                    lab.failures.append(text)
        # The record's check of I1 ends where quorum is forced, but the online check goes on.
        was_forced = any(isinstance(line, View) and line.forced for line in lines)
        if was_forced and lab.checker.violation is not None:
            lab.failures.append(f"I1: {lab.checker.violation.text}")
        elif report.inconclusive_reason and not was_forced:
            lab.inconclusive.append(report.inconclusive_reason)
        if lab.failures or lab.keeps_logs:
            keep_logs(cluster.lab, env.home)
            path = env.home.failed_logs(topology.name) / "record.jsonl"
            path.write_text("".join(map(serialize_line, lines)), encoding="utf-8")
            env.note(f"logs and the run record for hvlab check: {path.parent}")


async def run_live_chaos(
    seed: int, schedule: Schedule, driver: CommandSource, env: LiveEnvironment
) -> ChaosResult:
    """Run chaos on one new lab. After a failure, its record and logs are kept in the home."""
    script = schedule.script()
    topology = topology_for(script, f"chaos-{secrets.token_hex(2)}").with_relay()
    topology = topology.with_clocks(clock_rates(seed, topology.nodes))
    return await env.run(partial(_run_live_chaos, seed, schedule, script, driver), topology)


async def _run_live_chaos(
    seed: int,
    schedule: Schedule,
    script: Script,
    driver: CommandSource,
    topology: Topology,
    env: LiveEnvironment,
) -> ChaosResult:
    stats = RunStats()
    async with checked_lab(topology, env) as lab:
        chaos = LiveChaos(lab.cluster, script, driver, lab.checker, env.note)
        try:
            await chaos.run()
            stats = compute_stats(await _history(chaos), chaos.settled_s)
        except InvariantViolated as exc:
            lab.failures.append(str(exc))
        lab.inconclusive += chaos.unverified
    return ChaosResult(
        seed=seed,
        fabric=env.fabric.name,
        schedule=schedule.with_lines(chaos.schedule).text(),
        duration_s=chaos.now_s,
        failure="; ".join(lab.failures),
        inconclusive_reason="; ".join(lab.inconclusive),
        stats=stats,
    )


async def run_judged(
    seed: int, schedule: Schedule, env: LiveEnvironment, duration_s: float = math.inf
) -> ChaosResult:
    """Run a schedule with live commands on a new lab, until the `recover` after `duration_s`."""
    script = schedule.script()
    topology = topology_for(script, f"chaos-{secrets.token_hex(2)}").with_relay()
    rates = clock_rates(script.seed, topology.nodes)
    clocks = {name: node.clock or rates[name] for name, node in topology.nodes.items()}
    work = partial(_run_judged, seed, schedule, script, duration_s)
    return await env.run(work, topology.with_clocks(clocks))


async def _run_judged(
    seed: int,
    schedule: Schedule,
    script: Script,
    duration_s: float,
    topology: Topology,
    env: LiveEnvironment,
) -> ChaosResult:
    history = None
    stats = RunStats()
    async with checked_lab(topology, env, script=script) as lab:
        lab.cluster.lab.witness_path(SPARE_WITNESS).mkdir(0o700, parents=True, exist_ok=True)
        await apply_faults(lab.cluster.lab, topology)
        chaos = JudgedChaos(
            lab.cluster, script, Replay(schedule), lab.checker, env.note, duration_s
        )
        judged = chaos.judged
        lab.load = judged.load
        async with contextlib.aclosing(judged):
            try:
                await chaos.run()
            except InvariantViolated as exc:
                judged.failures.append(str(exc))
            if not judged.failures and not judged.is_stuck:
                history = await _full_history(chaos)
                stats = replace(
                    compute_stats(history, settled_s=0.0),
                    failovers_s=judged.failovers_s(),
                    settled_s=tuple(judged.recoveries_s),
                )
        lab.failures += judged.failures
        lab.inconclusive += [*judged.inconclusive, *chaos.unverified]
        lab.keeps_logs = bool(lab.inconclusive)
    reasons = judged.activities.ineffective
    return ChaosResult(
        seed=seed,
        fabric=env.fabric.name,
        schedule=schedule.with_lines(chaos.schedule).text(),
        duration_s=chaos.now_s,
        failure="; ".join(lab.failures),
        inconclusive_reason="; ".join(lab.inconclusive),
        stats=stats,
        history=history,
        ineffective=(
            *((chaos.commands[number].text, reason) for number, reason in reasons.items()),
            *chaos.refused,
        ),
    )


async def _full_history(chaos: JudgedChaos) -> History:
    """Add what expectations need to the history, and leave out the commands without an effect."""
    observer = LabObserver(chaos.cluster)
    stored, _ = await observer.fetch_stored_state()
    began_s = chaos.began_wall_s
    logged = await chaos.cluster.events()
    events = [event for event in logged if event["at"] >= began_s]
    ineffective = chaos.judged.activities.ineffective
    commands = list(chaos.commands)
    for number, (fired_at, victims) in chaos.judged.activities.hits.items():
        commands[number] = replace(commands[number], victims=victims, fired_s=fired_at - began_s)
    return replace(
        await _history(chaos),
        end=replace(observer.sample_guests(), stored=stored),
        events=tuple({**event, "at": event["at"] - began_s} for event in events),
        earlier_events=len(logged) - len(events),
        commands=tuple(
            command for number, command in enumerate(commands) if number not in ineffective
        ),
    )


@contextlib.asynccontextmanager
async def recording(cluster: Cluster, checker: OnlineChecker) -> AsyncIterator[None]:
    """Record the lab into `checker` during the block."""
    recorder = LiveRecorder(cluster.lab, cluster.api, checker.write)
    task = asyncio.create_task(recorder.record())
    try:
        yield
        await recorder.catch_up()
    finally:
        recorder.stop.set()
        await task


async def _history(chaos: LiveChaos) -> History:
    """Build the history from the run record and the coordinator's list of migration attempts."""
    record, began_s = Record(chaos.checker.lines), chaos.began_wall_s
    attempts = await chaos.cluster.api.attempts(limit=ATTEMPTS_MAX)
    events = map(asdict, record.lines_of(Event))
    end = LabState({}, {})
    return build_history(began_s, chaos.now_s, record, chaos.commands, events, attempts, end)
