"""Pure post-copy over links of 1 Gbit/s with a delay, beside QEMU's, and under a rate limit."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from statistics import median

import uvloop

from lab.bench.benchmark import Options, PartResult, goal_evidence, not_measured
from lab.bench.experiment.case import Case
from lab.bench.experiment.stats import interleaved, spread_text
from lab.bench.experiment.testbed import Measurement, Testbed, two_nodes, with_link
from lab.bench.experiment.theory import PAYLOAD_SHARE
from lab.common.errors import LabError
from lab.net.fabric.layout import Fabric
from lab.report.page import Table
from lab.verify.checker.evidence import Evidence
from tests.rigs.bench.links.link_qemu import NETWORK, measure_qemu

POLICY = "post-copy:rounds=0"
LINK_BYTES_PER_S = 125_000_000
LIMIT_BYTES_PER_S = 8_000_000
LIMITED_MEMORY_BYTES = 24 << 20
QEMU_SET_BYTES_MAX = 256 << 20
"""QEMU's guest cannot write at random to more than this."""

LINK_SHARE = "share of the link"
MEDIAN_WAIT = "median wait for a page, ms"
LIMIT_SHARE = "rate vs. its limit"
QEMU_TIME = "time until all pages have arrived vs. QEMU"

WAIT_BEYOND_ROUND_TRIP_MS = 10


@dataclass(frozen=True, slots=True)
class Variant:
    """A link of 1 Gbit/s with a one-way delay, or with `is_limited` an unshaped one."""

    fabric: str
    delay_ms: int = 0
    is_limited: bool = False
    with_qemu: bool = False

    @property
    def targets(self) -> dict[str, tuple[float, float]]:
        """The least and the most that the median of each figure may be."""
        if self.is_limited:
            return {LIMIT_SHARE: (0.95, 1.05)}
        wait_max_ms = 2 * self.delay_ms + WAIT_BEYOND_ROUND_TRIP_MS
        targets = {LINK_SHARE: (0.9, 1.02), MEDIAN_WAIT: (0.0, wait_max_ms)}
        return targets | ({QEMU_TIME: (0.0, 1.1)} if self.with_qemu else {})

    def __str__(self) -> str:
        if self.is_limited:
            return f"{self.fabric}, --rate {LIMIT_BYTES_PER_S / 1e6:g}MB/s"
        return f"{self.fabric}, 1000 Mbit/s, {self.delay_ms} ms"


VARIANTS = (
    Variant("netns", 0),
    Variant("netns", 5),
    Variant("netns", 25, with_qemu=True),
    Variant("loopback", 25),
    Variant("loopback", is_limited=True),
)


@dataclass(slots=True)
class VariantResult:
    """The samples of each figure, the migrations behind them, and what failed."""

    variant: Variant
    figures: dict[str, list[float]] = field(default_factory=dict)
    runs: dict[str, list[Measurement]] = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)

    def add(self, run: Measurement) -> None:
        self.runs.setdefault("post-copy", []).append(run)
        fetch = run.rounds[-1]
        bytes_per_s = fetch["wire_bytes"] / (fetch["seconds"] + fetch["stalled_s"])
        if self.variant.is_limited:
            self._add(LIMIT_SHARE, bytes_per_s / LIMIT_BYTES_PER_S)
            return
        self._add(LINK_SHARE, bytes_per_s / (LINK_BYTES_PER_S * PAYLOAD_SHARE))
        if fetch["faulted_pages"]:
            self._add(MEDIAN_WAIT, fetch["median_wait_s"] * 1e3)

    def add_qemu(self, run: Measurement) -> None:
        """Compare QEMU's post-copy with the latest of hvlab."""
        self.runs.setdefault("qemu", []).append(run)
        self._add(QEMU_TIME, self.runs["post-copy"][-1].total_s / run.total_s)

    def _add(self, figure: str, value: float) -> None:
        self.figures.setdefault(figure, []).append(value)


def case_of(variant: Variant, memory_bytes: int) -> Case:
    """Return a guest that writes everywhere, and so waits for pages until the end."""
    if variant.is_limited:
        return Case(
            "post-copy",
            LIMITED_MEMORY_BYTES,
            workload="sweep:rate=100MB/s",
            policy=POLICY,
            options={"rate": f"{LIMIT_BYTES_PER_S}B/s"},
        )
    workload = f"uniform:rate={LINK_BYTES_PER_S // 2}B/s"
    return Case("post-copy", memory_bytes, workload=workload, policy=POLICY)


async def measure(result: VariantResult, fabric: Fabric, memory_bytes: int, folder: Path) -> None:
    """Add one round to `result`."""
    variant = result.variant
    case = case_of(variant, memory_bytes)
    topology = two_nodes(case.memory_bytes)
    if not variant.is_limited:
        topology = with_link(topology, NETWORK, LINK_BYTES_PER_S, delay_s=variant.delay_ms / 1e3)
    async with Testbed(topology, folder, fabric=fabric) as testbed:
        result.add(await testbed.measure(case))
        if variant.with_qemu:
            set_bytes = min(case.memory_bytes * 3 // 4, QEMU_SET_BYTES_MAX)
            smaller = replace(case, workload=f"{case.workload},set={set_bytes}")
            result.add_qemu(await measure_qemu(testbed, smaller, post_copy_after=0))


def _judge(result: VariantResult) -> Iterator[tuple[tuple[str, ...], Evidence]]:
    """Yield a row of the table and the evidence for each figure and each failure."""
    name = str(result.variant)
    for figure, (least, most) in result.variant.targets.items():
        goal = f"post-copy, {name}: {figure}"
        if not (samples := result.figures.get(figure)):
            yield (name, f"not measured: {figure}"), not_measured(goal)
            continue
        is_met = least <= median(samples) <= most
        target = f"{least:g} to {most:g}" if least else f"at most {most:g}"
        cells = (spread_text(samples), str(len(samples)), target, "held" if is_met else "missed")
        yield (name, figure, *cells), goal_evidence(goal, len(samples), "samples", is_met=is_met)
    for failure in dict.fromkeys(result.failures):
        yield (name, f"not measured: {failure}"), not_measured(f"post-copy, {name}: {failure}")


def summarize(results: Sequence[VariantResult]) -> PartResult:
    judged = [each for result in results for each in _judge(result)]
    headings = ("link", "what", "median (min to max)", "samples", "target", "verdict")
    table = Table("Pure post-copy", headings, [row for row, _ in judged])
    evidence = [goal for _, goal in judged]
    return PartResult([asdict(result) for result in results], [table], evidence=evidence)


def run_benchmark(options: Options, fabrics: Mapping[str, Fabric]) -> PartResult:
    results = [VariantResult(variant) for variant in VARIANTS]
    order = interleaved(results, options.rounds, options.note, "post-copy")
    for step, (_, result) in enumerate(order):
        fabric = fabrics[result.variant.fabric]
        folder = options.folder / f"post-copy-{step}"
        try:
            uvloop.run(measure(result, fabric, options.memory_bytes, folder))
        except LabError as error:
            result.failures.append(str(error))
    return summarize(results)
