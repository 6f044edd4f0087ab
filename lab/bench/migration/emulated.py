"""Compare migrations over an emulated 1 Gbit/s link with theory, on every available fabric.

The guest writes at random to a working set of W bytes at D bytes per second, so a round of T
seconds leaves W(1 - exp(-DT/W)) bytes dirty (the writable working set of Clark et al., Live
Migration of Virtual Machines, NSDI 2005).
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import uvloop

from cli.errors import CliError
from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
    not_measured,
)
from lab.bench.experiment.case import Case
from lab.bench.experiment.stats import Spread, format_number
from lab.bench.experiment.testbed import Testbed, two_nodes, with_link
from lab.bench.experiment.theory import PAYLOAD_SHARE, TOLERANCE, rounds_s
from lab.bench.migration.comparisons import LIGHT, fitted
from lab.common.errors import LabError
from lab.deploy.cluster import ANY_PORT
from lab.net.fabric.layout import Fabric
from lab.net.netns.fabric import NetnsFabric
from lab.report.page import Table
from lab.topology.topology import Topology
from protocol.units import exact_size
from protocol.workload import parse_workload

NETWORK = "migration"
BYTES_PER_S = 125_000_000
PAGE_BYTES_PER_S = BYTES_PER_S * PAYLOAD_SHARE
"""The payload rate of a 1 Gbit/s link, without headers."""

ROUNDS_MAX = 5
"""Each migration takes ten seconds, and they vary little."""


def theoretical_s(memory_bytes: int, workload: str) -> float:
    """Return the theoretical duration of all rounds, until less than a page is dirty."""
    load = parse_workload(fitted(workload, memory_bytes))
    return rounds_s(memory_bytes, load, PAGE_BYTES_PER_S)


@dataclass(slots=True)
class EmulatedResult:
    """Migration times by fabric, and the reason for each unavailable fabric."""

    expected_s: float
    totals_s: dict[str, list[float]] = field(default_factory=dict)
    missing: dict[str, str] = field(default_factory=dict)

    def deviation(self, fabric: str) -> float:
        return Spread.of(self.totals_s[fabric]).median / self.expected_s - 1

    def is_met(self, fabric: str) -> bool:
        return abs(self.deviation(fabric)) <= TOLERANCE

    def verdict(self, fabric: str) -> str:
        word = "held" if self.is_met(fabric) else "missed"
        return f"{word}: {self.deviation(fabric) * 100:+.1f} %"

    def as_data(self) -> dict[str, Any]:
        return {
            "reckoned_s": self.expected_s,
            "totals_s": self.totals_s,
            "missing": self.missing,
        }


async def measure_emulated(
    memory_bytes: int, rounds: int, folder: Path, note: Callable[[str], None]
) -> EmulatedResult:
    """Run the migrations on one fabric after another."""
    emulated = EmulatedResult(theoretical_s(memory_bytes, LIGHT))
    case = Case("emulated", memory_bytes, fitted(LIGHT, memory_bytes))
    fabrics: tuple[Fabric, ...] = (ANY_PORT, NetnsFabric())
    for fabric in fabrics:
        try:
            async with Testbed(topology(memory_bytes), folder / fabric.name, None, fabric) as lab:
                for number in range(min(rounds, ROUNDS_MAX)):
                    note(f"{fabric.name}, migration {number + 1}")
                    moved = await lab.measure(case)
                    emulated.totals_s.setdefault(fabric.name, []).append(moved.total_s)
        except CliError:  # a failure of the API is no limit of this lab
            raise
        except LabError as error:
            emulated.missing[fabric.name] = str(error)
    return emulated


def topology(memory_bytes: int) -> Topology:
    return with_link(two_nodes(memory_bytes), NETWORK, BYTES_PER_S)


def as_table(memory_bytes: int, emulated: EmulatedResult) -> Table:
    rows = [
        (
            fabric,
            str(Spread.of(totals_s)),
            format_number(emulated.expected_s),
            emulated.verdict(fabric),
        )
        for fabric, totals_s in emulated.totals_s.items()
    ]
    title = f"{exact_size(memory_bytes)} over an emulated 1 Gbit/s link, {LIGHT}"
    headings = ("fabric", "transfer, s", "expected, s", f"within {TOLERANCE * 100:.0f} %")
    return Table(title, headings, [*rows, *emulated.missing.items()])


def run_benchmark(options: Options) -> PartResult:
    result = uvloop.run(
        measure_emulated(options.memory_bytes, options.rounds, options.folder, options.note)
    )
    goals = [
        goal_evidence(fabric, len(totals_s), "migrations", is_met=result.is_met(fabric))
        for fabric, totals_s in result.totals_s.items()
    ]
    goals += [not_measured(fabric, reason) for fabric, reason in result.missing.items()]
    return PartResult(result.as_data(), [as_table(options.memory_bytes, result)], evidence=goals)
