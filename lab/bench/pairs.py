"""Compares two things in interleaved rounds, and gives the ratios as goals."""

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from lab.bench.experiment.probe import resident
from lab.bench.experiment.stats import Note, Spread, interleaved, ratios
from lab.process.home import LabRecord
from tests.rigs.bench.goals import Goal, GoalResult

T = TypeVar("T")
Figures = tuple[float, ...]

MIB = 1 << 20


async def interleave_pair(
    ours: Callable[[], Awaitable[T]],
    baseline: Callable[[], Awaitable[T]],
    rounds: int,
    name: str,
    note: Note,
) -> tuple[list[T], list[T]]:
    samples: tuple[list[T], list[T]] = [], []
    for _, side in interleaved((0, 1), rounds, note, name):
        samples[side].append(await (ours, baseline)[side]())
    return samples


def ratio_rows(
    name: str,
    figures: Sequence[str],
    limit: float,
    unit: str,
    ours: Sequence[Figures],
    baseline: Sequence[Figures],
) -> list[GoalResult]:
    columns = zip(figures, zip(*ours, strict=True), zip(*baseline, strict=True), strict=True)
    return [
        GoalResult(
            Goal(f"{name}: {figure}", limit),
            ratios(mine, theirs),
            beside=f"{Spread.of(mine)} {unit} vs. {Spread.of(theirs)}",
        )
        for figure, mine, theirs in columns
    ]


def agent_memory_mib(lab: LabRecord) -> list[Figures]:
    """Return each agent's resident size, without the memory that it shares with VMs."""
    sizes = (resident(lab.node(name).process) for name in ("node1", "node2"))
    return [((size["RssAnon"] + size["RssFile"]) / MIB,) for size in sizes]
