"""Measure migration time against link rate, memory size, source load and target load, one at a
time.

Each node is pinned to a dedicated CPU, which is loaded with busy-loop processes.
"""

import os
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import uvloop

from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment.case import Case
from lab.bench.experiment.host_load import busy_loops, pin
from lab.bench.experiment.stats import Spread, format_number, interleaved, ratios
from lab.bench.experiment.testbed import NODES, Testbed, two_nodes
from lab.bench.migration.comparisons import RATE_LIMIT
from lab.process.home import LabRecord
from lab.process.procfs import descendants
from lab.report import plots
from lab.report.page import Section, Table

MB = 1e6
VM_SHARE = 4
"""The requested memory is divided by this, except where memory is the varied factor."""

RATES = (59.0, 118.0, 236.0, 472.0)
MEMORY_SHARES = (0.25, 0.5, 1.0, 2.0)
PROGRAMS = (0.0, 1.0, 2.0, 4.0)
ABOUT = (
    "Points are the median migration time of an idle guest, from when the target's memory was "
    "populated, with minimum and maximum; lines are bytes divided by rate."
)
HEADINGS = ("factor", "at", "transfer, s", "bytes / rate, s", "vs. first")


@dataclass(frozen=True, slots=True)
class Factor:
    """A varied factor with its unit and values."""

    name: str
    unit: str
    values: Sequence[float]


@dataclass(slots=True)
class Curves:
    """Migration times by factor and value. `vm_bytes` is the VM size when the rate is varied."""

    vm_bytes: int
    causes: tuple[Factor, ...]
    totals_s: dict[str, dict[float, list[float]]] = field(default_factory=dict)

    def as_data(self) -> dict[str, Any]:
        return asdict(self)

    def case(self, factor: Factor, value: float) -> Case:
        """Return a data point's case. CPU contention needs a long migration to show."""
        match factor.name:
            case "rate":
                return Case("", self.vm_bytes, options={"rate": f"{value:g}MB/s"})
            case "memory":
                return Case("", round(value * MB), options={"rate": RATE_LIMIT})
        return Case("", round(self.vm_bytes * max(MEMORY_SHARES)))

    def expected_s(self, factor: Factor, value: float) -> float | None:
        """Return bytes divided by rate, or None where the link is not the bottleneck."""
        case = self.case(factor, value)
        return case.memory_bytes / case.rate_bytes_per_s if case.rate_bytes_per_s else None


def factors(vm_bytes: int) -> tuple[Factor, ...]:
    return (
        Factor("rate", "MB/s", RATES),
        Factor("memory", "MB", tuple(share * vm_bytes / MB for share in MEMORY_SHARES)),
        Factor("busy source", "programs", PROGRAMS),
        Factor("busy target", "programs", PROGRAMS),
    )


async def measure_curves(
    memory_bytes: int, rounds: int, folder: Path, note: Callable[[str], None]
) -> Curves:
    """Measure every value of every factor, interleaved. It needs two processors."""
    processors = sorted(os.sched_getaffinity(0))[: len(NODES)]
    vm_bytes = memory_bytes // VM_SHARE
    curves = Curves(vm_bytes, factors(vm_bytes))
    points = [(factor, value) for factor in curves.causes for value in factor.values]
    async with Testbed(two_nodes(int(vm_bytes * max(MEMORY_SHARES))), folder) as testbed:
        pin_nodes((await testbed.start()).lab, dict(zip(NODES, processors, strict=True)))
        for _, (factor, value) in interleaved(points, rounds, note, "curves"):
            programs = int(value) if factor.unit == "programs" else 0
            with busy_loops(processors[factor.name == "busy target"], programs):
                run = await testbed.measure(curves.case(factor, value))
            await testbed.clear()  # so that each migration starts on the first node
            curves.totals_s.setdefault(factor.name, {}).setdefault(value, []).append(run.total_s)
    return curves


def pin_nodes(lab: LabRecord, processor_of: dict[str, int]) -> None:
    """Pin each node's processes, and thus their future children, to its processor."""
    for node, processor in processor_of.items():
        leader = lab.node(node).process
        for process in (leader, *descendants(leader)):
            pin(process.pid, {processor})


def section(curves: Curves) -> Section:
    rows, images = [], []
    for factor in curves.causes:
        totals = curves.totals_s[factor.name]
        first = totals[factor.values[0]]
        expected = {value: curves.expected_s(factor, value) for value in factor.values}
        rows += [
            (
                factor.name,
                f"{value:.3g} {factor.unit}",
                str(Spread.of(totals[value])),
                "" if (expected_s := expected[value]) is None else format_number(expected_s),
                str(Spread.of(ratios(totals[value], first))),
            )
            for value in factor.values
        ]
        spreads = {value: Spread.of(totals[value]) for value in factor.values}
        points = [
            (value, spread.least, spread.median, spread.most) for value, spread in spreads.items()
        ]
        theory = [
            (value, expected_s) for value, expected_s in expected.items() if expected_s is not None
        ]
        line = plots.Curve(factor.name, theory, points)
        images.append((plots.curves([line], f"{factor.name}, {factor.unit}", "transfer, s"), ABOUT))
    title = "Factors in migration time"
    return Section("curves", title, [Table(title, HEADINGS, rows, ABOUT)], images)


def run_benchmark(options: Options) -> PartResult:
    result = uvloop.run(
        measure_curves(options.memory_bytes, options.rounds, options.folder, options.note)
    )
    plotted = section(result)
    return PartResult(result.as_data(), plotted.tables, [plotted])
