"""The results that a run has, how each is shown, and which runs may be pooled or compared."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from lab.bench.experiment.stats import Spread, format_number
from protocol.failure_causes import POST_COPY_UNAVAILABLE
from protocol.units import plural

Run = dict[str, Any]

FELL_BACK = (
    "the migration fell back to pre-copy: post-copy needs Linux 6.7 and userfaultfd on the target "
    "(see hvlab doctor)"
)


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
    "transfer_s": Result("transfer", "transfer time", "s"),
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
    "response_p50_s": Result("median response", "median response time", "ms", 1e3),
    "response_p99_s": Result("p99 response", "response time's 99th percentile", "ms", 1e3),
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


def as_fallen_back(run: Run) -> Run:
    """Return a stored run without its figures, which are those of another policy than its own."""
    kept = {key: run[key] for key in ("case", "repeat", "dirty_tracker") if key in run}
    return kept | {"outcome": "skipped", "reason": FELL_BACK, "fallback": POST_COPY_UNAVAILABLE}


def describe_outcome(run: Run) -> str:
    """Say how a measured run ended. Empty if its operation completed and no guest restarted."""
    parts = []
    if (outcome := run.get("operation_outcome")) not in (None, "completed"):
        parts.append(f"operation {outcome}")
    if restarts := run.get("restarts"):
        parts.append(plural(restarts, "restart"))
    return ", ".join(parts)


def setback(run: Run) -> str:
    """Say what went wrong with the run's operation. Only cases that agree in this are compared.

    The restart after a fault without an operation, such as `kill`, is what that case is about.
    """
    return describe_outcome(run) if run.get("operation_outcome") else ""


def by_outcome(runs: Sequence[Run], peers: Iterable[Run] = ()) -> dict[str, list[Run]]:
    """Split the measured runs of one case into those that may be pooled.

    Releases up to 0.6.0 did not count restarts. Their runs get the fewest that another run of the
    case has, here or among `peers`.
    """
    fewest = min(values([*runs, *peers], "restarts"), default=0)
    groups: dict[str, list[Run]] = {}
    for run in runs:
        if run.get("outcome") not in ("failed", "skipped"):
            counted = {**run, "restarts": fewest} if run.get("restarts") is None else run
            groups.setdefault(describe_outcome(counted), []).append(counted)
    return dict(sorted(groups.items()))


def with_outcome(name: str, outcome: str) -> str:
    return f"{name} [{outcome}]" if outcome else name


def comparable(group: Sequence[Run], baseline: Sequence[Run]) -> list[Run]:
    """Return the runs of another case with which a group of `by_outcome` may be compared."""
    if not group:
        return []
    groups = by_outcome(baseline)
    alike = [runs for runs in groups.values() if setback(runs[0]) == setback(group[0])]
    same = groups.get(describe_outcome(group[0]), [])
    return same if same in alike else next(iter(alike), [])


def with_copy_time(run: Run) -> Run:
    """Add `copy_s` to a run of release 0.4.0 or before, if its rounds determine it."""
    rounds = run.get("each_round")
    # The blackout of a verified run includes the verification, whose time was not stored.
    if "copy_s" in run or not rounds or run.get("verified") is not None:
        return run
    is_post_copy = rounds[-1].get("faulted_pages") or rounds[-1]["seconds"] > run["blackout_s"]
    outside_blackout = rounds if is_post_copy else rounds[:-1]
    return {**run, "copy_s": sum(row["seconds"] for row in outside_blackout) + run["blackout_s"]}
