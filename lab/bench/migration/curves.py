"""Measure migration time against link rate, memory size, source load and target load, one at a
time.

Each node is pinned to a dedicated CPU, which is loaded with busy-loop processes.
"""

import contextlib
import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import psutil

from lab.bench import plots
from lab.bench.figures import Spread, ratios, short
from lab.bench.migration.comparisons import Case
from lab.bench.moving import NODES, Field, Ground
from lab.bench.report import Section, Table
from lab.errors import LabError
from lab.home import LabRecord
from lab.process.procfs import family

MB = 1e6
WIRE_BYTES_PER_S = 118e6
VM_SHARE = 4
"""The requested memory is divided by this, except where memory is the varied factor."""

RATES = (59.0, 118.0, 236.0, 472.0)
MEMORY_SHARES = (0.25, 0.5, 1.0, 2.0)
PROGRAMS = (0.0, 1.0, 2.0, 4.0)
ABOUT = (
    "Points are the median migration time of an idle guest, from when the target's memory was "
    "populated, with minimum and maximum; lines are bytes divided by rate."
)
HEADS = ("factor", "at", "total, s", "bytes / rate, s", "vs. first")


@dataclass(frozen=True, slots=True)
class Cause:
    """A varied factor with its unit and values."""

    name: str
    unit: str
    values: Sequence[float]


@dataclass(slots=True)
class Curves:
    """Migration times by factor and value. `vm_bytes` is the VM size when the rate is varied."""

    vm_bytes: int
    causes: tuple[Cause, ...]
    totals_s: dict[str, dict[float, list[float]]] = field(default_factory=dict)

    def as_data(self) -> dict[str, Any]:
        return asdict(self)

    def memory_bytes(self, cause: Cause, value: float) -> int:
        """Return the VM size for a data point. CPU contention needs a long migration to show."""
        match cause.name:
            case "rate":
                return self.vm_bytes
            case "memory":
                return round(value * MB)
        return round(self.vm_bytes * max(MEMORY_SHARES))

    def reckoned_s(self, cause: Cause, value: float) -> float | None:
        """Return bytes divided by rate, or None where the link is not the bottleneck."""
        match cause.name:
            case "rate":
                return self.vm_bytes / (value * MB)
            case "memory":
                return value * MB / WIRE_BYTES_PER_S
        return None


def causes_of(vm_bytes: int) -> tuple[Cause, ...]:
    return (
        Cause("rate", "MB/s", RATES),
        Cause("memory", "MB", tuple(share * vm_bytes / MB for share in MEMORY_SHARES)),
        Cause("busy source", "programs", PROGRAMS),
        Cause("busy target", "programs", PROGRAMS),
    )


async def measured(
    memory_bytes: int, rounds: int, folder: Path, note: Callable[[str], None]
) -> Curves:
    """Measure every value of every factor, interleaved. Raise LabError on a single CPU."""
    processors = sorted(os.sched_getaffinity(0))[: len(NODES)]
    if len(processors) < len(NODES):
        raise LabError("This benchmark needs two processors, one for each node.")
    vm_bytes = memory_bytes // VM_SHARE
    found = Curves(vm_bytes, causes_of(vm_bytes))
    async with Ground(int(vm_bytes * max(MEMORY_SHARES)), folder) as ground:
        cluster = (await ground.field()).cluster
        processor_of = dict(zip(NODES, processors, strict=True))
        bind(cluster.lab, processor_of)
        for number in range(rounds):
            for cause in found.causes:
                note(f"{cause.name}, round {number + 1} of {rounds}")
                for value in cause.values if number % 2 == 0 else reversed(cause.values):
                    place = Field(cluster, found.memory_bytes(cause, value))
                    total_s = await _total_s(place, cause, value, processor_of)
                    of_cause = found.totals_s.setdefault(cause.name, {})
                    of_cause.setdefault(value, []).append(total_s)
    return found


async def _total_s(place: Field, cause: Cause, value: float, processor_of: dict[str, int]) -> float:
    """Return the total time of one migration from the first node to the second."""
    rate = {"rate": f"{value:g}MB/s", "memory": f"{WIRE_BYTES_PER_S / MB:g}MB/s"}.get(cause.name)
    case = Case(cause.name, travel={"rate": rate} if rate else {})
    busy = {"busy source": NODES[0], "busy target": NODES[1]}.get(cause.name)
    with counting(processor_of[busy], int(value)) if busy else contextlib.nullcontext():
        total_s = (await place.migrated(case)).total_s
    await place.clear()
    return total_s


def bind(lab: LabRecord, processor_of: dict[str, int]) -> None:
    """Pin each node's processes, and thus their future children, to its processor."""
    for node, processor in processor_of.items():
        leader = lab.node(node).process
        for process in (leader, *family(leader)):
            for thread in psutil.Process(process.pid).threads():
                os.sched_setaffinity(thread.id, {processor})


@contextlib.contextmanager
def counting(processor: int, programs: int) -> Iterator[None]:
    """Run `programs` busy loops on `processor`."""
    started = []
    try:
        for _ in range(programs):
            program = subprocess.Popen([sys.executable, "-S", "-c", "while True: pass"])
            started.append(program)
            os.sched_setaffinity(program.pid, {processor})
        yield
    finally:
        for program in started:
            program.kill()
            program.wait()


def section(found: Curves) -> Section:
    rows, pictures = [], []
    for cause in found.causes:
        totals = found.totals_s[cause.name]
        first = totals[cause.values[0]]
        reckoned = {value: found.reckoned_s(cause, value) for value in cause.values}
        rows += [
            (
                cause.name,
                f"{value:.3g} {cause.unit}",
                str(Spread.of(totals[value])),
                "" if (told := reckoned[value]) is None else short(told),
                str(Spread.of(ratios(totals[value], first))),
            )
            for value in cause.values
        ]
        spreads = {value: Spread.of(totals[value]) for value in cause.values}
        points = [(value, one.least, one.median, one.most) for value, one in spreads.items()]
        theory = [(value, told) for value, told in reckoned.items() if told is not None]
        line = plots.Curve(cause.name, theory, points)
        pictures.append((plots.curves([line], f"{cause.name}, {cause.unit}", "total, s"), ABOUT))
    title = "Factors in migration time"
    return Section("curves", title, [Table(title, HEADS, rows, ABOUT)], pictures)
