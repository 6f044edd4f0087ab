"""`make sim`: each seed runs a random cluster with random operator requests and faults.

Safety is checked after every event, and liveness after all faults have healed. Some seeds first
keep their last faults, to check the status of a cluster that is not repaired.
"""

import collections
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from rich.table import Table

from lab.verify.simulation.cluster import SimConfig
from protocol.names import Step
from protocol.units import plural
from tests.rigs.sim.faults.catalog import FAULTS
from tests.rigs.sim.invariants.status import check_status
from tests.rigs.sim.load import POST_COPY, PURE_POST_COPY, Operators
from tests.rigs.sim.seeds.random_faults import CELLS, NO_STEP, Cell, Chaos, random_config
from tests.rigs.sim.seeds.releases import FeatureOperators, with_release
from tests.rigs.sim.seeds.runner import Profile, Report, SeedRun

FAULTY_MAX_S = 1500.0
HOLD_EVERY = 6
"""One seed in this many keeps its last faults until the status must be right."""

LONG_SEED_COUNT = 400
"""Seeds below this are long; all others are short."""


@dataclass(frozen=True, slots=True)
class Length:
    """How long a seed runs, and the minimum activity that makes it conclusive."""

    faulty_s: float
    total_s: float
    faults_min: int
    switchovers_min: int
    fault_interval_s: tuple[float, float]
    """Range of the time between two faults."""


LONG = Length(480.0, 600.0, 5, 3, (2.0, 20.0))
SHORT = Length(100.0, 130.0, 3, 1, (1.0, 8.0))


def length_for(seed: int) -> Length:
    return LONG if seed < LONG_SEED_COUNT else SHORT


def target_cell(seed: int) -> Cell | None:
    """Return the coverage cell that a seed aims at.

    Short runs cycle through all cells, long runs have none.
    """
    return None if seed < LONG_SEED_COUNT else CELLS[(seed - LONG_SEED_COUNT) % len(CELLS)]


@dataclass(frozen=True, slots=True)
class MigrationStats:
    faults: int
    switchovers: int
    coverage: dict[tuple[str, str], int]
    """How many faults took effect, by (step, fault name)."""


class MigrationRun(SeedRun[MigrationStats]):
    """Runs one seed, on `config` or else on the seed's own random cluster."""

    def __init__(self, seed: int, config: SimConfig | None = None) -> None:
        target = target_cell(seed)
        super().__init__(seed, config or with_release(seed, random_config(seed, target)))
        self.length = length_for(seed)
        self.chaos = Chaos(self.cluster, self.length.fault_interval_s, target)
        pause_s = (1.5, 6.0) if self.length is LONG else (0.8, 3.0)
        self.operators = Operators(self.cluster, pause_s)
        self.features = FeatureOperators(self.cluster, seed)
        if target is not None and target[1] is Step.PULL:
            self.operators.policies = (POST_COPY, PURE_POST_COPY)

    def run_with_faults(self) -> None:
        self.features.start()
        self.operators.start()
        self.chaos.start()
        self.cluster.run(self.length.faulty_s)
        self.cluster.world.run_while(lambda: not self._has_enough_activity(), FAULTY_MAX_S, 10.0)
        self.features.stop()
        if self.seed % HOLD_EVERY == 0:
            self.chaos.hold()
            check_status(self.cluster)

    def heal(self) -> None:
        self.chaos.stop()
        self.operators.stop()

    def after_recovery(self) -> None:
        if self.cluster.world.now < self.length.total_s:
            self.cluster.run(self.length.total_s - self.cluster.world.now)
        # A last-moment request, such as an eviction, may have taken effect since.
        self.require_recovery()
        check_status(self.cluster, wait_s=0.0)
        self.cluster.checker.moves.check()

    def stats(self) -> MigrationStats:
        return MigrationStats(
            faults=len(self.chaos.effective()),
            switchovers=len(self.cluster.past_pause),
            coverage=dict(self.chaos.coverage()),
        )

    def inconclusive_reason(self) -> str:
        simulated_s = self.cluster.world.now
        if simulated_s >= self.length.total_s and self._has_enough_activity():
            return ""
        stats = self.stats()
        return (
            f"{plural(stats.faults, 'fault')} took effect and "
            f"{plural(stats.switchovers, 'migration')} reached switchover in {simulated_s:.0f} "
            "simulated seconds"
        )

    def _has_enough_activity(self) -> bool:
        return (
            len(self.chaos.effective()) >= self.length.faults_min
            and len(self.cluster.past_pause) >= self.length.switchovers_min
        )


def _totals(reports: Sequence[Report[MigrationStats]]) -> list[str]:
    return [
        f"{sum(report.simulated_s for report in reports) / 3600:.1f} simulated hours",
        plural(sum(report.events for report in reports), "event"),
        f"{plural(sum(report.stats.faults for report in reports), 'fault')} that took effect",
        plural(sum(report.stats.switchovers for report in reports), "switchover"),
    ]


def coverage_table(runs: Iterable[MigrationStats]) -> Table:
    """Return a table of how often each fault took effect at each migration step."""
    total: collections.Counter[tuple[str, str]] = collections.Counter()
    for stats in runs:
        total.update(stats.coverage)
    steps = [step.value for step in list(Step)[1:]] + [NO_STEP]
    table = Table(
        title="faults that took effect, by migration step",
        title_justify="left",
        caption=_step_legend(),
        caption_justify="left",
        box=None,
        padding=(0, 0, 0, 1),
        pad_edge=False,
    )
    table.add_column("fault", no_wrap=True)
    for step in steps:
        table.add_column(step, justify="right", no_wrap=True)
    for fault in FAULTS:
        table.add_row(fault, *(_format_count(total[step, fault]) for step in steps))
    return table


def _format_count(count: int) -> str:
    """Format a count for a column that is three characters wide."""
    if count >= 1000:
        return f"{count // 1000}k"
    return str(count or "")


def _step_legend() -> str:
    """Return the legend of the step numbers, two to a line."""
    entries = [f"{step.value} {step.description}" for step in list(Step)[1:]]
    return "\n".join(", ".join(entries[at : at + 2]) for at in range(0, len(entries), 2))


PROFILE = Profile("python -m tests.rigs.sim", MigrationRun, totals=_totals, table=coverage_table)
