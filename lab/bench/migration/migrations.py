"""Compare complete migrations in a real lab with an interleaved bare send/recv loop.

The lab has two agents, a coordinator and an idle guest with random pages. The target's memory is
populated during preparation (S3).
"""

from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import uvloop

from agent.memory.page_runs import all_pages
from lab.bench.benchmark import Options, PartResult
from lab.bench.experiment.case import Case
from lab.bench.experiment.stats import Spread, spread_text
from lab.bench.experiment.testbed import VM, Testbed, migrate, total_s, two_nodes
from lab.bench.migration.page_path import PAGE_PATH, measure, memory_pair
from lab.report.page import Table
from protocol.api.attempts import Attempt
from protocol.names import PAGE_BYTES
from protocol.units import exact_size, plural

COPY_PARTS = ("pause", "last pages")
"""The blackout parts that are copying. The rest is verification, commit and resume."""

BARE = PAGE_PATH[0]


@dataclass(frozen=True, slots=True)
class MigrationSample:
    """One migration: its round 0 goodput relative to the bare loop, and its blackout parts."""

    ratio: float
    goodput_bytes_per_s: float
    bare_bytes_per_s: float
    copy_s: float
    blackout: dict[str, float]
    total_s: float


async def measure_migrations(
    memory_bytes: int, rounds: int, folder: Path, note: Callable[[str], None]
) -> list[MigrationSample]:
    """Migrate an idle VM back and forth `rounds` times, running the bare loop before each."""
    samples, case = [], Case("idle", memory_bytes)
    with memory_pair(memory_bytes) as ends:
        async with Testbed(two_nodes(memory_bytes), folder) as testbed:
            cluster = await testbed.prepare(case)
            for number in range(rounds):
                note(f"migration {number + 1} of {rounds}")
                seconds, _ = measure(BARE, ends, all_pages(ends[0].pages))
                samples.append(_sample(await migrate(cluster, VM), memory_bytes / seconds))
    return samples


def _sample(record: Attempt, bare_bytes_per_s: float) -> MigrationSample:
    first, parts = record["rounds"][0], record["blackout"]
    goodput = first["pages"] * PAGE_BYTES / first["seconds"]
    copy_s = sum(parts.get(part, 0.0) for part in COPY_PARTS)
    return MigrationSample(
        ratio=goodput / bare_bytes_per_s,
        goodput_bytes_per_s=goodput,
        bare_bytes_per_s=bare_bytes_per_s,
        copy_s=copy_s,
        blackout=parts,
        total_s=total_s(record),
    )


def as_data(samples: list[MigrationSample]) -> dict[str, Any]:
    rows = [asdict(sample) for sample in samples]
    keys = ("ratio", "goodput_bytes_per_s", "copy_s", "total_s")
    spreads = {key: Spread.of(row[key] for row in rows).as_data() for key in keys}
    return {**spreads, "migrations": rows}


def as_table(title: str, samples: list[MigrationSample]) -> Table:
    figures = {
        "round 0, GB/s": [move.goodput_bytes_per_s / 1e9 for move in samples],
        "bare loop, GB/s": [move.bare_bytes_per_s / 1e9 for move in samples],
        "ratio": [move.ratio for move in samples],
        "copy part of the blackout, ms": [move.copy_s * 1e3 for move in samples],
        "blackout, ms": [sum(move.blackout.values()) * 1e3 for move in samples],
        "whole migration, s": [move.total_s for move in samples],
    }
    rows = [(name, spread_text(values)) for name, values in figures.items()]
    return Table(title, ("what", "figure"), rows, "median (min to max)")


def run_benchmark(options: Options) -> PartResult:
    samples = uvloop.run(
        measure_migrations(options.memory_bytes, options.rounds, options.folder, options.note)
    )
    pages = f"{exact_size(options.memory_bytes)} of random pages, {plural(options.rounds, 'round')}"
    table = as_table(f"Migrations of an idle guest with {pages}", samples)
    return PartResult(as_data(samples), [table])
