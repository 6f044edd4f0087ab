"""Guest disk throughput, direct and redirected, and the I/O pause when a volume's owner changes.

The fast guest writes eight 64 KiB entries at a time and counts each once it is on stable storage.
The counters are read from the guests' shared memory.
"""

import asyncio
import contextlib
import statistics
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import uvloop

from cli.errors import CliError
from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
)
from lab.bench.experiment.failover_bounds import Case, Victim, view_bound_s
from lab.bench.experiment.stats import spread_text
from lab.common.errors import LabError
from lab.common.polling import until
from lab.deploy.cluster import Cluster, running_cluster
from lab.deploy.supervisor import kill_node, restart_node
from lab.deploy.worker_probe import WorkerProbe, workers
from lab.process.home import Home
from lab.report.page import Table
from lab.topology.topology import Topology, parse_topology
from protocol.io.clock import boottime
from protocol.names import QuorumMode, Timing
from protocol.units import plural

NODES = ("node1", "node2", "node3")
TIMING = Timing(delay_s=1.0, threshold=5)
"""The Windows defaults; the pause after an owner failure is reported for these."""

FAST, SLOW = "fast", "slow"
ENTRY_BYTES = 64 * 1024
GUESTS = {FAST: f"ledger:rate=4GB/s,entry={ENTRY_BYTES}", SLOW: "ledger:rate=400KiB/s,entry=4096"}
"""The fast guest measures throughput; the slow one reveals pauses."""

MEASURED_S = 3.0
PAUSE_POLL_INTERVAL_S = 0.002
TIMEOUT_S = 60.0
REDIRECTED_MIN = 0.4
MOVE_MAX_S = 2.0
DEATHS_MAX = 3
"""Each owner failure takes half a minute with this timing."""


@dataclass(frozen=True, slots=True)
class GuestIoResult:
    """Throughputs in bytes per second and pauses in seconds."""

    direct: list[float]
    redirected: list[float]
    moves: list[float]
    deaths: list[float]

    @property
    def ratios(self) -> list[float]:
        """Redirected throughput relative to direct throughput in the same round."""
        both = zip(self.direct, self.redirected, strict=True)
        return [through / straight for straight, through in both]

    def as_data(self) -> dict[str, Any]:
        return {
            "direct_bytes_per_s": self.direct,
            "redirected_bytes_per_s": self.redirected,
            "redirected_to_direct": self.ratios,
            "redirected_to_direct_min": REDIRECTED_MIN,
            "move_pause_s": self.moves,
            "move_pause_max_s": MOVE_MAX_S,
            "death_pause_s": self.deaths,
            "death_pause_max_s": death_max_s(),
        }


def death_max_s() -> float:
    """Return the pause limit: detection, lease expiry and arbitration, plus two seconds."""
    return view_bound_s(Case(QuorumMode.NODE_MAJORITY, len(NODES), Victim.ANY), TIMING) + 2.0


def topology(node_bytes: int = 512 << 20) -> Topology:
    nodes = ", ".join(f"{node}: {{memory: {node_bytes}}}" for node in NODES)
    return parse_topology(
        "name: bench-storage\n"
        f"timing: {{delay: {TIMING.delay_s * 1000:.0f}ms, threshold: {TIMING.threshold}}}\n"
        "networks:\n"
        "  management: {subnet: 10.0.1.0/24, gateway: true}\n"
        "  csv: {subnet: 10.0.2.0/24, metric: 900}\n"
        "  storage: {subnet: 10.0.8.0/24, role: None}\n"
        f"nodes: {{{nodes}}}\n"
        "coordinator: {networks: [management, csv]}\n"
        "san: {luns: [{name: data1, size: 2GiB, use: volume}]}\n"
    )


async def measure_guest_io(rounds: int, folder: Path, note: Callable[[str], None]) -> GuestIoResult:
    """Measure interleaved direct and redirected writes, then owner moves, then owner failures."""
    direct, redirected, moves, deaths = list[float](), list[float](), list[float](), list[float]()
    async with running_cluster(topology(), Home.temporary(folder / "home")) as cluster:
        owner = await volume_owner(cluster)
        guest_node = next(node for node in NODES if node != owner)
        await create_guest(cluster, FAST, guest_node)
        for number in range(1, rounds + 1):
            direct.append(await _measure_throughput(cluster, on=False))
            redirected.append(await _measure_throughput(cluster, on=True))
            note(f"round {number} of {rounds}: redirected {redirected[-1] / direct[-1]:.2f}")
        await redirect(cluster, on=False)
        await cluster.api.post(f"/vms/{FAST}/stop", {})
        await create_guest(cluster, SLOW, guest_node)
        for number in range(1, rounds + 1):
            moves.append(await measure_pause(cluster, partial(move_volume, cluster, guest_node)))
            note(f"move {number} of {rounds}: {moves[-1]:.3f} s")
        for number in range(1, min(rounds, DEATHS_MAX) + 1):
            if await volume_owner(cluster) == guest_node:
                await move_volume(cluster, guest_node)
            victim = await volume_owner(cluster)
            deaths.append(await measure_pause(cluster, partial(kill_node, cluster.lab, victim)))
            note(f"owner failure {number}: {deaths[-1]:.3f} s")
            cluster.lab = await restart_node(cluster.lab, victim)
            await cluster.wait_for_node(victim, "Up", TIMEOUT_S)
            await _until_direct(cluster)
    return GuestIoResult(direct, redirected, moves, deaths)


async def create_guest(cluster: Cluster, name: str, node: str) -> None:
    await cluster.api.post(
        "/vms",
        {
            "name": name,
            "memory": 8 << 20,
            "workload": GUESTS[name],
            "fill": "zero",
            "seed": 7,
            "node": node,
            "volume": "Volume1",
            "disks": [512 << 20],
        },
    )
    await cluster.wait_online(name, 0, within_s=TIMEOUT_S)


async def volume_owner(cluster: Cluster) -> str:
    (volume,) = await cluster.api.get("/volumes")
    return str(volume["owner"])


async def redirect(cluster: Cluster, on: bool) -> None:
    wanted = {"redirected"} if on else {"direct"}
    (now,) = await cluster.api.get("/volumes")
    if now["redirected"] is not on:
        await cluster.api.post("/volumes/Volume1/redirect", {"on": on})

    async def check() -> bool | None:
        (volume,) = await cluster.api.get("/volumes")
        owner = volume["owner"]
        modes = {entry["access"] for entry in volume["nodes"] if entry["node"] != owner}
        return True if modes == wanted else None

    await until(f"not all nodes are {wanted}", check, TIMEOUT_S)


async def _until_direct(cluster: Cluster) -> None:
    async def check() -> bool | None:
        with contextlib.suppress(CliError):
            (volume,) = await cluster.api.get("/volumes")
            modes = [entry["access"] for entry in volume["nodes"]]
            return True if modes and set(modes) == {"direct"} and volume["owner"] else None
        return None

    await until("not all nodes reach the volume directly", check, TIMEOUT_S)


async def _measure_throughput(cluster: Cluster, on: bool) -> float:
    """Return the guest's durable write rate in bytes per second."""
    await redirect(cluster, on)
    with probe_guest(cluster, FAST) as guest:
        began_s, began = boottime(), guest.steps
        await asyncio.sleep(MEASURED_S)
        return (guest.steps - began) * ENTRY_BYTES / (boottime() - began_s)


async def move_volume(cluster: Cluster, guest_node: str) -> None:
    """Move the volume to a node that is neither its owner nor the guest's node."""
    before = await volume_owner(cluster)
    to = next(node for node in NODES if node not in (before, guest_node))
    await cluster.api.post("/volumes/Volume1/move", {"to": to})

    async def check() -> bool | None:
        return True if await volume_owner(cluster) == to else None

    await until("the volume did not move", check, TIMEOUT_S)
    await _until_direct(cluster)


async def measure_pause(cluster: Cluster, action: Callable[[], Any]) -> float:
    """Run `action` and return the guest's longest I/O stall until it has recovered."""
    with probe_guest(cluster, SLOW) as guest:
        task = asyncio.ensure_future(action())
        longest_s, since_s, steps, began_s = 0.0, boottime(), guest.steps, boottime()
        least_s = began_s + 1.0
        while True:
            await asyncio.sleep(PAUSE_POLL_INTERVAL_S)
            now_s = boottime()
            if guest.steps != steps:
                longest_s, since_s = max(longest_s, now_s - since_s), now_s
                steps = guest.steps
            quiet = now_s - since_s < 0.1 and now_s > least_s
            if task.done() and quiet and longest_s > 0.0 and await _is_served(cluster):
                await task
                return longest_s
            if now_s - began_s > TIMEOUT_S:
                raise LabError(f"the guest has completed no write for {now_s - since_s:.1f} s")


async def _is_served(cluster: Cluster) -> bool:
    """Return whether the volume is in direct mode with an owner that is up."""
    with contextlib.suppress(CliError):
        (volume,) = await cluster.api.get("/volumes")
        nodes = {row["name"]: row["state"] for row in await cluster.api.nodes()}
        return bool(volume["state"] == "direct" and nodes.get(volume["owner"]) == "Up")
    return False


@contextlib.contextmanager
def probe_guest(cluster: Cluster, vm: str) -> Iterator[WorkerProbe]:
    """Yield a probe on the shared memory of the VM's only worker."""
    probes: list[WorkerProbe] = workers(cluster.lab, vm)
    try:
        if len(probes) != 1:
            raise LabError(f"{vm} has {plural(len(probes), 'worker')}, expected 1")
        yield probes[0]
    finally:
        for probe in probes:
            probe.close()


def as_table(measured: GuestIoResult) -> Table:
    rows = [
        ("direct writes, MB/s", spread_text(measured.direct, 1e-6), ""),
        ("redirected writes, MB/s", spread_text(measured.redirected, 1e-6), ""),
        ("redirected / direct", spread_text(measured.ratios), f">= {REDIRECTED_MIN}"),
        ("pause, owner moved, ms", spread_text(measured.moves, 1e3), f"< {MOVE_MAX_S * 1e3:g}"),
        ("pause, owner killed, s", spread_text(measured.deaths), f"< {death_max_s():.1f}"),
    ]
    caption = "median (min to max)"
    return Table("A guest on a shared volume", ("what", "figure", "limit"), rows, caption)


def run_benchmark(options: Options) -> PartResult:
    result = uvloop.run(measure_guest_io(options.rounds, options.folder, options.note))
    is_fast = statistics.median(result.ratios) >= REDIRECTED_MIN
    moves_in_time = statistics.median(result.moves) < MOVE_MAX_S
    recovers_in_time = statistics.median(result.deaths) < death_max_s()
    goals = [
        goal_evidence("redirected / direct", len(result.ratios), "rounds", is_met=is_fast),
        goal_evidence("pause, owner moved", len(result.moves), "moves", is_met=moves_in_time),
        goal_evidence("pause, owner killed", len(result.deaths), "kills", is_met=recovers_in_time),
    ]
    return PartResult(result.as_data(), [as_table(result)], evidence=goals)
