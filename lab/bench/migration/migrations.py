"""Compare complete migrations in a real lab with an interleaved bare send/recv loop.

The lab has two agents, a coordinator and an idle guest with random pages. The target's memory is
populated during preparation (S3).
"""

from collections.abc import Callable
from contextlib import closing
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from agent.memory.io.guest_memory import VmMemory
from agent.memory.page_runs import all_pages
from agent.vm.io.fill import fill_memory
from lab.bench.migration.page_path import PAGE_PATH, measure, spread
from lab.cluster import make_topology, running_cluster
from lab.errors import LabError
from lab.home import Home
from protocol.names import PAGE_BYTES, Fill
from protocol.units import exact_size

NODES = ("node1", "node2")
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
    size = exact_size(memory_bytes)
    topology = make_topology(len(NODES), memory=exact_size(memory_bytes * 2), delay="1s")
    samples = []
    with (
        closing(VmMemory.create("bench-source", memory_bytes)) as source,
        closing(VmMemory.create("bench-target", memory_bytes)) as target,
    ):
        for _ in fill_memory(source, Fill.RANDOM, seed=1):
            pass
        target.populate()
        async with running_cluster(topology, Home(folder / "home")) as cluster:
            note(f"a VM of {size} on {NODES[0]}")
            await cluster.create("bench", str(memory_bytes), NODES[0])
            for number in range(rounds):
                note(f"migration {number + 1} of {rounds}")
                seconds, _ = measure(BARE, (source, target), all_pages(source.pages))
                there = NODES[(number + 1) % len(NODES)]
                record = await cluster.wait_ended(await cluster.migrate("bench", there))
                samples.append(_sample(record, memory_bytes / seconds))
    return samples


def _sample(record: dict[str, Any], bare_bytes_per_s: float) -> MigrationSample:
    if record["outcome"] != "completed":
        raise LabError(f"the measured migration ended as {record['outcome']}: {record['reason']}")
    first = record["rounds"][0]
    goodput = first["pages"] * PAGE_BYTES / first["seconds"]
    blackout = record["blackout"]
    return MigrationSample(
        goodput / bare_bytes_per_s,
        goodput,
        bare_bytes_per_s,
        sum(blackout.get(part, 0.0) for part in COPY_PARTS),
        blackout,
        record["total_s"],
    )


def as_data(samples: list[MigrationSample]) -> dict[str, Any]:
    return {
        "ratio": spread([sample.ratio for sample in samples]),
        "goodput_bytes_per_s": spread([sample.goodput_bytes_per_s for sample in samples]),
        "copy_s": spread([sample.copy_s for sample in samples]),
        "total_s": spread([sample.total_s for sample in samples]),
        "migrations": [asdict(sample) for sample in samples],
    }
