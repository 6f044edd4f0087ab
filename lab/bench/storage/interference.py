"""Measure how a migration and redirected volume I/O interfere on a shared network.

One guest writes at full speed through the volume's owner over the CSV network. Another VM migrates
over the same network, which is either unlimited or a link of 1 Gbit/s.
"""

import asyncio
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import uvloop

from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment.stats import interleaved, ratios, spread_text
from lab.bench.experiment.testbed import blackout_s, migrate, total_s, with_link
from lab.bench.storage.guest_io import (
    ENTRY_BYTES,
    FAST,
    NODES,
    create_guest,
    probe_guest,
    redirect,
    topology,
    volume_owner,
)
from lab.common.errors import LabError
from lab.deploy.cluster import POLL_INTERVAL_S, Cluster, running_cluster
from lab.process.home import Home
from lab.report.page import Table
from protocol.api.attempts import Attempt
from protocol.io.clock import boottime
from protocol.units import exact_size

MOVED = "moved"
VM_SHARE = 4
VM_BYTES_MIN = 16 << 20
ALONE_S = 2.0
RATES = {"no limit": 0, "1 Gbit/s": 125_000_000}
WORKING_SET_BYTES_MAX = 64 << 20


@dataclass(slots=True)
class InterferenceSamples:
    """Disk throughput in bytes per second and migration times, alone and concurrent, for one
    link.
    """

    disk_alone: list[float] = field(default_factory=list)
    disk_beside: list[float] = field(default_factory=list)
    total_alone_s: list[float] = field(default_factory=list)
    total_beside_s: list[float] = field(default_factory=list)
    blackout_alone_s: list[float] = field(default_factory=list)
    blackout_beside_s: list[float] = field(default_factory=list)


@dataclass(slots=True)
class Interference:
    """The results by the link's rate."""

    vm_bytes: int
    found: dict[str, InterferenceSamples] = field(
        default_factory=lambda: {name: InterferenceSamples() for name in RATES}
    )

    def as_data(self) -> dict[str, Any]:
        return asdict(self)


async def measure_interference(
    memory_bytes: int, rounds: int, folder: Path, note: Callable[[str], None]
) -> Interference:
    """In each round, measure the migrations alone, the disk alone, and both together."""
    result = Interference(max(VM_BYTES_MIN, memory_bytes // VM_SHARE))
    for number, name in interleaved(list(RATES), rounds, note, "interference"):
        wanted = topology(result.vm_bytes + (64 << 20))
        if rate := RATES[name]:
            wanted = with_link(wanted, "csv", rate)
        async with running_cluster(wanted, Home.temporary(folder / f"{number}-{rate}")) as cluster:
            await _round(cluster, result.vm_bytes, result.found[name])
    return result


async def _round(cluster: Cluster, vm_bytes: int, samples: InterferenceSamples) -> None:
    await cluster.api.put("/migration-networks", {"order": ["csv"], "exclude": []})
    owner = await volume_owner(cluster)
    writer = next(node for node in NODES if node != owner)
    set_bytes = min(WORKING_SET_BYTES_MAX, vm_bytes // 2)
    await cluster.create(MOVED, str(vm_bytes), owner, f"uniform:rate=20MB/s,set={set_bytes}")
    record = await _migrate(cluster, writer)
    samples.total_alone_s.append(total_s(record))
    samples.blackout_alone_s.append(blackout_s(record))
    await create_guest(cluster, FAST, writer)
    await redirect(cluster, on=True)
    with probe_guest(cluster, FAST) as guest:
        began, before = boottime(), guest.steps
        await asyncio.sleep(ALONE_S)
        now, after = boottime(), guest.steps
        samples.disk_alone.append((after - before) * ENTRY_BYTES / (now - began))
        record = await _migrate(cluster, writer)  # to the owner, whose NIC the writes also enter
        wrote = (guest.steps - after) * ENTRY_BYTES
        samples.disk_beside.append(wrote / (boottime() - now))
        samples.total_beside_s.append(total_s(record))
        samples.blackout_beside_s.append(blackout_s(record))


async def _migrate(cluster: Cluster, writer: str) -> Attempt:
    """Migrate the VM between the two nodes that do not host the writing guest."""
    source = (await cluster.vm(MOVED))["node"]
    target = next(node for node in NODES if node not in (source, writer))
    record = await migrate(cluster, MOVED, target, every_s=POLL_INTERVAL_S)
    if record["network"] != "csv":
        raise LabError(f"the migration used the network {record['network']} instead of csv")
    await cluster.wait_online(MOVED, not_on=source)
    return record


def as_table(interference: Interference) -> Table:
    rows = []
    for name, measured in interference.found.items():
        figures = (
            ("redirected writes, MB/s", measured.disk_alone, measured.disk_beside, 1e-6),
            ("migration total, s", measured.total_alone_s, measured.total_beside_s, 1.0),
            ("blackout, ms", measured.blackout_alone_s, measured.blackout_beside_s, 1e3),
        )
        for label, alone, concurrent, factor in figures:
            pair = [spread_text(each, factor) for each in (alone, concurrent)]
            rows.append((name, label, *pair, spread_text(ratios(concurrent, alone))))
    size = exact_size(interference.vm_bytes)
    title = f"Migration of a {size} VM over the network that carries redirected I/O"
    caption = "median (min to max)"
    headings = ("link", "what", "alone", "concurrent", "concurrent / alone")
    return Table(title, headings, rows, caption)


def run_benchmark(options: Options) -> PartResult:
    result = uvloop.run(
        measure_interference(options.memory_bytes, options.rounds, options.folder, options.note)
    )
    return PartResult(result.as_data(), [as_table(result)])
