"""Measure the idle cost of a cluster of 64 nodes, half of them synthetic, with 1000 idle VMs.

Reports the CPU use of the coordinator and the agents, and checks that no node is declared down.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from cli.io.client import Client
from lab.bench.experiment.stats import spread_text
from lab.common.polling import until
from lab.deploy.cluster import ANY_PORT, Cluster
from lab.deploy.launch import Programs
from lab.deploy.supervisor import start_lab, stop_lab
from lab.deploy.tokens import secret_path
from lab.deploy.worker_probe import cpu_s, pss_bytes
from lab.process.home import Home, LabRecord
from lab.process.procfs import descendants
from lab.topology.topology import Topology, parse_topology
from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.auth.io.secret_file import read_secret
from protocol.event_ids import EventId
from protocol.io.clock import boottime
from protocol.names import NetworkName, NodeName
from protocol.units import plural
from tests.rigs.bench.cluster.synthetic import SyntheticNode, run_synthetic_agents

DELAY_S, THRESHOLD = 1.0, 5
"""The Windows defaults for SameSubnetDelay and SameSubnetThreshold."""

CPU_MAX = 0.25
SYNTHETIC_HOST = 101
"""The last octet of the first synthetic node. Real nodes are numbered from 1."""

VM_BYTES = 1 << 20
NODE_BYTES = 256 << 20
CREATES_AT_ONCE = 16
CONNECT_TIMEOUT_S = 60.0
UP_TIMEOUT_S = 120.0
ONLINE_TIMEOUT_S = 300.0
SETTLE_S = 10.0
POLL_INTERVAL_S = 0.5
"""Listing this many VMs is costly for the coordinator."""


@dataclass(frozen=True, slots=True)
class Size:
    """The cluster size and measurement time, which is split into `slices` to give a range."""

    real: int = 32
    synthetic: int = 32
    vms: int = 1000
    networks: int = 1
    seconds: float = 60.0
    slices: int = 6


FULL = Size()


@dataclass(frozen=True, slots=True)
class IdleResult:
    """CPU use as a fraction of one core: the coordinator's per time slice, and each real
    agent's.
    """

    size: Size
    coordinator: tuple[float, ...]
    agents: tuple[float, ...]
    online: int
    downs: tuple[str, ...]
    quorum_losses: int
    coordinator_bytes: int

    @property
    def share(self) -> float:
        return sum(self.coordinator) / len(self.coordinator)

    @property
    def problem(self) -> str | None:
        """A message on why the cluster fails the check, or None if it passes."""
        if self.downs:
            return f"While idle: {'; '.join(self.downs)}"
        if self.quorum_losses:
            return f"The coordinator lost quorum {plural(self.quorum_losses, 'time')}."
        if self.online < self.size.vms:
            return f"Only {self.online} of {self.size.vms} VMs are Online."
        if self.share >= CPU_MAX:
            return f"The coordinator used {self.share:.0%} of a core; the limit is {CPU_MAX:.0%}."
        return None

    def as_data(self) -> dict[str, Any]:
        return {**asdict(self), "share": self.share, "trouble": self.problem}


def topology(size: Size) -> Topology:
    """Return the topology of the real nodes. The lab does not start the synthetic ones."""
    networks = ", ".join(
        f"net{number}: {{subnet: 10.0.{number}.0/24}}" for number in range(1, size.networks + 1)
    )
    nodes = ", ".join(f"node{number}: {{memory: 256MiB}}" for number in range(1, size.real + 1))
    return parse_topology(
        f"name: scale\n"
        f"timing: {{delay: {DELAY_S * 1000:.0f}ms, threshold: {THRESHOLD}}}\n"
        f"networks: {{{networks}}}\n"
        f"nodes: {{{nodes}}}\n"
    )


def synthetic_nodes(record: LabRecord, count: int) -> tuple[SyntheticNode, ...]:
    """Assign addresses to `count` synthetic nodes on the networks of the lab's first node."""
    near = record.nodes[0].addresses

    def addresses(nth: int) -> Iterator[tuple[NetworkName, str]]:
        for network, address in near.items():
            subnet = address.rpartition(".")[0]
            yield NetworkName(network), f"{subnet}.{SYNTHETIC_HOST + nth}"

    return tuple(
        SyntheticNode(NodeName(f"synthetic{nth + 1:02}"), dict(addresses(nth)))
        for nth in range(count)
    )


@contextlib.asynccontextmanager
async def large_cluster(
    size: Size, folder: Path, note: Callable[[str], None]
) -> AsyncIterator[Cluster]:
    """Yield a formed cluster in which all real and synthetic nodes are up."""
    home, chosen = Home.temporary(folder / "home"), topology(size)
    note(f"starting {size.real} agents")
    record = await start_lab(chosen, home, ANY_PORT, Programs())
    try:
        control = {}
        hosts = {at: NetworkName(name) for name, at in record.coordinators[0].addresses.items()}
        for endpoint in record.coordinators[0].control:
            host, _, port = endpoint.rpartition(":")
            control[hosts[host]] = (host, int(port))
        others = synthetic_nodes(record, size.synthetic)
        api = Client(record.api, timeout_s=30.0)
        secret = read_secret(secret_path(record.state_dir))
        auth = Authenticator(secret, "synthetic", NO_SECRET.failures)
        async with run_synthetic_agents(others, control, NODE_BYTES, auth):
            names = [node.name for node in record.nodes] + [str(place.node) for place in others]
            await _form(api, names, note)
            yield Cluster(record, api)
    finally:
        await stop_lab(home.lab(chosen.name))


async def _form(api: Client, names: Sequence[str], note: Callable[[str], None]) -> None:
    async def all_connected() -> bool | None:
        available = (await api.get("/status"))["available"] or ()
        return True if set(names) <= set(available) else None

    async def all_up() -> bool | None:
        states = {row["name"]: row["state"] for row in await api.nodes()}
        return True if all(states.get(name) == "Up" for name in names) else None

    await until("not all nodes connected", all_connected, CONNECT_TIMEOUT_S)
    note(f"forming a cluster of {len(names)} nodes")
    body = {"name": "scale", "nodes": names, "delay_s": DELAY_S, "threshold": THRESHOLD}
    await api.post("/cluster", body)
    await until("not all nodes came up", all_up, UP_TIMEOUT_S)


def vm_name(number: int) -> str:
    return f"vm{number:04}"


async def create_vms(cluster: Cluster, numbers: range, *, on_any_node: bool = False) -> None:
    """Create idle VMs round-robin on the real agents. Each has memory but needs no process.

    With `on_any_node` the coordinator places them.
    """
    nodes, waiting = cluster.lab.nodes, iter(numbers)

    async def create_in_turn() -> None:
        for number in waiting:
            node = None if on_any_node else nodes[number % len(nodes)].name
            body = {"name": vm_name(number), "memory": VM_BYTES, "node": node}
            await cluster.api.post("/vms", {**body, "workload": "idle", "fill": "zero"})

    await asyncio.gather(*(create_in_turn() for _ in range(CREATES_AT_ONCE)))


async def create_idle_vms(
    cluster: Cluster, count: int, note: Callable[[str], None], *, on_any_node: bool = False
) -> None:
    """Create `count` VMs as `create_vms` does, and wait until all are Online."""
    note(f"creating {count} VMs")

    async def all_online() -> bool | None:
        await asyncio.sleep(POLL_INTERVAL_S)
        return True if await _online(cluster) == count else None

    await create_vms(cluster, range(count), on_any_node=on_any_node)
    await until("not all VMs came online", all_online, ONLINE_TIMEOUT_S)


async def _online(cluster: Cluster) -> int:
    return sum(row["state"] == "Online" for row in await cluster.api.vms())


async def measure_idle(size: Size, folder: Path, note: Callable[[str], None]) -> IdleResult:
    """Build the cluster, leave it idle and read the kernel's CPU counters."""
    async with large_cluster(size, folder, note) as cluster:
        await create_idle_vms(cluster, size.vms, note)
        await asyncio.sleep(SETTLE_S)
        coordinator = cluster.lab.coordinators[0].process
        agents = [(node.process, *descendants(node.process)) for node in cluster.lab.nodes]
        known = (await cluster.api.get("/log", limit=1))[-1]["index"]
        note(f"idling for {size.seconds:g} s")
        shares = []
        began_s, before = boottime(), [sum(map(cpu_s, each)) for each in agents]
        for _ in range(size.slices):
            from_s, used_s = boottime(), cpu_s(coordinator)
            await asyncio.sleep(size.seconds / size.slices)
            shares.append((cpu_s(coordinator) - used_s) / (boottime() - from_s))
        took_s = boottime() - began_s
        used = [sum(map(cpu_s, each)) - was for each, was in zip(agents, before, strict=True)]
        events = await cluster.api.get("/log", after=known, limit=1000)
        return IdleResult(
            size,
            tuple(shares),
            tuple(seconds / took_s for seconds in used),
            await _online(cluster),
            tuple(event["text"] for event in events if event["id"] == EventId.NODE_REMOVED),
            sum(event["id"] == EventId.QUORUM_LOST for event in events),
            pss_bytes(coordinator),
        )


def table_rows(rest: IdleResult) -> list[tuple[str, str]]:
    """Return the table rows."""
    own, agents, size = rest.coordinator, rest.agents, rest.size
    return [
        ("nodes", f"{size.real} real, {size.synthetic} synthetic; networks: {size.networks}"),
        ("idle VMs Online", f"{rest.online} of {size.vms}"),
        ("coordinator, % of a core", spread_text(own, 100)),
        ("one agent, % of a core", spread_text(agents, 100)),
        ("all real agents, % of a core", f"{sum(agents) * 100:.0f}"),
        ("coordinator, MiB", f"{rest.coordinator_bytes / (1 << 20):.0f}"),
        ("nodes declared down", str(len(rest.downs))),
        ("verdict", rest.problem or "within limits"),
    ]
