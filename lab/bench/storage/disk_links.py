"""Measure VMs with disks over links with a rate, against arithmetic and against a release."""

import asyncio
import contextlib
import itertools
import statistics
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

import uvloop

from lab.bench import release
from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment.testbed import blackout_s, migrate
from lab.bench.migration.run_goals import GoalReport
from lab.bench.pairs import Figures, agent_memory_mib, interleave_pair, ratio_rows
from lab.bench.storage import guest_io
from lab.common.errors import LabError
from lab.common.polling import until
from lab.deploy.cluster import Cluster, running_cluster
from lab.net.traffic import read_class_traffic
from lab.process.home import Home
from lab.topology.topology import builtin
from protocol.api.vms import Vm
from protocol.io.clock import boottime
from protocol.io.packages import ROOT
from tests.rigs.bench.goals import Goal, GoalResult, evidence_of

RELEASE = "0ae2bef6"
MIB = 1 << 20
TIMEOUT_S = 120.0
POLL_INTERVAL_S = 0.01
SETTLE_S = 1.0
"""Between two migrations, so that a guest has caught up with its rate."""

ENTRY_BYTES = 64 << 10
LIGHT_WRITER = "ledger:rate=100/s"
FAST_WRITER = f"ledger:rate=4GB/s,entry={ENTRY_BYTES}"
SAVED_BYTES = 48 * MIB
WRITTEN_BYTES = 8 * MIB
SLOW_BITS_PER_S = 10_000_000
UNLIMITED_BYTES = 256 * MIB


def _topology(link: str) -> str:
    """Return three nodes, whose network to the SAN has the settings `link`."""
    return (
        "networks:\n"
        "  management: {subnet: 10.0.1.0/24, gateway: true}\n"
        "  csv: {subnet: 10.0.2.0/24, metric: 900}\n"
        f"  storage: {{subnet: 10.0.8.0/24, role: None, {link}}}\n"
        "nodes: {node1: , node2: , node3: }\n"
        "coordinator: {networks: [management]}\n"
        "san: {luns: [{name: data1, size: 4GiB, use: volume}]}\n"
    )


# ---- against arithmetic


def _traffic_row(name: str, sent: list[float]) -> GoalResult:
    incomplete = "" if all(sent) else "the link counted no traffic"
    return GoalResult(Goal(name, 1.1), sent, incomplete=incomplete)


async def measure_saved_bytes(options: Options) -> list[GoalResult]:
    sent = []
    async with release.cluster_of(ROOT, _topology("rate: 1Gbit/s"), options.folder) as cluster:
        for vm in _rounds(options, "bytes of a save"):
            await _create(cluster, vm, "node2", memory_bytes=SAVED_BYTES)
            before = _sent_bytes(cluster)
            await _save(cluster, vm)
            sent.append((_sent_bytes(cluster) - before) / SAVED_BYTES)
    return [_traffic_row("bytes sent for each byte saved", sent)]


async def measure_first_writes(options: Options) -> list[GoalResult]:
    sent = []
    times = []
    topology = _topology(f"rate: {SLOW_BITS_PER_S // 10**6}Mbit/s")
    async with release.cluster_of(ROOT, topology, options.folder) as cluster:
        for vm in _rounds(options, "writes to a new disk"):
            await _create(cluster, vm, "node2", workload=FAST_WRITER)
            await _time_writes(cluster, vm, ENTRY_BYTES)  # past the reads of its boot
            before = _sent_bytes(cluster)
            took_s = await _time_writes(cluster, vm, WRITTEN_BYTES)
            sent.append((_sent_bytes(cluster) - before) / WRITTEN_BYTES)
            times.append(took_s / (8 * WRITTEN_BYTES / SLOW_BITS_PER_S))
            await _stop(cluster, vm)
    return [
        _traffic_row("bytes sent for each byte first written", sent),
        GoalResult(Goal("time of first writes at 10 Mbit/s against bytes / rate", 1.15), times),
    ]


async def measure_neighbour(options: Options) -> list[GoalResult]:
    worst = []
    async with release.cluster_of(ROOT, _topology("rate: 30Mbit/s"), options.folder) as cluster:
        await _create(cluster, "idle", "node2")
        for vm in _rounds(options, "migrations beside a save"):
            await _create(cluster, vm, "node2", memory_bytes=SAVED_BYTES)
            saving = asyncio.create_task(_save(cluster, vm))
            try:
                blackouts = []
                while not saving.done():
                    blackouts.append(blackout_s(await migrate(cluster, "idle")))
                await saving
            finally:
                saving.cancel()
            worst.append(max(blackouts))
    goal = Goal("an idle VM's worst blackout while another is saved at 30 Mbit/s", 1.0, "s")
    return [GoalResult(goal, worst)]


async def measure_blackout(options: Options) -> list[GoalResult]:
    async with running_cluster(builtin("four-adapters"), Home.temporary(options.folder)) as cluster:
        trip = await _migrator(cluster, ("server2", "server3"), LIGHT_WRITER, checkpoints=4)
        blackouts = [(await trip())[0] for _ in _rounds(options, "blackout on four-adapters")]
    goal = Goal(f"blackout of {LIGHT_WRITER} with four checkpoints on four-adapters", 50.0, "ms")
    return [GoalResult(goal, blackouts)]


async def measure_checkpoints(options: Options) -> list[GoalResult]:
    name = "four checkpoints against one at 20 ms of delay"
    topology = _topology("rate: 100Mbit/s, delay: 20ms")
    async with release.cluster_of(ROOT, topology, options.folder) as cluster:
        long_chain = await _migrator(cluster, ("node2", "node3"), "idle", checkpoints=4)
        short_chain = await _migrator(cluster, ("node2", "node3"), "idle", checkpoints=1)
        samples = await interleave_pair(long_chain, short_chain, options.rounds, name, options.note)
    return ratio_rows(name, ("blackout",), 1.2, "ms", *samples)


# ---- against the release


async def measure_against_release(options: Options) -> list[GoalResult]:
    source = options.folder / "source"
    try:
        release.export_commit(RELEASE, source)
    except LabError as error:
        return [GoalResult(Goal(f"disk I/O against commit {RELEASE}", 1.1), missing=str(error))]
    async with _two_labs(source, "rate: 100Mbit/s", options.folder / "owner") as labs:
        rows = await _compare_owner_moves(*labs, options)
    async with _two_labs(source, "", options.folder / "unlimited") as labs:
        return rows + await _compare_unlimited(*labs, options)


@contextlib.asynccontextmanager
async def _two_labs(
    source: Path, link: str, folder: Path
) -> AsyncIterator[tuple[Cluster, Cluster]]:
    async with (
        release.cluster_of(ROOT, _topology(link), folder / "ours") as ours,
        release.cluster_of(source, _topology(link), folder / "theirs") as theirs,
    ):
        yield ours, theirs


async def _compare_owner_moves(
    ours: Cluster, theirs: Cluster, options: Options
) -> list[GoalResult]:
    async def stall_ms(cluster: Cluster) -> Figures:
        move = partial(guest_io.move_volume, cluster, "node2")
        return (1e3 * await guest_io.measure_pause(cluster, move),)

    for cluster in (ours, theirs):
        await guest_io.create_guest(cluster, guest_io.SLOW, "node2")
    name = f"a change of owner at 100 Mbit/s against commit {RELEASE}"
    samples = await interleave_pair(
        partial(stall_ms, ours), partial(stall_ms, theirs), options.rounds, name, options.note
    )
    return ratio_rows(name, ("a guest's stall",), 0.3, "ms", *samples)


async def _compare_unlimited(ours: Cluster, theirs: Cluster, options: Options) -> list[GoalResult]:
    numbers = itertools.count()

    async def times_s(cluster: Cluster) -> Figures:
        vm = f"writer{next(numbers)}"
        await _create(cluster, vm, "node2", workload=FAST_WRITER, disk_bytes=UNLIMITED_BYTES)
        first_s = await _time_writes(cluster, vm, UNLIMITED_BYTES // 2)
        await _time_writes(cluster, vm, UNLIMITED_BYTES // 2)  # up to the ledger's second lap
        again_s = await _time_writes(cluster, vm, UNLIMITED_BYTES // 2)
        await _stop(cluster, vm)
        began_at = boottime()
        await _save(cluster, "large")
        saved_at = boottime()
        await cluster.api.post("/vms/large/start")
        await cluster.wait_online("large", within_s=TIMEOUT_S)
        return first_s, again_s, saved_at - began_at, boottime() - saved_at

    for cluster in (ours, theirs):
        await _create(cluster, "large", "node2", memory_bytes=UNLIMITED_BYTES)
    name = f"an unlimited link against commit {RELEASE}"
    samples = await interleave_pair(
        partial(times_s, ours), partial(times_s, theirs), options.rounds, name, options.note
    )
    memory = [agent_memory_mib(cluster.lab) for cluster in (ours, theirs)]
    return [
        *ratio_rows(name, ("first writes", "later writes", "save", "resume"), 1.1, "s", *samples),
        *ratio_rows(name, ("agent's memory",), 1.1, "MiB", *memory),
    ]


# ---- steps


def _rounds(options: Options, name: str) -> Iterator[str]:
    """Announce each round, and yield a name for its VM."""
    for number in range(1, options.rounds + 1):
        options.note(f"{name}, round {number} of {options.rounds}")
        yield f"vm{number}"


async def _create(
    cluster: Cluster,
    vm: str,
    node: str,
    *,
    workload: str = "idle",
    memory_bytes: int = 2 * MIB,
    disk_bytes: int = 64 * MIB,
) -> None:
    settings = {"name": vm, "node": node, "workload": workload, "memory": memory_bytes}
    await cluster.api.post("/vms", {**settings, "volume": "Volume1", "disks": [disk_bytes]})
    await cluster.wait_online(vm, within_s=TIMEOUT_S)


async def _stop(cluster: Cluster, vm: str, action: str = "stop") -> Vm:
    async def is_off() -> Vm | None:
        row = await cluster.vm(vm)
        return row if row["state"] == "Offline" else None

    await cluster.api.post(f"/vms/{vm}/{action}")
    return await until(f"{vm} did not {action}", is_off, TIMEOUT_S, POLL_INTERVAL_S)


async def _save(cluster: Cluster, vm: str) -> None:
    if not (await _stop(cluster, vm, "save"))["saved"]:
        raise LabError(f"{vm} is off, but was not saved")


async def _time_writes(cluster: Cluster, vm: str, size_bytes: int) -> float:
    """Return the time that a `FAST_WRITER` takes for its next bytes, once it has booted."""
    with guest_io.probe_guest(cluster, vm) as guest:

        async def reach(steps: int) -> int:
            async def has_reached() -> int | None:
                return guest.steps if guest.steps >= steps else None

            return await until(f"{vm} stopped writing", has_reached, TIMEOUT_S, POLL_INTERVAL_S)

        first = await reach(guest.steps + 1)
        began_at = boottime()
        last = await reach(first + size_bytes // ENTRY_BYTES)
        return (boottime() - began_at) * size_bytes / ((last - first) * ENTRY_BYTES)


async def _migrator(
    cluster: Cluster, nodes: tuple[str, str], workload: str, *, checkpoints: int
) -> Callable[[], Awaitable[Figures]]:
    """Create a VM. Return a function that migrates it there and back, giving the blackout in ms."""
    vm = f"vm{checkpoints}"
    path = f"/vms/{vm}/checkpoints"

    async def has_checkpoints(count: int) -> bool | None:
        tree = await cluster.api.get(path)
        return (tree["job"] is None and len(tree["checkpoints"]) == count) or None

    async def there_and_back() -> Figures:
        blackouts = []
        for node in reversed(nodes):
            await asyncio.sleep(SETTLE_S)
            blackouts.append(blackout_s(await migrate(cluster, vm, node)))
        return (1e3 * statistics.mean(blackouts),)

    await _create(cluster, vm, nodes[0], workload=workload)
    for count in range(1, checkpoints + 1):
        await cluster.api.post(path, {})
        await until(f"{vm} has no checkpoint {count}", partial(has_checkpoints, count), TIMEOUT_S)
    await there_and_back()  # an agent's first migration is slower
    return there_and_back


def _sent_bytes(cluster: Cluster) -> int:
    """Return the bytes on the SAN's network, in both directions and with all headers."""
    return read_class_traffic(cluster.lab, "storage")["storage"].sent_bytes


MEASUREMENTS = (
    measure_saved_bytes,
    measure_first_writes,
    measure_neighbour,
    measure_blackout,
    measure_checkpoints,
    measure_against_release,
)


def run_benchmark(options: Options) -> PartResult:
    rows = []
    for number, measure in enumerate(MEASUREMENTS):
        rows += uvloop.run(measure(replace(options, folder=options.folder / str(number))))
    table = replace(GoalReport(rows).table("Disks over links"), caption="Median (min to max).")
    return PartResult([row.as_data() for row in rows], [table], evidence=evidence_of(rows))
