"""Derive a cluster configuration and random faults from a seed.

Faults are injected at random times and at chosen migration steps. A run keeps them coming until
enough have taken effect and enough migrations have reached switchover.
"""

import collections
from collections.abc import Mapping
from dataclasses import dataclass
from random import Random
from typing import Any

from lab.verify.simulation.cluster import SimCluster, SimConfig, random_clock_rates
from lab.verify.simulation.cuts import cut_between
from lab.verify.simulation.net import NetworkNoise
from lab.verify.simulation.store import RequestNoise
from protocol.names import AttemptId, NodeName, QuorumMode, Step, Timing
from protocol.windows.personalities import Personality
from tests.rigs.sim.faults.catalog import (
    ATTEMPT_FAULTS,
    FAULTS,
    LAB_FAULTS,
    NODE_FAULTS,
    CancelMigration,
    Fault,
)

NO_STEP = "none"
"""The step under which a fault is counted if no migration was in progress."""

ARMED_MAX_S = 45.0
"""How long a planned fault waits for its step before it is discarded."""

ACTIVE_MAX = 3
DURATION_RANGES_S = ((0.05, 1.0), (1.0, 6.0), (6.0, 15.0), (15.0, 40.0))
TARGET_TRIES_MAX = 9
"""How often the target cell is tried before all faults become random."""

LONG_LINK_EVERY = 5
"""One seed in this many migrates over a long link, where rounds overlap."""

CODEC_EVERY = 10
"""One seed in this many encodes and decodes every message."""

MIXED_PROCESSORS = ("Xeon 5500", "Xeon 5500", "Xeon 5400", "Opteron 6200")
"""Processor models for mixed clusters: two from Intel and one from AMD."""

MODES = (
    *[QuorumMode.NODE_MAJORITY] * 2,
    *[QuorumMode.NODE_AND_DISK] * 2,
    *[QuorumMode.NODE_AND_SHARE] * 2,
    QuorumMode.DISK_ONLY,
)
"""Initial quorum modes, weighted. The `set-quorum` fault changes the mode later."""


def random_config(seed: int, target: "Cell | None" = None) -> SimConfig:
    """Return the seed's configuration: two to seven nodes, spares, quorum mode, coordinator hosts,
    clock drift, and network and store noise. The cluster has what the fault in `target` needs.
    """
    random = Random(f"{seed}/setting")
    mode = random.choice(MODES[2:] if target is not None and "witness" in target[0] else MODES)
    small = [3, 4] if mode is QuorumMode.NODE_MAJORITY else [2, 2, 4]
    count = random.choice([3, 3, 3, 4, 4, 5, *small, random.choice([5, 7])])
    max_nodes = max(5, count)
    names = [
        f"node{number}"
        for number in range(1, min(max_nodes, count + random.choice([0, 0, 1, 2])) + 1)
    ]
    if target is not None and target[0] == "add-node":
        names = [f"node{number}" for number in range(1, count + 3)]
    rates = random_clock_rates(random, len(names) + 2)
    is_colocated = random.random() < 0.4
    return SimConfig(
        mode=mode,
        personality=random.choice([Personality.R2008, Personality.R2008, Personality.R2012]),
        coordinator_hosts=(names[0], names[1]) if is_colocated else ("c1", "c2"),
        nodes=tuple(names[:count]),
        spares=tuple(names[count:]),
        networks=("lan", "migration") if count == 3 and random.random() < 0.3 else ("lan",),
        timing=Timing(random.choice([1.5, 2.0, 2.0]), random.choice([3, 3, 4]), grace_s=20.0),
        clock_rates=rates,
        network_noise=NetworkNoise(
            loss=random.choice([0.0, 0.01, 0.03]),
            duplicates=random.choice([0.0, 0.02]),
            late=random.choice([0.0, 0.02]),
        ),
        store_noise=RequestNoise(
            answer_lost=random.choice([0.0, 0.01]),
            request_lost=random.choice([0.0, 0.005]),
            request_late=random.choice([0.0, 0.01]),
        ),
        pages_per_s=random.choice([20.0, 40.0, 80.0]),
        migration_delay_s=0.1 if seed % LONG_LINK_EVERY == LONG_LINK_EVERY - 1 else 0.0,
        use_codec=seed % CODEC_EVERY == CODEC_EVERY - 1,
        processors=tuple(random.choices(MIXED_PROCESSORS, k=len(names)))
        if count > 2 and random.random() < 0.3
        else (),
    )


@dataclass(slots=True)
class InjectedFault:
    """An injected fault, and the migration step at which it happened."""

    name: str
    step: str
    fault: Fault
    is_healed: bool = False

    def heal(self) -> None:
        if not self.is_healed:
            self.is_healed = True
            self.fault.heal()


@dataclass(frozen=True, slots=True)
class FaultPlan:
    """A planned fault: its name, the victim's role, its duration, and its step (None:
    immediately).
    """

    name: str
    role: str
    duration_s: float
    step: Step | None


Cell = tuple[str, Step]
"""A cell of the coverage table: a fault and a migration step."""

CELLS: tuple[Cell, ...] = tuple(
    (fault, step)
    for fault in FAULTS
    for step in list(Step)[1:]
    if fault != "storage-fails" or step in (Step.RESERVE, Step.ROUND)
)
"""All possible cells. `storage-fails` must be armed before the storage handover that it fails."""


class Chaos:
    """Injects seeded random faults into a cluster until it is stopped.

    With `target`, it tries to hit that cell first.
    """

    def __init__(
        self,
        cluster: SimCluster,
        interval_s: tuple[float, float] = (2.0, 20.0),
        target: Cell | None = None,
    ) -> None:
        self.cluster = cluster
        self._interval_s = interval_s
        self._target, self._target_tries = target, 0
        self.random: Random = cluster.world.stream("chaos")
        self.injected: list[InjectedFault] = []
        self.is_active = True
        self._armed: FaultPlan | None = None
        self._armed_number = 0
        cluster.on_step.append(self._on_step)

    def start(self) -> None:
        self._schedule_next()

    def hold(self) -> None:
        """Stop injecting, and keep the active faults until `stop`."""
        self.is_active, self._armed = False, None

    def stop(self) -> None:
        """Stop injecting, and heal the active faults in random order."""
        self.is_active, self._armed = False, None
        active = [injected for injected in self.injected if not injected.is_healed]
        self.random.shuffle(active)
        for injected in active:
            injected.heal()
        self.cluster.ensure_coordinator("c1")

    def effective(self) -> list[InjectedFault]:
        return [injected for injected in self.injected if injected.fault.took_effect()]

    def coverage(self) -> collections.Counter[tuple[str, str]]:
        """Count the faults that took effect, by (step, fault name)."""
        return collections.Counter((injected.step, injected.name) for injected in self.effective())

    # ---- scheduling

    def _schedule_next(self) -> None:
        self.cluster.world.after(self.random.uniform(*self._interval_s), self._next)

    def _next(self) -> None:
        if not self.is_active:
            return
        active = sum(not injected.is_healed for injected in self.injected)
        if active >= ACTIVE_MAX or self._armed is not None:
            self._schedule_next()
            return
        plan = self._plan()
        if plan.step is None:
            self._inject(plan, None, NO_STEP)
        else:
            self._armed = plan
            self._armed_number += 1
            self.cluster.world.after(ARMED_MAX_S, self._disarm, self._armed_number)
        self._schedule_next()

    def _plan(self) -> FaultPlan:
        random = self.random
        if (targeted := self._targeted_plan()) is not None:
            return targeted
        name = random.choice(FAULTS)
        if name == "storage-fails":
            return FaultPlan(name, "target", 20.0, random.choice([Step.RESERVE, Step.ROUND]))
        low, high = random.choice(DURATION_RANGES_S)
        needs_step = name in ATTEMPT_FAULTS or random.random() < 0.7
        return FaultPlan(
            name,
            random.choice(["source", "target", "other"]),
            random.uniform(low, high),
            random.choice(list(Step)[1:]) if needs_step else None,
        )

    def _targeted_plan(self) -> FaultPlan | None:
        if self._target is None or self._target_tries >= TARGET_TRIES_MAX:
            return None
        name, step = self._target
        if self._target_tries and self.coverage()[step.value, name]:
            return None
        self._target_tries += 1
        low, high = self.random.choice(DURATION_RANGES_S[1:3])
        role = self.random.choice(["source", "target", "other"])
        return FaultPlan(
            name,
            "target" if name == "storage-fails" else role,
            self.random.uniform(low, high),
            step,
        )

    def _disarm(self, number: int) -> None:
        if self._armed_number == number:
            self._armed = None

    def _on_step(self, step: Step, attempt: AttemptId) -> None:
        plan = self._armed
        if plan is None or plan.step is not step:
            return
        self._armed = None
        # Inject either now, between two actions of the process that reached the step, or just
        # after.
        delay_s = self.random.choice([0.0, self.random.uniform(0.0, 0.02)])
        if delay_s:
            self.cluster.world.after(delay_s, self._inject, plan, attempt, step.value)
        else:
            self._inject(plan, attempt, step.value)

    # ---- injection and healing

    def _inject(self, plan: FaultPlan, attempt: AttemptId | None, step: str) -> None:
        if not self.is_active:
            return
        fault = self._make_fault(plan, attempt)
        if fault is None or not fault.inject():
            return
        injected = InjectedFault(
            plan.name, step if attempt is not None else self._current_step(), fault
        )
        self.injected.append(injected)
        self.cluster.log(
            f"# {plan.name} ({plan.role}) for {plan.duration_s:.2f} "
            f"s{_describe_step(injected.step)}"
        )
        self.cluster.world.after(plan.duration_s, self._expire, injected)

    def _expire(self, injected: InjectedFault) -> None:
        if self.is_active:
            injected.heal()

    def _current_step(self) -> str:
        """Return the step of the latest migration in progress, or `NO_STEP`."""
        for number, row in sorted(self.cluster.checker.attempts.items(), reverse=True)[:3]:
            step = self.cluster.steps.get(AttemptId(number))
            if row["ended_at"] is None and step is not None:
                return step.value
        return NO_STEP

    def _make_fault(self, plan: FaultPlan, attempt: AttemptId | None) -> Fault | None:
        cluster = self.cluster
        if plan.name in LAB_FAULTS:
            return LAB_FAULTS[plan.name](cluster)
        row = None if attempt is None else cluster.checker.attempts.get(attempt)
        if plan.name in NODE_FAULTS:
            return NODE_FAULTS[plan.name](cluster, self._pick_victim(plan.role, row))
        if attempt is None or row is None:
            return None
        if plan.name == "cancel":
            return CancelMigration(cluster, attempt)
        return cut_between(cluster, row["source"], row["target"])

    def _pick_victim(self, role: str, row: Mapping[str, Any] | None) -> NodeName:
        nodes = sorted(self.cluster.machines)
        if row is not None and role in ("source", "target"):
            return NodeName(row[role])
        if row is not None:
            others = [node for node in nodes if node not in (row["source"], row["target"])]
            nodes = others or nodes
        return self.random.choice(nodes)


def _describe_step(step: str) -> str:
    return "" if step == NO_STEP else f" while {Step(step).description} ({step})"
