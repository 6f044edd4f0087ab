"""`sim --lasting`: each seed holds a few faults for minutes, on a cluster short of memory.

Consecutive seeds cycle through every personality with every witness that it supports.
"""

import collections
from collections.abc import Sequence
from dataclasses import dataclass, replace
from random import Random

from coordinator.migration import fairness
from coordinator.migration.migrate_request import MigrateVm
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import SetGroup
from lab.verify.simulation.cluster import (
    MEMORY_BYTES,
    SHARE_WITNESS,
    WITNESS_BY_MODE,
    SimConfig,
    random_clock_rates,
)
from lab.verify.simulation.cuts import Cut, paths_between
from protocol.event_ids import EventId
from protocol.names import (
    PAGE_BYTES,
    Fill,
    QuorumMode,
    Timing,
    Verify,
    VmName,
    VmSpec,
    WitnessKind,
    Workload,
)
from protocol.units import plural
from protocol.windows.personalities import Feature, Personality
from tests.rigs.sim.faults.catalog import LAB_FAULTS, NODE_FAULTS, Fault
from tests.rigs.sim.invariants.stability import check_stability
from tests.rigs.sim.invariants.status import check_status
from tests.rigs.sim.load import Operators
from tests.rigs.sim.seeds import releases
from tests.rigs.sim.seeds.runner import Profile, Report, SeedRun

CLOUD_WITNESS = replace(SHARE_WITNESS, name="Cloud Witness", kind=WitnessKind.CLOUD)
SETUPS = tuple(
    SimConfig(personality=personality, mode=mode, witness=witness)
    for personality in Personality
    for mode, witness in (*WITNESS_BY_MODE.items(), (QuorumMode.NODE_AND_SHARE, CLOUD_WITNESS))
    if witness is not CLOUD_WITNESS or personality.supports(Feature.CLOUD_WITNESS)
)

WATCH_S = 180.0
LONG_WATCH_S = 2000.0
"""Outlasts the period of node fairness, and the restart period of a failed VM."""

LONG_WATCH_PROBABILITY = 0.02
TIMERS_S = sum(
    max(releases.CLUSTER_CHOICES[name])
    for name in ("ResiliencyDefaultPeriod", "QuarantineDuration")
)

LINK_FAULTS = ("cut", "cut-one-way", "split")
"""Faults that leave the links to a dedicated coordinator intact."""

FAULTS = (
    *LINK_FAULTS * 3,
    *("kill", "kill", "pause", "pause-agent", "isolate", "drop-inbound", "drop-outbound"),
    *("cut-coordinator", "cut-witness", "witness-down", "takeover", "stop-node"),
)
FAULT_INTERVAL_S = (0.0, 30.0)
EARLY_HEAL_PROBABILITY = 0.3

UNITS_PER_NODE, USED_UNITS_PER_NODE = 5, 4
"""A VM takes one or two units. With a unit to spare for each node, all fit after the healing."""

UNIT_BYTES = MEMORY_BYTES // UNITS_PER_NODE // PAGE_BYTES * PAGE_BYTES


@dataclass(frozen=True, slots=True)
class LastingStats:
    held_s: float
    preemptions: int
    balanced_nodes: int


def random_config(seed: int) -> SimConfig:
    random, setup = Random(f"{seed}/lasting"), SETUPS[seed % len(SETUPS)]
    count = random.choice([2, 3, 3, 4, 5] if setup.witness is None else [2, 2, 2, 3, 3, 4])
    nodes = tuple(f"node{number}" for number in range(1, count + 1))
    return replace(
        setup,
        nodes=nodes,
        clock_rates=random_clock_rates(random, count + 2),
        coordinator_hosts=(nodes[0], nodes[1]) if random.random() < 0.2 else ("c1", "c2"),
        timing=Timing(delay_s=2.0, threshold=3, grace_s=random.choice([0.0, 20.0])),
    )


class LastingRun(SeedRun[LastingStats]):
    """Runs one seed: fills the cluster, injects faults, holds them, and heals them."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed, random_config(seed))
        self._random = self.cluster.world.stream("lasting faults")
        self._faults: list[Fault] = []
        self._held_s = 0.0

    def run_with_faults(self) -> None:
        features = releases.FeatureOperators(self.cluster, releases.FIRST_SEED)
        self._create_vms()
        features.start()
        self.cluster.run(5.0)
        self._inject_faults()
        features.stop()
        self._held_s = self._hold()

    def heal(self) -> None:
        self.cluster.log("# all faults heal")
        for fault in self._faults:
            fault.heal()
        self.cluster.ensure_coordinator("c1")
        Operators(self.cluster).stop()

    def after_recovery(self) -> None:
        self.cluster.run(2 * fairness.JOIN_DELAY_S)
        self.require_recovery()

    def stats(self) -> LastingStats:
        rows = self.cluster.store.range("event/", limit=100_000)
        events = collections.Counter(row.value["id"] for row in rows if row.value)
        return LastingStats(
            held_s=self._held_s,
            preemptions=events[EventId.GROUP_PREEMPTED],
            balanced_nodes=events[EventId.NODE_OVERLOADED],
        )

    def inconclusive_reason(self) -> str:
        return "" if self._has_effective_fault() else "none of the lasting faults took effect"

    def _create_vms(self) -> None:
        """Fill the nodes so far that the others cannot take all the VMs of one that fails."""
        cluster, random = self.cluster, self._random
        for node in cluster.machines:
            used = 0
            while used < USED_UNITS_PER_NODE - 1:
                units = random.choice([1, 2, 2])
                used += units
                vm = VmName(f"vm{len(cluster.checker.vms) + 1}")
                spec = VmSpec(units * UNIT_BYTES, Workload("idle"), Fill.ZERO, seed=1)
                cluster.submit(CreateVm(vm, spec, node, start=True))
                priority = random.choice(releases.GROUP_CHOICES["Priority"])
                cluster.submit(SetGroup(vm, (("Priority", priority),)))
                cluster.run(0.5)

    def _inject_faults(self) -> None:
        """Inject one to three faults, and more while none has taken effect. Some heal early."""
        cluster, random = self.cluster, self._random
        wanted = random.randint(1, 3)
        for count in range(len(FAULTS)):
            if count >= wanted and self._has_effective_fault():
                return
            vm = VmName(random.choice(sorted(cluster.checker.vms)))
            cluster.submit(MigrateVm(vm, None, "", Verify.OFF))
            cluster.run(random.random())
            if (fault := self._draw_fault()).inject():
                self._faults.append(fault)
            cluster.run(random.uniform(*FAULT_INTERVAL_S))
            if len(self._faults) > 1 and random.random() < EARLY_HEAL_PROBABILITY:
                index = random.randrange(len(self._faults))
                cluster.log(f"# active fault {index + 1} heals")
                self._faults.pop(index).heal()

    def _has_effective_fault(self) -> bool:
        return any(fault.took_effect() for fault in self._faults)

    def _draw_fault(self) -> Fault:
        cluster, name = self.cluster, self._random.choice(FAULTS)
        nodes = self._random.sample(sorted(cluster.machines), len(cluster.machines))
        if name in LAB_FAULTS:
            cluster.log(f"# {name}")
            return LAB_FAULTS[name](cluster)
        if name in NODE_FAULTS:
            cluster.log(f"# {name} {nodes[0]}")
            return NODE_FAULTS[name](cluster, nodes[0])
        half = len(nodes) // 2
        near, far = (nodes[:half], nodes[half:]) if name == "split" else (nodes[:1], nodes[1:2])
        cluster.log(f"# {name} {','.join(near)} {','.join(far)}")
        back = () if name == "cut-one-way" else paths_between(cluster, far, near)
        return Cut(cluster, (*paths_between(cluster, near, far), *back))

    def _hold(self) -> float:
        """Check L16 and L10 under the faults, and return how long they were held."""
        cluster, began_s = self.cluster, self.cluster.world.now
        cluster.log("# the faults stay as they are")
        is_long = self._random.random() < LONG_WATCH_PROBABILITY
        check_stability(cluster, LONG_WATCH_S if is_long else WATCH_S, TIMERS_S)
        check_status(cluster, wait_s=0.0)
        return cluster.world.now - began_s


def _totals(reports: Sequence[Report[LastingStats]]) -> list[str]:
    runs = [report.stats for report in reports]
    return [
        f"faults held for {sum(stats.held_s for stats in runs) / 3600:.1f} simulated hours",
        f"{plural(sum(stats.preemptions for stats in runs), 'VM')} pre-empted",
        f"{plural(sum(stats.balanced_nodes for stats in runs), 'node')} balanced",
    ]


PROFILE = Profile("python -m tests.rigs.sim --lasting", LastingRun, totals=_totals)
