"""Check that unused memory and disk space cost nothing, and that used memory costs no more."""

import asyncio
import contextlib
import statistics
import tempfile
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

import uvloop

from lab.bench import release
from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment.stats import Note
from lab.bench.experiment.testbed import blackout_s, migrate, total_s
from lab.bench.migration.run_goals import GoalReport
from lab.bench.pairs import Figures, agent_memory_mib, interleave_pair, ratio_rows
from lab.common.errors import LabError
from lab.common.polling import until
from lab.deploy.cluster import Cluster, Data, make_topology, running_cluster
from lab.process.home import Home, LabRecord
from lab.process.procfs import descendants
from protocol.io.packages import ROOT
from protocol.units import exact_size
from tests.rigs.bench.goals import Goal, GoalResult, evidence_of

RELEASES = ("c04dfc88", "16d3948d", "f40a36fa")
MIB, GIB = 1 << 20, 1 << 30
NODES, VMS = 8, 200
LARGE_VM = {"memory": "16GiB", "memory_in_use": "2MiB", "disks": ["127GiB"]}
"""As `New-VM` makes it."""

SMALL_VM = {"memory": "1MiB", "disks": ["1MiB"]}
TWO_NODES = """\
networks: {management: {subnet: 10.0.1.0/24}, migration: {subnet: 10.0.2.0/24}}
nodes: {node1: {memory: %(memory)d}, node2: {memory: %(memory)d}}
"""
SAN = "san: {luns: [{name: data1, size: 4TiB, use: volume}]}\n"
TIMEOUT_S = 120.0


async def measure_sizes(
    memory_bytes: int, rounds: int, folder: Path, note: Note
) -> list[GoalResult]:
    """Return the ratios. The default `memory_bytes` of 1 GiB gives the sizes of the targets."""
    rows = [
        *await _sparse_against_full(memory_bytes, rounds, folder / "sparse", note),
        *await _large_against_small(min(VMS, VMS * memory_bytes // GIB + 1), rounds, folder, note),
    ]
    for commit in RELEASES:
        rows += await _against_release(commit, memory_bytes, rounds, folder / commit, note)
    return rows


async def _sparse_against_full(
    memory_bytes: int, rounds: int, folder: Path, note: Note
) -> list[GoalResult]:
    used, size = memory_bytes // 4, memory_bytes * 64
    async with release.cluster_of(ROOT, TWO_NODES % {"memory": 2 * size}, folder) as cluster:
        sparse = await _migrator(cluster, "sparse", used, memory=size, memory_in_use=used)
        full = await _migrator(cluster, "full", used, memory=used)
        samples = await interleave_pair(sparse, full, rounds, "sparse and full VM", note)
    name = f"{exact_size(size)} with {exact_size(used)} in use against a full {exact_size(used)}"
    return ratio_rows(name, ("total time", "blackout"), 1.5, "ms", *samples)


async def _against_release(
    commit: str, memory_bytes: int, rounds: int, folder: Path, note: Note
) -> list[GoalResult]:
    name = f"a full {exact_size(memory_bytes)} against commit {commit}"
    try:
        release.export_commit(commit, folder / "source")
    except LabError as error:
        return [GoalResult(Goal(name, 1.1), missing=str(error))]
    topology = TWO_NODES % {"memory": 2 * memory_bytes}
    async with (
        release.cluster_of(ROOT, topology, folder / "ours") as ours,
        release.cluster_of(folder / "source", topology, folder / "theirs") as theirs,
    ):
        new, old = [
            await _migrator(cluster, "full", memory_bytes, memory=memory_bytes)
            for cluster in (ours, theirs)
        ]
        samples = await interleave_pair(new, old, rounds, f"this commit and {commit}", note)
        memory = [agent_memory_mib(cluster.lab) for cluster in (ours, theirs)]
    return [
        *ratio_rows(name, ("total time", "blackout"), 1.1, "ms", *samples),
        *ratio_rows(name, ("agent's memory",), 1.1, "MiB", *memory),
    ]


async def _migrator(
    cluster: Cluster, vm: str, used_bytes: int, **settings: int
) -> Callable[[], Awaitable[Figures]]:
    """Create a writing VM. Return a function that migrates it, giving total and blackout in ms."""
    workload = f"uniform:rate=5MB/s,set={used_bytes // 4}"
    await cluster.api.post("/vms", {"name": vm, "node": "node1", "workload": workload, **settings})
    await cluster.wait_online(vm, 0, within_s=TIMEOUT_S)

    async def there_and_back() -> Figures:
        trips = 1 if used_bytes >= GIB else 3  # a short migration varies more
        records = [await migrate(cluster, vm, within_s=TIMEOUT_S) for _ in range(2 * trips)]
        figures = (total_s, blackout_s)
        return tuple(1e3 * statistics.median(map(figure, records)) for figure in figures)

    for _ in range(2):  # an agent's first migration is slower
        await migrate(cluster, vm, within_s=TIMEOUT_S)
    return there_and_back


async def _large_against_small(vms: int, rounds: int, folder: Path, note: Note) -> list[GoalResult]:
    samples = await interleave_pair(
        lambda: _idle_lab(LARGE_VM, vms, folder),
        lambda: _idle_lab(SMALL_VM, vms, folder),
        rounds,
        f"{vms} idle VMs",
        note,
    )
    name = f"{vms} idle VMs of 16GiB with dynamic disks of 127GiB against 1MiB each"
    return ratio_rows(name, ("host memory", "host disk", "both together"), 2, "MiB", *samples)


async def _idle_lab(vm: Data, vms: int, folder: Path) -> Figures:
    """Return the host memory, disk and their sum in MiB of a new lab with these VMs running."""
    topology = make_topology(NODES, memory="512GiB", delay="1s", threshold=10, more=SAN)
    with tempfile.TemporaryDirectory(dir=folder) as home:
        async with running_cluster(topology, Home.temporary(Path(home))) as cluster:

            async def create(first: int) -> None:
                for number in range(first, vms, NODES):
                    place = {"name": f"vm{number}", "node": f"node{first + 1}", "volume": "Volume1"}
                    await cluster.api.post("/vms", {**vm, **place, "disk_kind": "dynamic"})

            async def are_online() -> bool | None:
                states = [row["state"] for row in await cluster.api.vms()]
                return states == ["Online"] * vms or None

            await asyncio.gather(*map(create, range(NODES)))
            await until(f"{vms} VMs did not come online", are_online, TIMEOUT_S, 0.25)
            memory, disk = _host_memory_bytes(cluster.lab) / MIB, _disk_bytes(Path(home)) / MIB
            return memory, disk, memory + disk


def _host_memory_bytes(lab: LabRecord) -> int:
    """Return the processes' proportional set size and page tables, and all their memory files."""
    total_bytes, files = 0, {}
    for process in {*lab.processes, *descendants(*lab.processes)}:
        folder = Path(f"/proc/{process.pid}")
        with contextlib.suppress(OSError):  # the worker of an idle guest exits
            text = (folder / "smaps_rollup").read_text() + (folder / "status").read_text()
            kib = {words[0]: words[1] for words in map(str.split, text.splitlines()) if words[1:]}
            total_bytes += (int(kib["Pss:"]) - int(kib["Pss_Shmem:"]) + int(kib["VmPTE:"])) << 10
            for link in (folder / "fd").iterdir():
                with contextlib.suppress(OSError):  # closed meanwhile
                    if str(link.readlink()).startswith("/memfd:"):
                        files[link.stat().st_ino] = link.stat().st_blocks * 512
    return total_bytes + sum(files.values())


def _disk_bytes(folder: Path) -> int:
    return sum(path.lstat().st_blocks * 512 for path in folder.rglob("*"))


def run_benchmark(options: Options) -> PartResult:
    rows = uvloop.run(
        measure_sizes(options.memory_bytes, options.rounds, options.folder, options.note)
    )
    table = replace(GoalReport(rows).table("Real sizes"), caption="Median (min to max).")
    return PartResult([row.as_data() for row in rows], [table], evidence=evidence_of(rows))
