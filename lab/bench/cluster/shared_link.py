"""Measure heartbeats that share a 1 Gbit/s link with migrations, with and without traffic classes.

Four nodes on the netns fabric use one network for everything. Two pairs migrate VMs back and forth,
each over eight streams that could fill the link ten times over. A traffic class for heartbeats
keeps the nodes from being declared down.
"""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import uvloop

from cli.errors import CliError
from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
    outcome,
)
from lab.deploy.cluster import Cluster, running_cluster
from lab.deploy.launch import Programs
from lab.net.netns.fabric import NetnsFabric
from lab.process.home import Home
from lab.report.page import Table
from lab.topology.topology import Topology, find_topology
from lab.verify.checker.evidence import Evidence
from protocol.io.clock import boottime
from tests.rigs.bench.cluster import heartbeats
from tests.rigs.bench.cluster.heartbeats import (
    DELAY_S,
    PRODUCT,
    THRESHOLD,
    HeartbeatStats,
    Load,
    heartbeat_stats,
)

PAIRS = (("node1", "node2"), ("node3", "node4"))
MIGRATIONS = 50
STREAMS = 8
VM_BYTES = 64 << 20
MIGRATION_TIMEOUT_S = 120.0
WITH, WITHOUT = "with classes", "without"


@dataclass(slots=True)
class SharedLinkResult:
    """Heartbeat statistics with and without traffic classes."""

    found: dict[str, HeartbeatStats] = field(default_factory=dict)

    @property
    def evidence(self) -> Evidence:
        """Unless heartbeats degrade without classes, the test shows nothing."""
        classed, bare = self.found[WITH], self.found[WITHOUT]
        degrades = bare.downs or bare.longest_s > 2 * classed.longest_s
        return goal_evidence(
            "heartbeats are protected by traffic classes",
            classed.migrations,
            "migrations",
            is_met=not classed.downs,
            missing="" if degrades else "heartbeats did not degrade without traffic classes",
        )

    @property
    def is_met(self) -> bool | None:
        return outcome(self.evidence)

    @property
    def verdict(self) -> str:
        if self.is_met is None:
            return f"inconclusive: {self.evidence.reason}"
        if self.is_met:
            return "held: heartbeats degrade only without traffic classes"
        return f"missed: {'; '.join(self.found[WITH].downs)}"

    def as_data(self) -> dict[str, Any]:
        stats = {name: beats.as_data() for name, beats in self.found.items()}
        return {"verdict": self.verdict, "found": stats}


def topology(*, with_classes: bool) -> Topology:
    """Return the bundled one-wire topology, optionally with a single queue."""
    shipped = find_topology("one-wire").with_name("bench-one-wire")
    lan = shipped.networks["lan"].model_copy(update={} if with_classes else {"classes": {}})
    timing = shipped.timing.model_copy(update={"delay": DELAY_S, "threshold": THRESHOLD})
    return shipped.model_copy(update={"networks": {"lan": lan}, "timing": timing})


async def measure_shared_link(folder: Path, note: Callable[[str], None]) -> SharedLinkResult:
    """Measure both variants in sequence. Raise LabError if the netns fabric is unavailable."""
    shared = SharedLinkResult()
    for name in (WITH, WITHOUT):
        note(f"{MIGRATIONS} migrations on one link, {name}")
        shared.found[name] = await _measure(folder / name.replace(" ", "-"), name == WITH)
    return shared


async def _measure(folder: Path, with_classes: bool) -> HeartbeatStats:
    logs = folder / "beats"
    logs.mkdir(mode=0o700, parents=True)
    programs = Programs(agent=(*PRODUCT, "--beat-log", str(logs)))
    wanted = topology(with_classes=with_classes)
    async with running_cluster(
        wanted, Home.temporary(folder / "home"), programs, NetnsFabric()
    ) as cluster:
        for number, (source, _) in enumerate(PAIRS):
            await cluster.create(f"vm{number}", str(VM_BYTES), source)
        began_s, known = boottime(), len(await cluster.events())
        moving = [
            _migrate_back_and_forth(cluster, f"vm{number}", pair)
            for number, pair in enumerate(PAIRS)
        ]
        moved = [size for some in await asyncio.gather(*moving) for size in some]
        ended_s, events = boottime(), (await cluster.events())[known:]
    load = Load(ended_s - began_s, (VM_BYTES,) * len(PAIRS))
    return heartbeat_stats(load, logs, (began_s, ended_s), moved, events)


async def _migrate_back_and_forth(cluster: Cluster, vm: str, pair: Sequence[str]) -> list[int]:
    """Migrate back and forth and return the bytes sent by each completed migration."""
    moved = []
    for number in range(MIGRATIONS // len(PAIRS)):
        body = {"to": pair[(number + 1) % 2], "streams": STREAMS, "checksum": False}
        try:
            started = await cluster.api.post(f"/vms/{vm}/migrate", body)
            record = await cluster.wait_ended(started["attempt"], MIGRATION_TIMEOUT_S)
        except CliError:
            await asyncio.sleep(DELAY_S)
        else:
            moved += [record["wire_bytes"]] if record["outcome"] == "completed" else []
    return moved


def as_table(shared: SharedLinkResult) -> Table:
    title = f"Heartbeats during {MIGRATIONS} migrations on one 1 Gbit/s link"
    return heartbeats.as_table(title, shared.found, shared.verdict)


def run_benchmark(options: Options) -> PartResult:
    result = uvloop.run(measure_shared_link(options.folder, options.note))
    goals = [result.evidence]
    return PartResult(result.as_data(), [as_table(result)], evidence=goals)
