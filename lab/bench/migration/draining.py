"""Drain a node with several VMs and compare the result with its prediction.

Two nodes receive the third node's VMs at 1 Gbit/s: one at a time, as in 2008 R2, and two at once.
"""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import uvloop

from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment.stats import Spread, format_number, interleaved, ratios
from lab.bench.experiment.testbed import migrate, total_s, with_link
from lab.bench.migration.comparisons import GBIT_BYTES_PER_S, LIGHT, fitted
from lab.common.errors import LabError
from lab.common.polling import INTERVAL_S, until
from lab.deploy.cluster import Cluster, make_topology, running_cluster
from lab.process.home import Home
from lab.report.page import Table
from protocol.api.attempts import Attempt
from protocol.io import timeouts
from protocol.io.clock import boottime
from protocol.units import exact_size

DRAINED = "node1"
NODES = 3
VM_SHARE = 8
"""The requested memory is divided by this, so the four VMs use half of it."""

VM_BYTES_MIN = 16 << 20
LOADS = {
    "idle": "idle",
    "uniform": LIGHT,
    "zipf": "zipf:rate=30MB/s,set=128MiB",
    "records": "records:rate=10MB/s,set=32MiB",
}
"""Each VM's workload."""

AT_ONCE = (1, 2)
DRAIN_TIMEOUT_S, ESTIMATE_TIMEOUT_S = 120.0, 30.0


@dataclass(frozen=True, slots=True)
class DrainResult:
    """One drain: its predicted (`told`) and measured duration and order."""

    at_once: int
    told: dict[str, float]
    told_order: tuple[str, ...]
    took_s: float
    order: tuple[str, ...]
    errors: dict[str, float]
    """The relative error of each VM's predicted migration time."""

    @property
    def error(self) -> float:
        return abs(self.told["likely"] - self.took_s) / self.told["likely"]

    @property
    def is_within(self) -> bool:
        return self.told["least"] <= self.took_s <= self.told["most"]


@dataclass(slots=True)
class Drains:
    """All drains, by the number of concurrent migrations."""

    vm_bytes: int
    found: dict[int, list[DrainResult]] = field(default_factory=lambda: {n: [] for n in AT_ONCE})

    def as_data(self) -> dict[str, Any]:
        return {
            "vm_bytes": self.vm_bytes,
            "drains": [asdict(drain) for some in self.found.values() for drain in some],
        }


async def measure_drains(
    memory_bytes: int, rounds: int, folder: Path, note: Callable[[str], None]
) -> Drains:
    """Run `rounds` drains per concurrency, interleaved."""
    result = Drains(max(VM_BYTES_MIN, memory_bytes // VM_SHARE))
    room = exact_size(result.vm_bytes * (len(LOADS) + 1))
    topology = make_topology(NODES, memory=room, delay="1s", more="personality: 2012r2\n")
    topology = with_link(topology, "migration", GBIT_BYTES_PER_S)
    async with running_cluster(topology, Home.temporary(folder / "home")) as cluster:
        for name, load in LOADS.items():
            workload = fitted(load, result.vm_bytes)
            await cluster.create(name, str(result.vm_bytes), DRAINED, workload)
        for _, at_once in interleaved(AT_ONCE, rounds, note, "drain"):
            result.found[at_once].append(await _drain(cluster, at_once))
            await _migrate_back(cluster)
    return result


async def _drain(cluster: Cluster, at_once: int) -> DrainResult:
    await cluster.api.patch(
        "/cluster/properties", {"MigrationsPerNode": at_once, "MigrationCompression": "off"}
    )
    predicted = await _estimate(cluster)
    known = {row["attempt"] for row in await cluster.api.attempts()}
    began = boottime()
    await cluster.api.post(f"/nodes/{DRAINED}/pause", {"drain": True})
    await until("the drain did not finish", lambda: _is_empty(cluster), DRAIN_TIMEOUT_S, INTERVAL_S)
    took_s = boottime() - began
    rows = [row for row in await cluster.api.attempts() if row["attempt"] not in known]
    done = sorted(row["attempt"] for row in rows if row["outcome"] == "completed")
    if len(done) < len(LOADS):
        raise LabError(f"only {len(done)} of {len(LOADS)} VMs were live-migrated")
    records = [await cluster.wait_ended(attempt) for attempt in done]
    return DrainResult(
        at_once,
        {name: float(figure) for name, figure in predicted["total_s"].items()},
        tuple(predicted["order"]),
        took_s,
        tuple(str(record["vm"]) for record in records),
        {str(record["vm"]): _error(record) for record in records if record["predicted"]},
    )


async def _estimate(cluster: Cluster) -> dict[str, Any]:
    try:
        async with timeouts.timeout(ESTIMATE_TIMEOUT_S):
            predicted: dict[str, Any] = await cluster.api.post(f"/nodes/{DRAINED}/estimate", {})
            return predicted
    except TimeoutError:
        raise LabError(f"no drain estimate arrived within {ESTIMATE_TIMEOUT_S:g} s") from None


def _error(record: Attempt) -> float:
    assert record["predicted"] is not None
    predicted = record["predicted"]["total_s"]
    return abs(predicted - total_s(record)) / predicted


async def _is_empty(cluster: Cluster) -> bool | None:
    rows = await cluster.api.vms()
    gone = all(row["node"] != DRAINED and row["state"] == "Online" for row in rows)
    return True if gone else None


async def _migrate_back(cluster: Cluster) -> None:
    """Migrate the VMs back one by one and let their guests settle."""
    await cluster.api.post(f"/nodes/{DRAINED}/resume", {})
    await cluster.wait_for_node(DRAINED, "Up")
    for name in LOADS:
        await migrate(cluster, name, DRAINED)
        await cluster.wait_online(name)
    await asyncio.sleep(1.0)


def as_table(drains: Drains) -> Table:
    title = f"Drain of {len(LOADS)} VMs of {exact_size(drains.vm_bytes)} at 1 Gbit/s"
    caption = "median (min to max); errors are relative to the predicted time"
    headings = (
        *("concurrent", "drains", "measured, s", "predicted, s", "error", "within bounds"),
        *("in predicted order", "error per VM", "vs. first"),
    )
    first = [drain.took_s for drain in drains.found[AT_ONCE[0]]]
    rows = [(str(at_once), *_cells(some, first)) for at_once, some in drains.found.items() if some]
    return Table(title, headings, rows, caption)


def _cells(some: Sequence[DrainResult], first: Sequence[float]) -> list[str]:
    took = [drain.took_s for drain in some]
    each = [error for drain in some for error in drain.errors.values()]
    return [
        str(len(some)),
        str(Spread.of(took)),
        str(Spread.of(drain.told["likely"] for drain in some)),
        str(Spread.of(drain.error for drain in some)),
        f"{sum(drain.is_within for drain in some)} of {len(some)}",
        f"{sum(drain.order == drain.told_order for drain in some)} of {len(some)}",
        format_number(Spread.of(each).median) if each else "",
        str(Spread.of(ratios(took, first))),
    ]


def run_benchmark(options: Options) -> PartResult:
    result = uvloop.run(
        measure_drains(options.memory_bytes, options.rounds, options.folder, options.note)
    )
    return PartResult(result.as_data(), [as_table(result)])
