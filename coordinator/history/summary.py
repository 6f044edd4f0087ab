"""The summary row: the totals of old migration attempts, and which of them a leader must load."""

from bisect import bisect_left
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from coordinator.store.rows import AttemptRow
from coordinator.store.serialization import Data
from protocol.names import AttemptId, Outcome

SUMMARY = "history"

DURATION_BUCKETS_S = (0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0)
BLACKOUT_BUCKETS_S = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 60.0)
"""Inclusive upper bounds of the histograms' buckets. They are part of the stored format."""


@dataclass(slots=True)
class Histogram:
    """`counts` has one entry for each bound, and a last one for larger values."""

    bounds: tuple[float, ...]
    counts: list[int]
    total: float = 0.0

    @staticmethod
    def read(bounds: tuple[float, ...], data: Data | None = None) -> "Histogram":
        if data is None:
            return Histogram(bounds, [0] * (len(bounds) + 1))
        return Histogram(bounds, list(data["counts"]), data["total"])

    def add(self, value: float | None) -> None:
        if value is not None:
            self.counts[bisect_left(self.bounds, value)] += 1
            self.total += value

    def data(self) -> dict[str, Any]:
        return {"counts": list(self.counts), "total": self.total}


@dataclass(slots=True)
class Totals:
    """What the metrics count of migration attempts. The histograms cover the completed ones."""

    outcomes: Counter[str] = field(default_factory=Counter)
    wire_bytes: int = 0
    duration_s: Histogram = field(default_factory=lambda: Histogram.read(DURATION_BUCKETS_S))
    blackout_s: Histogram = field(default_factory=lambda: Histogram.read(BLACKOUT_BUCKETS_S))

    def add(self, row: AttemptRow) -> None:
        self.wire_bytes += sum(record.wire_bytes for record in row.rounds)
        if (outcome := row.final_outcome) is not None:
            self.outcomes[outcome.value] += 1
        if outcome is Outcome.COMPLETED:
            self.duration_s.add(row.total_s)
            self.blackout_s.add(row.blackout_s)

    def data(self) -> dict[str, Any]:
        return {
            "outcomes": dict(self.outcomes),
            "wire_bytes": self.wire_bytes,
            "duration_s": self.duration_s.data(),
            "blackout_s": self.blackout_s.data(),
        }

    @staticmethod
    def read(data: Data) -> "Totals":
        return Totals(
            Counter(data["outcomes"]),
            data["wire_bytes"],
            Histogram.read(DURATION_BUCKETS_S, data["duration_s"]),
            Histogram.read(BLACKOUT_BUCKETS_S, data["blackout_s"]),
        )


@dataclass(slots=True)
class Summary:
    """`totals` counts each attempt up to `through` once, except those in `uncounted`.

    Those were queued or unclosed. `failures` are the attempts that were the latest of their VMs
    and had not completed.
    """

    through: int = 0
    uncounted: set[AttemptId] = field(default_factory=set)
    totals: Totals = field(default_factory=Totals)
    failures: tuple[AttemptId, ...] = ()

    def has_counted(self, number: AttemptId) -> bool:
        return number <= self.through and number not in self.uncounted

    def add(self, row: AttemptRow) -> None:
        """Count the attempt if it is closed. Rows above `through` must come in ascending order."""
        if self.has_counted(row.id):
            return
        self.through = max(self.through, row.id)
        if row.closed:
            self.uncounted.discard(row.id)
            self.totals.add(row)
        else:
            self.uncounted.add(row.id)

    def data(self) -> dict[str, Any]:
        return {
            "through": self.through,
            "uncounted": sorted(self.uncounted),
            "totals": self.totals.data(),
            "failures": list(self.failures),
        }

    @staticmethod
    def read(data: Data | None) -> "Summary":
        if data is None:
            return Summary()
        totals = Totals.read(data["totals"])
        return Summary(data["through"], set(data["uncounted"]), totals, tuple(data["failures"]))
