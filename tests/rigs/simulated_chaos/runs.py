"""Chaos in simulation: many short runs, each with its own seed."""

import math
import traceback
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import replace
from random import Random
from typing import Any

from lab.verify.chaos.shrinking import shrink_schedule
from lab.verify.checker.evidence import Evidence
from lab.verify.scenarios.execution import SIMULATED
from lab.verify.scenarios.history import History, find_fault_periods
from lab.verify.scenarios.judged.result import (
    NO_FAULT,
    UNHEALTHY,
    ChaosResult,
    activity_evidence,
    compute_stats,
)
from lab.verify.scenarios.judged.schedule import (
    Schedule,
    new_schedule,
    parse_schedule,
    parse_schedule_line,
    with_fire_time,
)
from lab.verify.scenarios.simulated.runner import HEALTHY, SimScenarioRunner
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.violation import Violation
from protocol.names import AttemptId, QuorumMode, Step
from tests.rigs.sim.invariants.quorum import cluster_row
from tests.rigs.simulated_chaos.generator import ChaosConfig, ChaosGenerator
from tests.rigs.simulated_chaos.snapshot import ActiveMigration, ClusterSnapshot

RUN_DURATION_S = 600.0
"""The maximum time for which one run injects faults."""

CODED_EVERY = 10
"""In every tenth run, each message is encoded and decoded in transit."""

CONFIGURATIONS = (
    *[(3, QuorumMode.NODE_MAJORITY, 0)] * 3,
    *[(5, QuorumMode.NODE_MAJORITY, 0)] * 2,
    *[(4, QuorumMode.NODE_AND_DISK, 0)] * 2,
    (2, QuorumMode.NODE_AND_SHARE, 0),
    (3, QuorumMode.DISK_ONLY, 0),
    *[(3, QuorumMode.NODE_MAJORITY, 2)] * 2,
)
"""The lab configurations to choose from: nodes, quorum mode and shared volumes."""

STEPS = tuple(step.value for step in list(Step)[1:] if step is not Step.PULL)
"""The migration steps at which faults are injected. The default policy has no post-copy (S14)."""

TRIES = 500
"""The maximum number of replays while shrinking a schedule."""

SEEDS_PER_CANDIDATE = 5
"""The number of seeds with which a candidate schedule is replayed before it is rejected."""

TIME_LIMIT_S = 3600.0
"""A limit for runs whose generator never finishes."""


def initial_schedule(seed: int) -> Schedule:
    """Return an empty schedule with the lab configuration of this seed."""
    nodes, mode, volumes = Random(f"{seed}/made of").choice(CONFIGURATIONS)
    return new_schedule(nodes, mode, volumes, f"grace 20 noise on seed {seed}")


class SimChaos:
    """One simulated chaos run."""

    def __init__(self, seed: int, duration_s: float = RUN_DURATION_S) -> None:
        self.seed, self.schedule = seed, initial_schedule(seed)
        script = self.schedule.script()
        self.runner = SimScenarioRunner(script, is_coded=seed % CODED_EVERY == CODED_EVERY - 1)
        self.cluster = self.runner.cluster
        timing, mode = self.cluster.config.timing, script.settings["mode"]
        lease_s = timing.delay_s * timing.threshold
        config = ChaosConfig(script.nodes, mode, lease_s, duration_s, STEPS, volumes=script.volumes)
        self.generator = ChaosGenerator(seed, config)
        self._lines: list[str] = []
        self._previous_hook: Callable[..., object] = self.cluster.world.after_event
        self._began_s = 0.0
        self._timer_s = math.inf
        self._healthy_at_s: float | None = None
        self._has_new_step = False

    def run(self) -> ChaosResult:
        """Run until the cluster is healthy again or an invariant is violated."""
        failure = ""
        try:
            self._begin()
            self.cluster.world.run_while(self._should_continue, self._began_s + TIME_LIMIT_S)
            failure = final_failure(self.runner)
        except Exception as error:
            failure = describe_failure(error)
        result = ChaosResult(
            seed=self.seed,
            fabric=SIMULATED,
            schedule=self.text if failure else "",
            duration_s=self.runner.now_s,
            failure=failure,
            log=tuple(self.runner.log) if failure else (),
        )
        return result if failure else _with_evidence(result, self.runner.history(), self._settled_s)

    @property
    def _settled_s(self) -> float:
        healthy_at_s = self.runner.now_s if self._healthy_at_s is None else self._healthy_at_s
        return healthy_at_s - self.generator.healed_s

    @property
    def text(self) -> str:
        """The commands so far, as a script."""
        return self.schedule.with_lines(self._lines).text()

    def _begin(self) -> None:
        self.runner.begin()
        self._began_s = self.cluster.world.now
        for text in self.generator.initial_lines():
            self._execute(text)
        self.cluster.on_step.append(self._on_step)
        world = self.cluster.world
        self._previous_hook, world.after_event = world.after_event, self._after_event
        self._set_timer()

    def _should_continue(self) -> bool:
        if self._healthy_at_s is None and self.runner.now_s >= self.generator.healed_s:
            self._healthy_at_s = None if self.runner.problems() else self.runner.now_s
        return not self.generator.is_over

    def _set_timer(self) -> None:
        if (next_s := self.generator.next_s) < self._timer_s:
            self._timer_s = next_s
            self.cluster.world.at(self._began_s + next_s, self._on_timer, next_s)

    def _on_timer(self, at_s: float) -> None:
        """Execute the due lines, unless this timer was superseded by an earlier one."""
        if at_s != self._timer_s:
            return
        self._timer_s = math.inf
        for text in self.generator.due_lines(at_s, take_snapshot(self.cluster)):
            self._lines.append(text)
            self.runner.execute(parse_schedule_line(text, len(self._lines)))
        if not self.generator.is_over:
            self._set_timer()

    def _on_step(self, _step: Step, _attempt: AttemptId) -> None:
        self._has_new_step = True

    def _after_event(self) -> None:
        """Handle new migration steps at the same point as a scenario trigger would, so that a
        replay is identical.
        """
        self._previous_hook()
        if self._has_new_step and not self.generator.is_over:
            self._has_new_step = False
            for text in self.generator.step_lines(self.runner.now_s, take_snapshot(self.cluster)):
                self._execute(text)
            self._set_timer()

    def _execute(self, text: str) -> None:
        self._lines.append(with_fire_time(text, self.runner.now_s))
        self.cluster.world.after(
            0.0, self.runner.execute, parse_schedule_line(text, len(self._lines))
        )


def take_snapshot(cluster: SimCluster) -> ClusterSnapshot:
    """Return a snapshot of the cluster."""
    vms, view = cluster.checker.vms, cluster.checker.view
    nodes = [row.value for row in cluster.store.range("node/") if row.value]
    members = view["members"] if view is not None and view["held"] else ()
    is_off = {vm: row["wish"] == "off" or row["failed"] for vm, row in vms.items()}
    return ClusterSnapshot(
        members=frozenset(member["node"] for member in members),
        owners={vm: row["owner"] for vm, row in vms.items() if not is_off[vm]},
        off=tuple(sorted(vm for vm in vms if is_off[vm])),
        redirected=tuple(row["volume"] for row in _disks(cluster) if row["redirected"]),
        paused=tuple(row["name"] for row in nodes if row["paused"]),
        stopped=tuple(row["name"] for row in nodes if row["stopped"]),
        is_cluster_stopped=bool(cluster_row(cluster).get("stopped")),
        evicted=tuple(cluster.unjoined_nodes()),
        without_weight=tuple(row["name"] for row in nodes if not row["weight"]),
        migration=_active_migration(cluster),
    )


def _disks(cluster: SimCluster) -> list[Mapping[str, Any]]:
    return [] if cluster.san is None else [*cluster.storage_checks.disks.values()]


def _active_migration(cluster: SimCluster) -> ActiveMigration | None:
    newest = max(cluster.steps, default=AttemptId(0))
    row = cluster.checker.attempts.get(newest)
    if row is None or row["ended_at"] is not None or row["target"] is None:
        return None
    return ActiveMigration(newest, row["source"], row["target"], cluster.steps[newest].value)


def final_failure(runner: SimScenarioRunner) -> str:
    """Let the cluster settle and return the failure text, which is empty if it is healthy.

    Raises Violation if a guest read invalid data.
    """
    last = runner.settle().splitlines()[-1][9:]
    runner.cluster.disk_history.check()
    return "" if last == HEALTHY else f"{UNHEALTHY} at the end: {last}"


def describe_failure(error: Exception) -> str:
    """Return the message of a violation, or the end of the traceback of any other exception."""
    if isinstance(error, Violation):
        return str(error)
    return "".join(traceback.format_exception(error)[-4:]).rstrip()


def run_seed(seed: int, duration_s: float = RUN_DURATION_S) -> ChaosResult:
    return SimChaos(seed, duration_s).run()


def replay(schedule: Schedule, seed: int | None = None) -> ChaosResult:
    """Replay a schedule in simulation."""
    script = schedule.script()
    runner, failure = SimScenarioRunner(script, seed, is_coded=False), ""
    try:
        runner.run_lines()
        failure = final_failure(runner)
    except Exception as error:
        failure = describe_failure(error)
    result = ChaosResult(
        seed=script.seed if seed is None else seed,
        fabric=SIMULATED,
        schedule=schedule.text(),
        duration_s=runner.now_s,
        failure=failure,
        log=tuple(runner.log),
    )
    return result if failure else _with_evidence(result, runner.history(), 0.0)


async def shrink(result: ChaosResult, tries: int = TRIES) -> Schedule:
    """Return the smallest schedule that fails in the same way, or else the full one."""

    async def failure_of(schedule: Schedule) -> str:
        return replay(schedule).failure

    shrunk = await shrink_schedule(result, failure_of, tries, SEEDS_PER_CANDIDATE)
    return shrunk or parse_schedule(result.schedule)


def _with_evidence(result: ChaosResult, history: History, settled_s: float) -> ChaosResult:
    stats = compute_stats(history, settled_s)
    faults = len(list(find_fault_periods(history))) + stats.commands["kill-guest"]
    spans = Counter(span.vm for span in history.spans)
    guests = [Evidence(subject=vm, examined=spans[vm], unit="runs of guests") for vm in spans]
    unchecked = [] if faults else [NO_FAULT]
    unchecked += [] if guests else ["guests, because none ran"]
    return replace(
        result,
        stats=stats,
        evidence=(*guests, activity_evidence(faults + stats.outcomes.total())),
        unchecked=tuple(unchecked),
    )
