"""Measure the gaps between heartbeats during back-to-back migrations.

Each agent logs every heartbeat it receives (`--beat-log`). A gap is the time between two arrivals
on one route, that is, one receiver, network and sender.
"""

import asyncio
import contextlib
import itertools
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import uvloop

from agent.memory.io.guest_memory import available_bytes
from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
    verdict_text,
)
from lab.bench.experiment.conditions import Unsupported
from lab.bench.experiment.stats import percentile
from lab.common.errors import LabError
from lab.deploy.cluster import Cluster, Data, make_topology, running_cluster
from lab.deploy.launch import Programs
from lab.process.home import Home
from lab.report.page import Table
from lab.verify.checker.evidence import Evidence
from protocol.event_ids import EventId
from protocol.io import timeouts
from protocol.io.clock import boottime
from protocol.units import exact_size, plural

GIB = 1024**3
DELAY_S = 0.25
THRESHOLD = 3
GAP_MAX_DELAYS = 1.5
NODES = ("node1", "node2", "node3")
FILL_TIMEOUT_S = MIGRATION_TIMEOUT_S = 300.0

IN_THREADS = "pages in threads"
PRODUCT = (sys.executable, "-m", "agent")
CONTROL = (sys.executable, "-m", "tests.rigs.bench.cluster.control_agent")


@dataclass(frozen=True, slots=True)
class Load:
    """The migration load: one VM of each size, migrated alternately for `seconds`.

    `share` is the fraction of gaps that must be short. Short runs need less than 99.9 %, which
    would otherwise cover every gap.
    """

    seconds: float
    memory_bytes: tuple[int, ...]
    share: float = 0.999


@dataclass(frozen=True, slots=True)
class HeartbeatStats:
    """Heartbeat statistics.

    `long_s` is the gap at the percentile `load.share`. `downs` lists removed nodes and routes that
    were silent for the whole threshold. `quorum_losses` counts those of the coordinator, which
    monitors nodes on the control link.
    """

    load: Load
    seconds: float
    migrations: int
    moved_bytes: int
    gaps: int
    median_s: float
    long_s: float
    longest_s: float
    downs: tuple[str, ...]
    quorum_losses: int

    @property
    def problem(self) -> str | None:
        """A message on how migrations disrupted heartbeats, or None if they did not."""
        limit_s = GAP_MAX_DELAYS * DELAY_S
        if self.downs:
            return f"During migrations: {'; '.join(self.downs)}"
        if self.quorum_losses:
            return f"The coordinator lost quorum {plural(self.quorum_losses, 'time')}."
        if self.long_s >= limit_s:
            share = f"{self.load.share * 100:g} %"
            return (
                f"{share} of the gaps are up to {self.long_s:.3f} s; the limit is {limit_s:.3f} s."
            )
        return None

    @property
    def evidence(self) -> Evidence:
        return goal_evidence(
            "not affected by migrations", self.migrations, "migrations", is_met=not self.problem
        )

    def as_data(self) -> dict[str, Any]:
        return {**asdict(self), "delay_s": DELAY_S, "threshold": THRESHOLD, "suffer": self.problem}


def full_load() -> Load:
    """Return a 60 s load of a 1 GiB and an 8 GiB VM; the latter shrinks if two copies do not
    fit.
    """
    room = (available_bytes() - 4 * GIB) // 2
    large = min(8 * GIB, room // GIB * GIB)
    if large < 2 * GIB:
        raise Unsupported("heartbeats under load need 8 GiB of free memory")
    return Load(60.0, (GIB, large))


async def measure_with_control(
    folder: Path, note: Callable[[str], None]
) -> dict[str, HeartbeatStats]:
    """Measure the real agents, and a control that sends pages on the event loop."""
    load, stats = full_load(), dict[str, HeartbeatStats]()
    for name, agent in ((IN_THREADS, PRODUCT), ("pages on the loop", CONTROL)):
        note(f"heartbeats, {name}")
        stats[name] = await measure_heartbeats(load, folder / str(len(stats)), note, agent)
    return stats


async def measure_heartbeats(
    load: Load,
    folder: Path,
    note: Callable[[str], None],
    agent: Sequence[str] = PRODUCT,
) -> HeartbeatStats:
    """Migrate VMs back to back across three nodes and measure the heartbeat gaps."""
    logs = folder / "beats"
    logs.mkdir(mode=0o700, parents=True)
    memory = exact_size(sum(load.memory_bytes) + GIB)
    topology = make_topology(
        len(NODES), memory=memory, delay=f"{DELAY_S * 1000:.0f}ms", threshold=THRESHOLD
    )
    programs = Programs(agent=(*agent, "--beat-log", str(logs)))
    async with running_cluster(topology, Home.temporary(folder / "home"), programs) as cluster:
        vms = [f"vm{number}" for number in range(1, len(load.memory_bytes) + 1)]
        for vm, size in zip(vms, load.memory_bytes, strict=True):
            note(f"{vm}: filling {exact_size(size)}")
            await cluster.create(vm, str(size), NODES[0], within_s=FILL_TIMEOUT_S)
        began_s, known = boottime(), len(await cluster.events())
        note(f"migrating for {load.seconds:g} s")
        moved = await _migrate_repeatedly(cluster, vms, load)
        ended_s = boottime()
        events = (await cluster.events())[known:]
    return heartbeat_stats(load, logs, (began_s, ended_s), moved, events)


def heartbeat_stats(
    load: Load,
    logs: Path,
    between_s: tuple[float, float],
    moved: Sequence[int],
    events: Sequence[Data],
) -> HeartbeatStats:
    """Compute the statistics for an interval from the heartbeat logs and cluster events."""
    began_s, ended_s = between_s
    downs = [event["text"] for event in events if event["id"] == EventId.NODE_REMOVED]
    gaps = sorted(read_gaps(logs, began_s, ended_s))
    silent = sum(gap > DELAY_S * THRESHOLD for gap in gaps)
    if silent:
        downs.append(f"A route was silent for the whole threshold {plural(silent, 'time')}.")
    return HeartbeatStats(
        load,
        ended_s - began_s,
        len(moved),
        sum(moved),
        len(gaps),
        percentile(gaps, 0.5),
        percentile(gaps, load.share),
        gaps[-1],
        tuple(downs),
        sum(event["id"] == EventId.QUORUM_LOST for event in events),
    )


async def _migrate_repeatedly(cluster: Cluster, vms: Sequence[str], load: Load) -> list[int]:
    """Migrate repeatedly and return the bytes sent by each completed migration.

    Errors are ignored.
    """
    moved: list[int] = []
    until_s = time.monotonic() + load.seconds
    with contextlib.suppress(TimeoutError):
        async with timeouts.timeout(load.seconds + 30.0):
            for vm in itertools.cycle(vms):
                if time.monotonic() >= until_s:
                    break
                source = (await cluster.vm(vm))["node"]
                target = NODES[(NODES.index(source) + 1) % len(NODES)]
                try:
                    record = await cluster.wait_ended(
                        await cluster.migrate(vm, target), MIGRATION_TIMEOUT_S
                    )
                except LabError:  # the control is expected to lose nodes
                    await asyncio.sleep(DELAY_S)
                else:
                    if record["outcome"] == "completed":
                        moved.append(record["wire_bytes"])
    return moved


def read_gaps(logs: Path, from_s: float, to_s: float) -> list[float]:
    """Return the gaps on all routes within the interval, in seconds."""
    gaps: list[float] = []
    for log in sorted(logs.iterdir()):
        arrivals: dict[tuple[str, str], list[float]] = {}
        for line in log.read_text().splitlines():
            at, network, sender = line.split()
            times = arrivals.setdefault((network, sender), [])
            if from_s <= float(at) <= to_s:
                times.append(float(at))
        for times in arrivals.values():
            edges = (*(times or [from_s]), to_s)  # a silent route's gap extends to the end
            gaps += [later - earlier for earlier, later in itertools.pairwise(edges)]
    if not gaps:
        raise LabError("no heartbeat was logged")
    return gaps


def as_table(title: str, stats: Mapping[str, HeartbeatStats], caption: str = "") -> Table:
    rows = []
    for name, beats in stats.items():
        gaps = [f"{gap:.3f}" for gap in (beats.median_s, beats.long_s, beats.longest_s)]
        verdict = beats.problem or verdict_text(beats.evidence, met="not affected")
        rows.append((name, str(beats.migrations), *gaps, verdict))
    headings = ("variant", "migrations", "median gap, s", "p99.9, s", "longest, s", "verdict")
    return Table(title, headings, rows, caption)


def run_benchmark(options: Options) -> PartResult:
    runs = uvloop.run(measure_with_control(options.folder, options.note))
    table = as_table("Heartbeat gaps during back-to-back migrations", runs)
    data = {name: stats.as_data() for name, stats in runs.items()}
    goals = [runs[IN_THREADS].evidence]
    return PartResult(data, [table], evidence=goals)
