"""Measure what old migration records cost: migrations, the coordinator's memory and its start.

Three labs of two nodes differ only in the number of old records in their stores. Each round
restarts every coordinator and then migrates in the labs alternately, so each ratio compares
figures that were taken within seconds of each other.
"""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from statistics import median
from typing import Any

import uvloop

from cli.errors import CliError
from coordinator.history.io.pages import read_counter
from coordinator.store.interface import ROWS_MAX, Put, Store, Txn
from coordinator.store.io.sqlite import STORE, SqliteStore
from coordinator.store.rows import COUNTER, EVENTS, CounterRow, attempt_key, event_key
from lab.bench.benchmark import (
    Options,
    PartResult,
    goal_evidence,
)
from lab.bench.experiment import testbed
from lab.bench.experiment.stats import Note, Spread, format_number, ratios
from lab.bench.experiment.testbed import blackout_s, total_s
from lab.common.polling import until
from lab.deploy.cluster import POLL_INTERVAL_S, Cluster, make_topology, running_cluster
from lab.deploy.supervisor import restart_coordinator
from lab.process.home import Home
from lab.process.spawn import terminate
from lab.report.page import Table
from protocol.api.attempts import Attempt
from protocol.io.clock import boottime
from protocol.names import AttemptId

NODES = ("node1", "node2")
VM, VM_MEMORY = "bench", "16MiB"
MIGRATION_RATIO_MAX, START_RATIO_MAX = 1.2, 1.5
STOP_TIMEOUT_S, START_TIMEOUT_S, SUMMARY_TIMEOUT_S = 10.0, 60.0, 180.0
LOADED_POLL_S = 0.002
SUMMARY_STORED = "summary-stored"
"""The event of the coordinator's log line that ends its first scan of the old records."""


@dataclass(frozen=True, slots=True)
class Size:
    """The numbers of old records, and of migrations per lab and round."""

    few: int = 5_000
    many: int = 50_000
    rounds: int = 5
    migrations: int = 20


FULL = Size()


@dataclass(slots=True)
class Samples:
    """One lab's figures, one for each round. `first_start_s` is that without a summary row."""

    records: int
    first_start_s: float = 0.0
    total_s: list[float] = field(default_factory=list)
    blackout_s: list[float] = field(default_factory=list)
    start_s: list[float] = field(default_factory=list)
    peak_bytes: list[float] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Comparison:
    """One figure with many records against the same with fewer, round by round."""

    name: str
    baseline_records: int
    baseline: Spread
    aged: Spread
    ratio: Spread
    limit: float
    rounds: int

    @property
    def holds(self) -> bool:
        return self.ratio.median <= self.limit


@dataclass(frozen=True, slots=True)
class HistoryResult:
    none: Samples
    few: Samples
    many: Samples

    @property
    def comparisons(self) -> list[Comparison]:
        figures = (
            ("migration, total, ms", "total_s", 1e3, self.none, MIGRATION_RATIO_MAX),
            ("migration, blackout, ms", "blackout_s", 1e3, self.none, MIGRATION_RATIO_MAX),
            ("coordinator, peak MiB", "peak_bytes", 2**-20, self.few, START_RATIO_MAX),
            ("coordinator, start, ms", "start_s", 1e3, self.few, START_RATIO_MAX),
        )
        return [
            Comparison(
                name,
                baseline.records,
                Spread.of(getattr(baseline, figure)).scaled(scale),
                Spread.of(getattr(self.many, figure)).scaled(scale),
                Spread.of(ratios(getattr(self.many, figure), getattr(baseline, figure))),
                limit,
                rounds=len(getattr(self.many, figure)),
            )
            for name, figure, scale, baseline, limit in figures
        ]

    def as_data(self) -> dict[str, Any]:
        comparisons = [
            {
                "name": comparison.name,
                "ratio": comparison.ratio.as_data(),
                "limit": comparison.limit,
                "holds": comparison.holds,
            }
            for comparison in self.comparisons
        ]
        return {**asdict(self), "comparisons": comparisons}


async def add_old_records(store: Store, count: int) -> None:
    """Append `count` copies of the newest attempt and of its events. No coordinator may lead."""
    term, counter = await store.take_term(1, "benchmark"), await read_counter(store)
    attempt = (await store.get(attempt_key(AttemptId(counter.attempts)))).value
    assert attempt is not None, "the lab has migrated once"
    recent = await store.range(EVENTS, event_key(max(0, counter.events - 100)))
    events = [row.value for row in recent if row.value and row.value["attempt"] == attempt["id"]]

    def rows() -> Iterator[Put]:
        index = counter.events
        for number in range(counter.attempts + 1, counter.attempts + count + 1):
            yield Put(attempt_key(AttemptId(number)), {**attempt, "id": number})
            for event in events:
                index += 1
                yield Put(event_key(index), {**event, "attempt": number})
        yield Put(COUNTER, CounterRow(index, counter.attempts + count).data())

    batch: list[Put] = []
    for put in rows():
        batch.append(put)
        if len(batch) == ROWS_MAX or put.key == COUNTER:
            await store.transact(Txn(term, puts=tuple(batch)))
            batch.clear()


async def restart(cluster: Cluster, old_records: int = 0) -> float:
    """Restart the coordinator, with so many more records, and wait until the nodes are back.

    Return the seconds from the start of the process until the API answers from the store's rows.
    """
    coordinator = cluster.lab.coordinators[0]
    await terminate([coordinator.process], STOP_TIMEOUT_S)
    if old_records:
        store = await SqliteStore.open(cluster.lab.state_dir / coordinator.name / STORE)
        try:
            await add_old_records(store, old_records)
        finally:
            await store.close()

    async def is_loaded() -> bool | None:
        with contextlib.suppress(CliError):
            return bool(await cluster.api.attempts(limit=1)) or None
        return None

    async def is_ready() -> bool | None:
        nodes = await cluster.api.nodes()
        is_up = all(node["state"] == "Up" and node["connected"] for node in nodes)
        return (is_up and (await cluster.api.get("/status"))["leader"] is not None) or None

    began_s = boottime()
    cluster.lab = await restart_coordinator(cluster.lab, ready_within_s=START_TIMEOUT_S)
    await until("the coordinator did not load its store", is_loaded, START_TIMEOUT_S, LOADED_POLL_S)
    took_s = boottime() - began_s
    await until("the nodes did not reconnect", is_ready, START_TIMEOUT_S)
    await cluster.wait_online(VM)
    return took_s


async def migrate(cluster: Cluster) -> Attempt:
    """Migrate the VM to the other node, and return the record."""
    await cluster.wait_online(VM)
    return await testbed.migrate(cluster, VM, every_s=POLL_INTERVAL_S)


async def _wait_for_summary(cluster: Cluster) -> None:
    log = cluster.lab.log_path(cluster.lab.coordinators[0].name)

    async def is_stored() -> bool | None:
        return SUMMARY_STORED in log.read_text(errors="replace") or None

    await until("the coordinator did not summarize its records", is_stored, SUMMARY_TIMEOUT_S, 0.2)


def _peak_bytes(cluster: Cluster) -> int:
    status = Path(f"/proc/{cluster.lab.coordinators[0].pid}/status").read_text(errors="replace")
    line = next(line for line in status.splitlines() if line.startswith("VmHWM:"))
    return int(line.split()[1]) * 1024


async def _measure_round(labs: Sequence[tuple[Cluster, Samples]], migrations: int) -> None:
    for cluster, samples in labs:
        samples.start_s.append(await restart(cluster))
        await migrate(cluster)  # the first after a start runs code for the first time
    records: list[list[Attempt]] = [[] for _ in labs]
    for _ in range(migrations):
        for (cluster, _), lab_records in zip(labs, records, strict=True):
            lab_records.append(await migrate(cluster))
    for (cluster, samples), lab_records in zip(labs, records, strict=True):
        samples.total_s.append(median(total_s(record) for record in lab_records))
        samples.blackout_s.append(median(blackout_s(record) for record in lab_records))
        samples.peak_bytes.append(_peak_bytes(cluster))


async def measure_history(folder: Path, note: Note, size: Size = FULL) -> HistoryResult:
    """Run the benchmark with its labs in `folder`. `few` must be at least 200."""
    result, home = (
        HistoryResult(Samples(0), Samples(size.few), Samples(size.many)),
        Home.temporary(folder),
    )
    async with contextlib.AsyncExitStack() as stack:
        labs = []
        for name in ("none", "few", "many"):
            samples: Samples = getattr(result, name)
            note(f"starting a lab with {samples.records:,} old records")
            topology = make_topology(len(NODES), name=name, memory="256MiB", delay="1s")
            cluster = await stack.enter_async_context(running_cluster(topology, home))
            await cluster.create(VM, VM_MEMORY, NODES[0])
            await migrate(cluster)
            samples.first_start_s = await restart(cluster, samples.records)
            if samples.records:
                await _wait_for_summary(cluster)
            labs.append((cluster, samples))
        for number in range(size.rounds):
            note(f"round {number + 1} of {size.rounds}")
            shift = number % len(labs)
            await _measure_round(labs[shift:] + labs[:shift], size.migrations)
    return result


def as_table(result: HistoryResult) -> Table:
    few, many, rows = result.few, result.many, []
    for comparison in result.comparisons:
        cells = (
            str(comparison.aged),
            str(comparison.baseline),
            f"{comparison.baseline_records:,}",
            str(comparison.ratio),
        )
        rows.append(
            (
                comparison.name,
                *cells,
                f"{comparison.limit:g}: {'met' if comparison.holds else 'missed'}",
            )
        )
    caption = (
        f"First start, before the records are summarized: {format_number(many.first_start_s)} s; "
        f"with {few.records:,} records, {format_number(few.first_start_s)} s."
    )
    headings = ("figure", "aged", "baseline", "its records", "ratio", "target")
    return Table(f"A store with {many.records:,} old migration records", headings, rows, caption)


def run_benchmark(options: Options) -> PartResult:
    result = uvloop.run(measure_history(options.folder, options.note, Size(rounds=options.rounds)))
    goals = [
        goal_evidence(each.name, each.rounds, "rounds", is_met=each.holds)
        for each in result.comparisons
    ]
    return PartResult(result.as_data(), [as_table(result)], evidence=goals)
