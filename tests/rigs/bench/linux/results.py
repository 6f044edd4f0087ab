"""The variants and samples of the benchmark, and their tables."""

from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, Literal

from lab.bench.experiment.qemu.qmp import DEFAULTS, MULTIFD, QemuConfig
from lab.bench.experiment.stats import Spread
from lab.report.page import Table
from tests.rigs.bench.goals import Goal, GoalResult

IDLE, REDIS = LOADS = ("idle", "redis")


@dataclass(frozen=True, slots=True)
class Variant:
    """A way to migrate: QEMU's with `qemu`, or else hvlab's with the request fields `options`."""

    name: str
    qemu: QemuConfig | None = None
    options: dict[str, Any] = field(default_factory=dict)
    compares: bool = False
    """Dirty pages are found by comparison, instead of by the kernel."""


OURS = Variant("hvlab")
OURS_TIGHT = Variant("hvlab, 20 ms", options={"policy": "downtime", "downtime": "20ms"})
OURS_COMPARING = Variant("hvlab, comparing", compares=True)
OURS_LARGE = Variant("hvlab, 2 GiB")
ENGINE = Variant(
    "hvlab, no checksums, 2 streams", options={"checksum": False, "streams": MULTIFD.streams}
)
ENGINE_TIGHT = Variant(
    "hvlab, no checksums, 20 ms", options={"checksum": False, **OURS_TIGHT.options}
)
THEIRS_DEFAULT = Variant(DEFAULTS.name, DEFAULTS)
THEIRS = Variant(MULTIFD.name, MULTIFD)
THEIRS_TIGHT = Variant("QEMU, 20 ms", QemuConfig("QEMU, 20 ms", downtime_ms=20))
THEIRS_LARGE = Variant(f"{MULTIFD.name}, 2 GiB", MULTIFD)
SMALL = (
    THEIRS_DEFAULT,
    OURS,
    THEIRS,
    ENGINE,
    OURS_TIGHT,
    THEIRS_TIGHT,
    ENGINE_TIGHT,
    OURS_COMPARING,
)
LARGE = (OURS_LARGE, THEIRS_LARGE)
VARIANTS = (*SMALL, *LARGE)

GOALS = (
    ("transfer time vs. QEMU multifd", 0.9, OURS, THEIRS, "transfer, s"),
    ("client's gap vs. QEMU, both 20 ms", 1.1, OURS_TIGHT, THEIRS_TIGHT, "client's gap, ms"),
    ("blackout vs. QEMU, both 20 ms", 1.5, OURS_TIGHT, THEIRS_TIGHT, "blackout, ms"),
    ("transfer time vs. QEMU multifd, 2 GiB", 0.5, OURS_LARGE, THEIRS_LARGE, "transfer, s"),
    (
        "transfer time, comparing vs. the kernel's tracking",
        2.0,
        OURS_COMPARING,
        OURS,
        "transfer, s",
    ),
    ("as a user runs each: from the request", 1.0, OURS, THEIRS_DEFAULT, "from the request, s"),
    ("engines: transfer time without the commit", 1.0, ENGINE, THEIRS, "total without commit"),
    (
        "engines: blackout without the commit, both 20 ms",
        1.5,
        ENGINE_TIGHT,
        THEIRS_TIGHT,
        "blackout without commit",
    ),
)
"""Each has a name, the highest ratio, the measured variant, its baseline and a key of `FIGURES`."""


@dataclass(frozen=True, slots=True)
class Migrated:
    """What the migrating program measured.

    `total_s` runs from when the target is ready to receive until the guest runs there, and
    `prepare_s` precedes it. `forecast_errors` has predicted / measured - 1 for each figure.
    """

    total_s: float
    prepare_s: float
    blackout_s: float
    wire_bytes: int
    forecast_errors: dict[str, float] = field(default_factory=dict)
    blackout_parts: dict[str, float] = field(default_factory=dict)

    @property
    def commit_s(self) -> float:
        """The wait for the cluster's decision on the new owner. QEMU alone makes none."""
        return self.blackout_parts.get("commit", 0.0)


@dataclass(frozen=True, slots=True)
class Sample:
    """One migration. `gap_s` is the client's longest wait, and `usual_gap_s` that just before."""

    load: str
    variant: str
    round: int
    migrated: Migrated
    gap_s: float
    usual_gap_s: float


Figure = Callable[[Sample], float]
COLUMNS: dict[str, Figure] = {
    "transfer, s": lambda sample: sample.migrated.total_s,
    "preparation, s": lambda sample: sample.migrated.prepare_s,
    "wire, MB": lambda sample: sample.migrated.wire_bytes / 1e6,
    "blackout, ms": lambda sample: sample.migrated.blackout_s * 1e3,
    "client's gap, ms": lambda sample: sample.gap_s * 1e3,
    "usual gap, ms": lambda sample: sample.usual_gap_s * 1e3,
    "from the request, s": lambda sample: sample.migrated.prepare_s + sample.migrated.total_s,
    "commit, ms": lambda sample: sample.migrated.commit_s * 1e3,
}
FIGURES: dict[str, Figure] = {
    **COLUMNS,
    "total without commit": lambda sample: sample.migrated.total_s - sample.migrated.commit_s,
    "blackout without commit": lambda sample: sample.migrated.blackout_s - sample.migrated.commit_s,
}
FORECASTS: dict[Literal["total_s", "wire_bytes", "blackout_s"], str] = {
    "total_s": "transfer time",
    "wire_bytes": "bytes",
    "blackout_s": "blackout",
}
CAPTION = (
    "Median (min to max). transfer: from when the target is ready until the guest runs there; "
    "preparation: starting the target; blackout: as reported by the migrating program; client's "
    "gap: the longest wait of a Redis client; usual gap: the same before the migration; commit: "
    "the part of transfer and blackout in which the cluster stores the new owner."
)


@dataclass(slots=True)
class LinuxResult:
    """All samples. `failures` describes the migrations that gave none."""

    title: str
    samples: list[Sample] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)

    def of(self, load: str, variant: Variant) -> list[Sample]:
        return [
            sample
            for sample in self.samples
            if (sample.load, sample.variant) == (load, variant.name)
        ]

    def goals(self) -> list[GoalResult]:
        return [
            GoalResult(
                Goal(f"{name}, {load}", limit),
                _paired_ratios(self.of(load, ours), self.of(load, theirs), FIGURES[column]),
                missing="no round has both migrations",
            )
            for load in LOADS
            for name, limit, ours, theirs, column in GOALS
        ]

    def tables(self) -> list[Table]:
        groups = [
            (f"{load}: {variant.name}", samples)
            for load in LOADS
            for variant in VARIANTS
            if (samples := self.of(load, variant))
        ]
        measured = [
            (name, *(str(Spread.of(map(figure, samples))) for figure in COLUMNS.values()))
            for name, samples in groups
        ]
        forecasts = [
            (name, *(_forecast_cell(samples, key) for key in FORECASTS))
            for name, samples in groups
            if any(sample.migrated.forecast_errors for sample in samples)
        ]
        return [
            Table(self.title, ("case", *COLUMNS), measured, " ".join((CAPTION, *self.failures))),
            Table(
                "Error of hvlab's forecast, %",
                ("case", *FORECASTS.values()),
                forecasts,
                "Predicted relative to measured. Total time includes preparation and cleanup.",
            ),
            Table(
                "Ratios within each round",
                ("goal", "wanted", "measured", "rounds", "result"),
                [goal.cells[:5] for goal in self.goals()],
            ),
        ]

    def as_data(self) -> dict[str, Any]:
        return {
            "title": self.title,
            "goals": [goal.as_data() for goal in self.goals()],
            "samples": [asdict(sample) for sample in self.samples],
            "failures": self.failures,
        }


def _paired_ratios(ours: Sequence[Sample], theirs: Sequence[Sample], figure: Figure) -> list[float]:
    baseline = {sample.round: figure(sample) for sample in theirs}
    return [
        figure(sample) / baseline[sample.round] for sample in ours if baseline.get(sample.round)
    ]


def _forecast_cell(samples: Sequence[Sample], key: str) -> str:
    errors = [sample.migrated.forecast_errors.get(key) for sample in samples]
    known = [error * 100 for error in errors if error is not None]
    return str(Spread.of(known)) if known else ""
