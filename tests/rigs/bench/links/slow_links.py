"""Migrate over emulated links, and compare with the link's rate, the forecast and QEMU.

Each round starts a new lab for each link, so that its estimate has no earlier migration to go by.
"""

import itertools
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from statistics import median

import uvloop

from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
    not_measured,
)
from lab.bench.experiment.case import Case
from lab.bench.experiment.stats import interleaved, spread_text
from lab.bench.experiment.testbed import (
    Measurement,
    Testbed,
    two_nodes,
    with_link,
)
from lab.bench.experiment.theory import PAYLOAD_SHARE
from lab.common.errors import LabError
from lab.deploy.cluster import ANY_PORT
from lab.net.fabric.layout import Fabric
from lab.net.netns.fabric import NetnsFabric
from lab.report.page import Table
from lab.verify.checker.evidence import Evidence
from tests.rigs.bench.links.link_qemu import NETWORK, measure_qemu

DOWNTIME_MS = 50
FABRICS: dict[str, Fabric] = {"loopback": ANY_PORT, "netns": NetnsFabric()}
MEMORY_BYTES = {100: 16 << 20, 1000: 128 << 20}
"""The VM's size for each rate in Mbit/s, so that a migration takes about two seconds."""

ROUND_RATE = "fastest round vs. the link's rate"
COPY_TIME = "copy time less three round trips vs. its bytes"
BLACKOUT = "blackout, ms"
ESTIMATE = "error of the first estimate's copy time"
FAULT = "post-copy's median fault, ms"
POSTCOPY_RATE = "post-copy's round vs. the link's rate"
QEMU_BYTES = "bytes vs. QEMU"
QEMU_TIME = "copy time vs. QEMU"
QEMU_BLACKOUT = "blackout from outside vs. QEMU"

LIMITS = {
    ROUND_RATE: 1.1,
    COPY_TIME: 1.1,
    BLACKOUT: 1.5 * DOWNTIME_MS,
    ESTIMATE: 0.25,
    POSTCOPY_RATE: 1.1,
    QEMU_BYTES: 0.95,
    QEMU_TIME: 1.0,
    QEMU_BLACKOUT: 0.6,
}
FAULT_LIMITS_MS = {"loopback": 30.0, "netns": 10.0}


@dataclass(frozen=True, slots=True)
class Link:
    fabric: str
    mbit_per_s: int
    delay_ms: int

    @property
    def bytes_per_s(self) -> int:
        return self.mbit_per_s * 1_000_000 // 8

    @property
    def round_trip_s(self) -> float:
        return 2 * self.delay_ms / 1e3

    def limit(self, figure: str) -> float:
        if figure == FAULT:
            return FAULT_LIMITS_MS[self.fabric]
        if figure == BLACKOUT:  # no blackout can be shorter than the round trip of its last pages
            return LIMITS[figure] + 1e3 * self.round_trip_s
        return LIMITS[figure]

    def __str__(self) -> str:
        return f"{self.fabric}, {self.mbit_per_s} Mbit/s, {self.delay_ms} ms"


LINKS = [Link(*values) for values in itertools.product(FABRICS, MEMORY_BYTES, (0, 5, 25))]


@dataclass(slots=True)
class LinkResult:
    """The samples of each figure on one link, the migrations behind them, and what failed."""

    link: Link
    figures: dict[str, list[float]] = field(default_factory=dict)
    runs: dict[str, list[Measurement]] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)

    def add_precopy(self, run: Measurement) -> None:
        self.runs.setdefault("pre-copy", []).append(run)
        fastest = max(row["wire_bytes"] / row["seconds"] for row in run.rounds if row["seconds"])
        self._add(ROUND_RATE, fastest / self.link.bytes_per_s)
        bytes_s = run.wire_bytes / (self.link.bytes_per_s * PAYLOAD_SHARE)
        self._add(COPY_TIME, (run.copy_s - 3 * self.link.round_trip_s) / bytes_s)
        self._add(BLACKOUT, run.blackout_s * 1e3)
        if run.predicted is not None and not self.link.delay_ms:
            predicted_s = run.predicted["copy_s"]
            self._add(ESTIMATE, abs(predicted_s - run.total_s) / predicted_s)

    def add_postcopy(self, run: Measurement) -> None:
        self.runs.setdefault("post-copy", []).append(run)
        last = run.rounds[-1]
        if last["faulted_pages"]:
            self._add(FAULT, last["median_wait_s"] * 1e3)
        self._add(POSTCOPY_RATE, last["wire_bytes"] / last["seconds"] / self.link.bytes_per_s)

    def add_qemu(self, run: Measurement) -> None:
        """Compare QEMU's migration with the latest pre-copy."""
        self.runs.setdefault("qemu", []).append(run)
        ours = self.runs["pre-copy"][-1]
        self._add(QEMU_BYTES, ours.wire_bytes / run.wire_bytes)
        self._add(QEMU_TIME, ours.total_s / run.total_s)
        if ours.observed_gap_s and run.observed_gap_s:
            self._add(QEMU_BLACKOUT, ours.observed_gap_s / run.observed_gap_s)

    def _add(self, figure: str, value: float) -> None:
        self.figures.setdefault(figure, []).append(value)


def precopy_case(link: Link) -> Case:
    """Return a guest that writes at half the link's rate, over what QEMU's guest can use too."""
    memory_bytes = MEMORY_BYTES[link.mbit_per_s]
    return Case(
        "pre-copy",
        memory_bytes,
        workload=f"uniform:rate={link.bytes_per_s // 2}B/s,set={memory_bytes * 3 // 4}",
        policy="downtime",
        options={"downtime": f"{DOWNTIME_MS}ms"},
        estimate_first=not link.delay_ms,
    )


async def measure_link(result: LinkResult, folder: Path) -> None:
    """Add one round to `result`. `postcopy_links` measures post-copy with a delay."""
    link = result.link
    case = precopy_case(link)
    nodes = two_nodes(case.memory_bytes)
    topology = with_link(nodes, NETWORK, link.bytes_per_s, delay_s=link.delay_ms / 1e3)
    async with Testbed(topology, folder, fabric=FABRICS[link.fabric]) as testbed:
        result.add_precopy(await testbed.measure(case))
        if not link.delay_ms:
            postcopy = replace(case, policy="post-copy:rounds=0", estimate_first=False)
            result.add_postcopy(await testbed.measure(postcopy))
        if link.fabric == "netns":
            result.add_qemu(await measure_qemu(testbed, case))


def summarize(results: Sequence[LinkResult]) -> PartResult:
    rows: list[tuple[str, ...]] = []
    goals: list[Evidence] = []
    for result in results:
        for figure, samples in result.figures.items():
            limit = result.link.limit(figure)
            is_met = median(samples) <= limit
            goal = f"{result.link}: {figure}"
            goals.append(goal_evidence(goal, len(samples), "samples", is_met=is_met))
            cells = (spread_text(samples), str(len(samples)), f"{limit:g}")
            rows.append((str(result.link), figure, *cells, "held" if is_met else "missed"))
        expected = {"post-copy": FAULT, "qemu": QEMU_BLACKOUT}
        for kind, figure in expected.items():
            if kind in result.runs and figure not in result.figures:
                goals.append(not_measured(f"{result.link}: {figure}"))
        for failure in dict.fromkeys(result.failures):
            goals.append(not_measured(f"{result.link}: {failure}"))
            rows.append((str(result.link), f"not measured: {failure}"))
    headings = ("link", "what", "median (min to max)", "samples", "at most", "verdict")
    table = Table("Migrations over links, written at half the link's rate", headings, rows)
    return PartResult([asdict(result) for result in results], [table], evidence=goals)


def run_benchmark(options: Options) -> PartResult:
    results = [LinkResult(link) for link in LINKS]
    order = interleaved(results, options.rounds, options.note, "links")
    for step, (_, result) in enumerate(order):
        try:
            uvloop.run(measure_link(result, options.folder / str(step)))
        except LabError as error:
            result.failures.append(str(error))
    return summarize(results)
