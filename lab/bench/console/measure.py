"""Measure how the console scales, how soon it shows a change, and what it costs a migration.

Each sample uses a new console process and an empty browser cache. The two cases of a ratio
alternate, and so does the one that goes first.
"""

import asyncio
import contextlib
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, Any

import uvloop

from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
)
from lab.bench.console.browser import Tab, chromium, console_tab
from lab.bench.experiment.stats import Note, Spread, format_number, interleaved
from lab.bench.experiment.testbed import (
    CREATE_TIMEOUT_S,
    NODES,
    VM,
    migrate,
    total_s,
    two_nodes,
)
from lab.deploy.cluster import Cluster, running_cluster
from lab.process.home import Home
from lab.report.page import Table
from lab.verify.checker.evidence import Evidence
from protocol.units import exact_size, plural
from tests.rigs.bench.cluster import scale

if TYPE_CHECKING:
    from playwright.async_api import Browser

FIRST_VIEW_RATIO_MAX = 2.0
CHANGE_MAX_S = 1.0
MIGRATION_RATIO_BELOW = 1.1
WORKLOAD = "hotspot:rate=20MB/s"

SMALL, LARGE, WATCHED, ALONE = "small", "large", "watched", "alone"
FIRST_VM, FIRST_NODE = "vm0000", "node1"


@dataclass(frozen=True, slots=True)
class Plan:
    """The sizes of the two clusters, and the migrations in each case of a round."""

    small: scale.Size = scale.Size(real=4, synthetic=0, vms=10, networks=3)  # noqa: RUF009
    large: scale.Size = scale.Size(real=16, synthetic=0, vms=2000, networks=3)  # noqa: RUF009
    migrations: int = 3
    settle_s: float = 0.5
    """The pause before each measurement, in which the previous work ends."""


FULL = Plan()
Samples = defaultdict[str, list[float]]


def _samples() -> Samples:
    return defaultdict(list)


@dataclass(frozen=True, slots=True)
class ConsoleResult:
    """Seconds, by case."""

    plan: Plan
    memory_bytes: int
    first_view_s: Samples = field(default_factory=_samples)
    vm_list_s: Samples = field(default_factory=_samples)
    live_view_s: Samples = field(default_factory=_samples)
    change_s: Samples = field(default_factory=_samples)
    migration_s: Samples = field(default_factory=_samples)

    @property
    def first_view_ratio(self) -> float:
        return _ratio(self.first_view_s, LARGE, SMALL)

    @property
    def slowest_change_s(self) -> float:
        return max(max(samples) for samples in self.change_s.values())

    @property
    def migration_ratio(self) -> float:
        return _ratio(self.migration_s, WATCHED, ALONE)

    def verdicts(self) -> dict[str, bool]:
        return {
            "first_view": self.first_view_ratio <= FIRST_VIEW_RATIO_MAX,
            "change": self.slowest_change_s <= CHANGE_MAX_S,
            "migration": self.migration_ratio < MIGRATION_RATIO_BELOW,
        }

    def evidence(self) -> list[Evidence]:
        samples = {
            "first_view": self.first_view_s[LARGE],
            "change": self.change_s.get(LARGE, []),
            "migration": self.migration_s[WATCHED],
        }
        return [
            goal_evidence(name, len(samples[name]), "samples", is_met=is_met)
            for name, is_met in self.verdicts().items()
        ]

    def as_data(self) -> dict[str, Any]:
        names = ("first_view_s", "vm_list_s", "live_view_s", "change_s", "migration_s")
        return {
            "plan": asdict(self.plan),
            "memory_bytes": self.memory_bytes,
            **{name: dict(getattr(self, name)) for name in names},
            "first_view_ratio": self.first_view_ratio,
            "slowest_change_s": self.slowest_change_s,
            "migration_ratio": self.migration_ratio,
            "held": self.verdicts(),
        }


def _ratio(samples: Samples, case: str, baseline: str) -> float:
    return median(samples[case]) / median(samples[baseline])


@contextlib.contextmanager
def _timed(samples: list[float]) -> Iterator[None]:
    began_s = time.perf_counter()
    yield
    samples.append(time.perf_counter() - began_s)


async def measure_console(
    memory_bytes: int, rounds: int, folder: Path, note: Note, plan: Plan = FULL
) -> ConsoleResult:
    result = ConsoleResult(plan, memory_bytes)
    async with chromium() as browser:
        await _measure_views(browser, result, rounds, folder, note)
        await _measure_migrations(browser, result, rounds, folder, note)
    return result


@contextlib.asynccontextmanager
async def _populated(size: scale.Size, folder: Path, note: Note) -> AsyncIterator[Cluster]:
    async with scale.large_cluster(size, folder, note) as cluster:
        await scale.create_idle_vms(cluster, size.vms, note, on_any_node=True)
        yield cluster


async def _measure_views(
    browser: "Browser", result: ConsoleResult, rounds: int, folder: Path, note: Note
) -> None:
    plan = result.plan
    async with (
        _populated(plan.large, folder / LARGE, note) as large,
        _populated(plan.small, folder / SMALL, note) as small,
    ):
        cases = [(SMALL, small, plan.small.vms), (LARGE, large, plan.large.vms)]
        for _, (case, cluster, vms) in interleaved(cases, rounds, note, "console views"):
            async with console_tab(browser, cluster.lab) as tab:
                await _visit(tab, cluster, vms, case, result)


async def _visit(tab: Tab, cluster: Cluster, vms: int, case: str, result: ConsoleResult) -> None:
    """Open the console and two of its views, and make a change while each of the two is shown."""
    settle_s, api = result.plan.settle_s, cluster.api
    await asyncio.sleep(settle_s)
    with _timed(result.first_view_s[case]):
        await tab.open()
        await tab.shows(".hv-tile", f"{vms:,}")
        await tab.wait_connected()
    with _timed(result.vm_list_s[case]):
        await tab.select("Services and applications")
        await tab.shows("main tbody tr", FIRST_VM, "Online")
    await asyncio.sleep(settle_s)
    with _timed(result.change_s[case]):
        await api.post(f"/vms/{FIRST_VM}/stop")
        await tab.shows("main tbody tr", FIRST_VM, "Offline")
    await api.post(f"/vms/{FIRST_VM}/start")
    await tab.shows("main tbody tr", FIRST_VM, "Online")
    with _timed(result.live_view_s[case]):
        await tab.select("Live View")
        await tab.shows(".lv-node-head", FIRST_NODE, "Up")
    await asyncio.sleep(settle_s)
    with _timed(result.change_s[case]):
        await api.post(f"/nodes/{FIRST_NODE}/pause")
        await tab.shows(".lv-node-head", FIRST_NODE, "Paused")
    await api.post(f"/nodes/{FIRST_NODE}/resume")


async def _measure_migrations(
    browser: "Browser", result: ConsoleResult, rounds: int, folder: Path, note: Note
) -> None:
    topology = two_nodes(result.memory_bytes)
    async with running_cluster(topology, Home.temporary(folder / "migration")) as cluster:
        size = str(result.memory_bytes)
        await cluster.create(VM, size, NODES[0], WORKLOAD, within_s=CREATE_TIMEOUT_S)
        await migrate(cluster, VM)  # the first is slower, and belongs to neither case
        for _, case in interleaved((ALONE, WATCHED), rounds, note, "watched migrations"):
            if case == ALONE:
                await _migrate_several(cluster, None, result)
                continue
            async with console_tab(browser, cluster.lab) as tab:
                await tab.open()
                await tab.wait_connected()
                await tab.select("Live Migrations")
                await tab.shows(".lv-answer")
                await _migrate_several(cluster, tab, result)


async def _migrate_several(cluster: Cluster, tab: Tab | None, result: ConsoleResult) -> None:
    for _ in range(result.plan.migrations):
        await asyncio.sleep(result.plan.settle_s)
        record = await migrate(cluster, VM)
        result.migration_s[ALONE if tab is None else WATCHED].append(total_s(record))
        if tab is not None:  # proves that the page followed this migration
            await tab.shows(".lv-section", f"hvlab why {record['attempt']}")


def as_table(result: ConsoleResult) -> Table:
    held = {name: "held" if good else "missed" for name, good in result.verdicts().items()}

    def row(
        title: str, samples: Samples, figure: str = "", target: str = "", verdict: str = ""
    ) -> list[str]:
        baseline, case = (ALONE, WATCHED) if ALONE in samples else (SMALL, LARGE)
        figure = figure or f"ratio {format_number(_ratio(samples, case, baseline))}"
        spreads = (str(Spread.of(samples[name])) for name in (baseline, case))
        return [title, *spreads, figure, target, verdict]

    slowest = f"slowest {format_number(result.slowest_change_s)} s"
    rows = [
        row(
            "first view",
            result.first_view_s,
            target=f"at most {FIRST_VIEW_RATIO_MAX:g}",
            verdict=held["first_view"],
        ),
        row("then the list of VMs", result.vm_list_s),
        row("then the Live View", result.live_view_s),
        row("a change shows", result.change_s, slowest, f"{CHANGE_MAX_S:g} s", held["change"]),
        row(
            f"migration of {exact_size(result.memory_bytes)}",
            result.migration_s,
            target=f"below {MIGRATION_RATIO_BELOW:g}",
            verdict=held["migration"],
        ),
    ]
    small, large = (
        f"{plural(size.real, 'node')} with {plural(size.vms, 'VM')}"
        for size in (result.plan.small, result.plan.large)
    )
    caption = (
        f"Median (min to max). Views and changes: {large} against {small}; a change is timed from "
        "its request. Migration: watched in the view Live Migrations, against no console. The "
        "browser runs on this machine."
    )
    headings = ("what", "baseline, s", "measured, s", "result", "target", "verdict")
    return Table("The console", headings, rows, caption)


def run_benchmark(options: Options) -> PartResult:
    result = uvloop.run(
        measure_console(options.memory_bytes, options.rounds, options.folder, options.note)
    )
    return PartResult(result.as_data(), [as_table(result)], evidence=result.evidence())
