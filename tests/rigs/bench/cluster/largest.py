"""Measure the largest cluster: creating its VMs, running it under migrations, and failing over."""

import asyncio
import itertools
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from lab.bench.benchmark import goal_evidence, outcome, verdict_text
from lab.bench.experiment.stats import Note, Spread, ratios
from lab.common.polling import until
from lab.deploy.cluster import Cluster
from lab.deploy.supervisor import kill_node
from lab.deploy.worker_probe import cpu_s, pss_bytes
from lab.process.procfs import descendants
from lab.verify.checker.evidence import Evidence
from protocol.event_ids import EventId
from protocol.io.clock import boottime
from tests.rigs.bench.cluster.scale import (
    Size,
    create_idle_vms,
    create_vms,
    large_cluster,
    vm_name,
)

FULL = Size(real=64, synthetic=0, vms=8000, networks=3, seconds=600.0, slices=5)
"""The limits of Windows Server 2012. `slices` is the number of rounds."""

SMALL_NODES = 4
CREATE_RATIO_MAX, FAILOVER_RATIO_MAX = 1.3, 1.5
MEMORY_BYTES_MAX = 4 << 30
MIGRATING_VMS = 2
MIGRATING_GUEST = "uniform:rate=1MiB/s"
MIGRATION_PAUSE_S = 0.5
POLL_INTERVAL_S = 0.1
TIMEOUT_S = 120.0


@dataclass(frozen=True, slots=True)
class Soak:
    """The time under migrations. Memory is the largest sum of all processes' PSS."""

    migrations: int
    failed_migrations: int
    memory_bytes: int
    coordinator_share: float
    agents_share: float
    failure_reasons: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Failover:
    """Seconds from killing a node until it is Down, and until all its VMs are Online elsewhere."""

    vms: int
    down_s: float
    online_s: float


@dataclass(frozen=True, slots=True)
class Largest:
    size: Size
    first_creates_s: Sequence[float]
    last_creates_s: Sequence[float]
    """Seconds per VM in each slice of the first and of the last quarter."""

    soak: Soak
    false_downs: int
    leadership_losses: int
    failovers: Sequence[Failover]
    small_failovers: Sequence[Failover]

    @property
    def create_ratio(self) -> float:
        return sum(self.last_creates_s) / sum(self.first_creates_s)

    @property
    def failover_ratio(self) -> Spread:
        large, small = ([failover.online_s for failover in each] for each in self._both_failovers)
        return Spread.of(ratios(large, small))

    @property
    def _both_failovers(self) -> tuple[Sequence[Failover], Sequence[Failover]]:
        return self.failovers, self.small_failovers

    def evidence(self) -> list[Evidence]:
        is_stable = not self.false_downs and not self.leadership_losses
        fits = self.soak.memory_bytes < MEMORY_BYTES_MAX
        samples = self.size.slices if self.soak.memory_bytes else 0
        creates_scale = self.create_ratio <= CREATE_RATIO_MAX
        failovers_scale = self.failover_ratio.median <= FAILOVER_RATIO_MAX
        failovers = sum(failover.vms for failover in self.failovers)
        return [
            goal_evidence("stable", self.soak.migrations, "migrations", is_met=is_stable),
            goal_evidence("memory", samples, "samples", is_met=fits),
            goal_evidence("create", len(self.last_creates_s), "samples", is_met=creates_scale),
            goal_evidence("failover", failovers, "failovers", is_met=failovers_scale),
        ]

    def verdicts(self) -> dict[str, bool]:
        return {each.subject: outcome(each) is True for each in self.evidence()}

    def as_data(self) -> dict[str, Any]:
        return {
            **asdict(self),
            "create_ratio": self.create_ratio,
            "failover_ratio": self.failover_ratio.as_data(),
            "held": self.verdicts(),
        }

    def table_rows(self) -> list[tuple[str, str]]:
        size, soak = self.size, self.soak
        held = {each.subject: verdict_text(each, "met", "MISSED") for each in self.evidence()}
        first, last = (
            Spread.of(each).scaled(1000) for each in (self.first_creates_s, self.last_creates_s)
        )
        down, online = (
            " and ".join(str(Spread.of(map(time_of, each))) for each in self._both_failovers)
            for time_of in (lambda failover: failover.down_s, lambda failover: failover.online_s)
        )
        return [
            (
                f"{size.real} nodes and {size.vms} VMs for {size.seconds:g} s",
                f"{self.false_downs} false Down, {self.leadership_losses} losses of leadership: "
                + held["stable"],
            ),
            ("  migrations", f"{soak.migrations} completed, {soak.failed_migrations} failed"),
            *(("  reason of a failure", reason) for reason in soak.failure_reasons),
            (
                "  coordinator and agents, % of a core",
                f"{soak.coordinator_share * 100:.0f} and {soak.agents_share * 100:.0f}",
            ),
            (
                "  memory, GiB",
                f"{soak.memory_bytes / (1 << 30):.2f}, target {MEMORY_BYTES_MAX >> 30}: "
                + held["memory"],
            ),
            (
                "creating the last quarter of the VMs against the first",
                f"{self.create_ratio:.2f}, target {CREATE_RATIO_MAX:g}: {held['create']}",
            ),
            ("  ms per VM, last and first", f"{last} and {first}"),
            (
                f"failover of a node against the same among {SMALL_NODES} nodes",
                f"{self.failover_ratio}, target {FAILOVER_RATIO_MAX:g}: {held['failover']}",
            ),
            ("  s until Down, large and small", down),
            ("  s until all VMs are Online", online),
        ]


async def measure_largest(size: Size, folder: Path, note: Note) -> Largest:
    """Build the cluster and measure it. Each small cluster runs beside it for one round."""
    small = replace(size, real=SMALL_NODES, vms=size.vms // size.real * SMALL_NODES)
    async with large_cluster(size, folder / "large", note) as cluster:
        term = await _term(cluster)
        slices_s = await _time_creates(cluster, size, note)
        note(f"migrating for {size.seconds:g} s")
        soak = await _soak(cluster, size)
        events = Counter(event["id"] for event in await cluster.events())
        losses = max(events[EventId.QUORUM_LOST], await _term(cluster) - term)
        failovers, small_failovers = [], []
        for number in range(size.slices):
            note(f"failover, round {number + 1} of {size.slices}")
            failovers.append(await _fail_over(cluster, size.vms // size.real))
            async with large_cluster(small, folder / f"small{number}", lambda _: None) as other:
                await create_idle_vms(other, small.vms, lambda _: None)
                small_failovers.append(await _fail_over(other, size.vms // size.real))
    first, last = slices_s[: size.slices], slices_s[-size.slices :]
    downs = events[EventId.NODE_REMOVED]
    return Largest(size, first, last, soak, downs, losses, failovers, small_failovers)


async def _time_creates(cluster: Cluster, size: Size, note: Note) -> list[float]:
    """Create all VMs, and return the seconds per VM of each slice of each quarter."""
    note(f"creating {size.vms} VMs")
    count = 4 * size.slices
    bounds = [size.vms * number // count for number in range(count + 1)]
    slices_s = []
    for start, end in itertools.pairwise(bounds):
        began_s = boottime()
        await create_vms(cluster, range(start, end))
        for number in range(max(start, end - size.real), end):  # the last one of each node
            await cluster.wait_online(vm_name(number), within_s=TIMEOUT_S)
        slices_s.append((boottime() - began_s) / (end - start))
    return slices_s


async def _soak(cluster: Cluster, size: Size) -> Soak:
    """Move busy VMs from node to node, and sample the lab's memory."""
    lab, outcomes = cluster.lab, Counter[bool]()
    reasons: set[str] = set()
    nodes = [node.name for node in lab.nodes]
    end_s = boottime() + size.seconds

    async def keep_moving(number: int) -> None:
        name, own = f"moving{number}", itertools.cycle(nodes[number::MIGRATING_VMS])
        await cluster.create(name, "16MiB", next(own), MIGRATING_GUEST, within_s=TIMEOUT_S)
        while boottime() < end_s or not outcomes:  # a short soak may end before the VMs start
            attempt = await cluster.migrate(name, next(own))
            row = await cluster.wait_ended(attempt, TIMEOUT_S, POLL_INTERVAL_S)
            outcomes[row["outcome"] == "completed"] += 1
            if row["outcome"] != "completed":
                reasons.add(row["reason"])
            await asyncio.sleep(MIGRATION_PAUSE_S)

    async def peak_memory_bytes() -> int:
        peak = 0
        for _ in range(size.slices):
            await asyncio.sleep(size.seconds / size.slices)
            processes = (*lab.processes, *descendants(*lab.processes))
            peak = max(peak, await asyncio.to_thread(sum, map(pss_bytes, processes)))
        return peak

    def used_s() -> list[float]:
        return [
            sum(cpu_s(program.process) for program in each)
            for each in (lab.coordinators, lab.nodes)
        ]

    began_s, before = boottime(), used_s()
    peak, _ = await asyncio.gather(
        peak_memory_bytes(), asyncio.gather(*map(keep_moving, range(MIGRATING_VMS)))
    )
    took_s = boottime() - began_s
    coordinator, agents = ((now - was) / took_s for now, was in zip(used_s(), before, strict=True))
    return Soak(outcomes[True], outcomes[False], peak, coordinator, agents, sorted(reasons))


async def _fail_over(cluster: Cluster, wanted: int) -> Failover:
    """Kill the node whose number of VMs is nearest to `wanted`."""
    rows = await cluster.api.vms()
    counts = Counter(row["node"] for row in rows)
    victim = min(counts, key=lambda node: abs(counts[node] - wanted))

    async def is_down() -> bool | None:
        return (await cluster.node(victim))["state"] == "Down" or None

    began_s = boottime()
    await kill_node(cluster.lab, victim)
    await until(f"{victim} did not become Down", is_down, TIMEOUT_S, POLL_INTERVAL_S)
    down_s = boottime() - began_s
    for row in rows:
        if row["node"] == victim:
            await cluster.wait_online(row["name"], not_on=victim, within_s=TIMEOUT_S)
    return Failover(counts[victim], down_s, boottime() - began_s)


async def _term(cluster: Cluster) -> int:
    return int((await cluster.api.get("/status"))["term"])
