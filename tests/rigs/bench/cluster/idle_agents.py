"""Compare the CPU time of idle agents with that of a bare loop that sends the same heartbeats.

Both run at the same time, so each round is a ratio under the same conditions.
"""

import asyncio
import contextlib
import sys
from collections.abc import AsyncIterator, Callable, Iterable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from lab.bench.experiment.stats import Spread, ratios
from lab.common.errors import LabError
from lab.process.procfs import descendants
from protocol.io.clock import boottime
from tests.rigs.bench.cluster import bare_heartbeats
from tests.rigs.bench.cluster.scale import DELAY_S, Size, create_idle_vms, large_cluster

RATIO_MAX = 2.0
BARE_PORT = 3344
"""The bare loop uses the lab's own loopback addresses, where this port is free."""

SIZES = (Size(16, 0, 1000, 3, seconds=25.0, slices=5), Size(32, 0, 2000, 3, seconds=25.0, slices=5))


@dataclass(frozen=True, slots=True)
class IdleAgents:
    """CPU use of all agents and of all bare loops in each round, as fractions of one core."""

    size: Size
    agents: tuple[float, ...]
    bare: tuple[float, ...]

    @property
    def ratio(self) -> Spread:
        return Spread.of(ratios(self.agents, self.bare))

    def as_data(self) -> dict[str, Any]:
        return {**asdict(self), "ratio": self.ratio.as_data(), "target": RATIO_MAX}

    def table_row(self) -> tuple[str, str]:
        agents, bare = (Spread.of(shares).scaled(100) for shares in (self.agents, self.bare))
        return (
            f"{self.size.real} agents with {self.size.vms} VMs, against a bare loop",
            f"{self.ratio}, target {RATIO_MAX:g}; % of a core: {agents} and {bare}",
        )


def run_time_s(pids: Iterable[int]) -> float:
    """Return the CPU time of all threads of the processes, more exactly than in clock ticks."""
    total_ns = 0
    for pid in pids:
        for stat in Path(f"/proc/{pid}/task").glob("*/schedstat"):
            with contextlib.suppress(OSError):  # the thread has exited
                total_ns += int(stat.read_text().split()[0])
    return total_ns / 1e9


@contextlib.asynccontextmanager
async def bare_loops(nodes: int, subnets: list[str]) -> AsyncIterator[list[int]]:
    """Run a bare loop for each node, and yield their pids."""
    processes = []
    try:
        for node in range(1, nodes + 1):
            words = map(str, (node, nodes, BARE_PORT, DELAY_S, *subnets))
            process = await asyncio.create_subprocess_exec(
                *(sys.executable, "-P", bare_heartbeats.__file__, *words),
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.DEVNULL,  # or each prints a traceback on Ctrl-C
            )
            processes.append(process)
        for process in processes:
            assert process.stdout is not None
            if not await process.stdout.readline():
                raise LabError(f"a bare heartbeat loop exited: is UDP port {BARE_PORT} in use?")
        yield [process.pid for process in processes]
    finally:
        for process in processes:
            if process.returncode is None:
                process.kill()
            await process.wait()


async def measure_idle_agents(size: Size, folder: Path, note: Callable[[str], None]) -> IdleAgents:
    """Build a cluster of real agents with idle VMs, and measure it beside the bare loops."""
    async with large_cluster(size, folder, note) as cluster:
        await create_idle_vms(cluster, size.vms, note)
        nodes = cluster.lab.nodes
        subnets = [address.rpartition(".")[0] for address in nodes[0].addresses.values()]
        async with bare_loops(size.real, subnets) as bare_pids:
            await asyncio.sleep(3 * DELAY_S)
            leaders = [node.process for node in nodes]
            agent_pids = [process.pid for process in (*leaders, *descendants(*leaders))]
            note(f"idling for {size.seconds:g} s")
            agents, bare = [], []
            for _ in range(size.slices):
                began_s, before = boottime(), (run_time_s(agent_pids), run_time_s(bare_pids))
                await asyncio.sleep(size.seconds / size.slices)
                took_s = boottime() - began_s
                agents.append((run_time_s(agent_pids) - before[0]) / took_s)
                bare.append((run_time_s(bare_pids) - before[1]) / took_s)
    return IdleAgents(size, tuple(agents), tuple(bare))
