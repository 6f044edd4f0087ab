"""The results that a run has, and how each is shown."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from lab.experiment.stats import Spread, format_number

Run = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Result:
    """How one of the results of a run is shown."""

    heading: str
    noun: str
    unit: str = ""
    """Empty for a count."""

    scale: float = 1.0
    is_cost: bool = True
    """Less is better."""

    @property
    def label(self) -> str:
        return f"{self.heading}, {self.unit}" if self.unit else self.heading

    def median_text(self, values: Sequence[float]) -> str:
        median = Spread.of(values).median * self.scale
        return f"{format_number(median)} {self.unit}" if self.unit else f"{median:,.10g}"


RESULTS = {
    "copy_s": Result("copy", "copy time", "s"),
    "total_s": Result("total", "total time", "s"),
    "prepare_s": Result("preparation", "preparation time", "s"),
    "blackout_s": Result("blackout", "blackout", "ms", 1e3),
    "lost_work_s": Result("lost work", "guest's lost work", "ms", 1e3),
    "wire_bytes": Result("sent", "data sent", "MB", 1e-6),
    "pages": Result("pages sent", "number of pages sent"),
    "rounds": Result("rounds", "number of rounds"),
    "gap_s": Result("guest's gap", "guest's gap", "ms", 1e3),
    "cpu_s": Result("CPU time", "CPU time", "s"),
    "competing_share": Result(
        "other traffic", "competing traffic that arrived", "%", 100, is_cost=False
    ),
    "outage_s": Result("outage", "outage", "s"),
    "detection_s": Result("detection", "detection time", "s"),
    "recovery_s": Result("recovery", "recovery time", "s"),
    "client_wait_s": Result("clients' wait", "clients' longest wait", "ms", 1e3),
    "dropped_connections": Result("dropped", "number of dropped connections"),
    "disk_bytes_per_s": Result(
        "disk throughput", "disks' write throughput", "MB/s", 1e-6, is_cost=False
    ),
    "disk_latency_s": Result("disk latency", "disks' mean latency", "ms", 1e3),
    "disk_stall_s": Result("disk stall", "disks' longest stall", "ms", 1e3),
}


def of_case(runs: Sequence[Run], case: str) -> list[Run]:
    return [run for run in runs if run["case"] == case]


def values(runs: Sequence[Run], result: str) -> list[float]:
    return [run[result] for run in runs if run.get(result) is not None]


def with_copy_time(run: Run) -> Run:
    """Add `copy_s` to a run of release 0.4.0 or before, if its rounds determine it."""
    rounds = run.get("each_round")
    # The blackout of a verified run includes the verification, whose time was not stored.
    if "copy_s" in run or not rounds or run.get("verified") is not None:
        return run
    is_post_copy = rounds[-1].get("awaited_pages") or rounds[-1]["seconds"] > run["blackout_s"]
    outside_blackout = rounds if is_post_copy else rounds[:-1]
    return {**run, "copy_s": sum(row["seconds"] for row in outside_blackout) + run["blackout_s"]}
