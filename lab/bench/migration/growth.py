"""Check that goodput, event loop lag and agent memory do not degrade with VM size."""

import sys
from dataclasses import dataclass, field, replace
from pathlib import Path

from agent.memory.io.guest_memory import available_bytes
from lab.bench.cluster.ticking_agent import Ring
from lab.bench.experiment.case import Case
from lab.bench.experiment.stats import Note, Spread, interleaved, percentile, ratios
from lab.bench.experiment.testbed import Measurement, Testbed, two_nodes
from lab.bench.migration.comparisons import LIGHT, resized
from lab.common.errors import LabError
from lab.deploy.launch import Programs
from protocol.io.clock import boottime
from protocol.units import exact_size
from tests.rigs.bench.goals import MEMORY_OVERHEAD, Goal, GoalResult

LARGE_TIMES = 8
KEEP_FREE_BYTES = 2 << 30

GOODPUT = Goal("goodput of a large VM beside a small one's", 0.85, at_least=True)
LAG = Goal("event loop of both agents during migrations, p99 of a 2 ms ticker", 20.0, "ms")

IDLE = Case("idle", 0, verify="full")
WRITING = Case("writing", 0, LIGHT, policy="downtime", options={"downtime": "5ms"}, verify="full")


@dataclass(slots=True)
class Series:
    """The migrations of one VM. `late_s` holds the tick lags per migration and agent."""

    memory_bytes: int
    runs: list[Measurement] = field(default_factory=list)
    late_s: list[list[list[float]]] = field(default_factory=list)

    def row(self, goal: Goal, figures: list[float], beside: str = "") -> GoalResult:
        named = replace(goal, name=f"{goal.name}, {exact_size(self.memory_bytes)}")
        return GoalResult(named, figures, beside=beside)


def large_bytes(small_bytes: int, free_bytes: int) -> int:
    """Return the large VM's size: eight times the small one's, or less if two copies do not fit.

    Raises LabError if even twice the size does not fit.
    """
    times = min(LARGE_TIMES, (free_bytes - KEEP_FREE_BYTES - small_bytes) // (2 * small_bytes))
    if times < 2:
        raise LabError(f"Not enough free memory for two VMs of {exact_size(2 * small_bytes)}.")
    return times * small_bytes


async def measure_interleaved(
    case: Case, small_bytes: int, rounds: int, folder: Path, note: Note
) -> tuple[Series, Series]:
    """Migrate a small and a large VM alternately, each in its own lab.

    Event loop lag is recorded if the guest writes. Raises LabError if a migration fails, which
    includes a verification mismatch.
    """
    small, large = Series(small_bytes), Series(large_bytes(small_bytes, available_bytes()))
    async with (
        _testbed(case, small, folder / "small") as small_testbed,
        _testbed(case, large, folder / "large") as large_testbed,
    ):
        for number, (series, testbed) in interleaved(
            [(small, small_testbed), (large, large_testbed)], rounds
        ):
            note(f"{exact_size(series.memory_bytes)}, round {number + 1} of {rounds}")
            await testbed.prepare(sized := resized(case, series.memory_bytes))
            began_s = boottime()
            series.runs.append(await testbed.measure(sized))
            rings = [Ring(path) for path in testbed.folder.glob("ticks/*")]
            series.late_s.append([ring.late_s(began_s, boottime()) for ring in rings])
    return small, large


def _testbed(case: Case, series: Series, folder: Path) -> Testbed:
    (folder / "ticks").mkdir(parents=True)
    agent = (
        sys.executable,
        "-m",
        "lab.bench.cluster.ticking_agent",
        str(folder / "ticks"),
    )
    programs = None if case.workload == "idle" else Programs(agent=agent)
    return Testbed(two_nodes(series.memory_bytes), folder, programs)


def goodput_rows(small: Series, large: Series) -> list[GoalResult]:
    """Compare the goodput of round 0, paired by benchmark round."""
    mine, theirs = ([run.goodput_bytes_per_s for run in series.runs] for series in (large, small))
    beside = f"{Spread.of(mine).scaled(1e-9)} GB/s vs. {Spread.of(theirs).scaled(1e-9)}"
    return [large.row(GOODPUT, ratios(mine, theirs), beside), _memory_row(large, "idle")]


def lag_rows(small: Series, large: Series) -> list[GoalResult]:
    """Return the event loop lag rows, using the worse agent of each migration."""
    return [_lag_row(small), _lag_row(large), _memory_row(large, "writing")]


def _lag_row(series: Series) -> GoalResult:
    figures = [max(percentile(late, 0.99) for late in agents) * 1e3 for agents in series.late_s]
    worst_s = max(max(late) for agents in series.late_s for late in agents)
    return series.row(LAG, figures, f"maximum lag: {worst_s * 1e3:.1f} ms")


def _memory_row(series: Series, guest: str) -> GoalResult:
    goal = replace(MEMORY_OVERHEAD, name=f"{MEMORY_OVERHEAD.name}, guest {guest}")
    return series.row(goal, [run.max_overhead_mib for run in series.runs])
