"""Evaluate comparison results against the goals."""

import statistics
from collections.abc import Callable, Sequence
from dataclasses import replace
from operator import attrgetter
from typing import Literal

from lab.bench.experiment.stats import Spread, spread_text
from lab.bench.experiment.testbed import Measurement
from lab.bench.migration.comparison_runner import CaseResult, ComparisonResult
from protocol.names import PAGE_BYTES
from tests.rigs.bench.goals import MEMORY_OVERHEAD, Goal, GoalResult

Figure = Callable[[Measurement], float | None]
TOTAL, GAP, WIRE = attrgetter("total_s"), attrgetter("gap_s"), attrgetter("wire_bytes")
PARTS = ("pause", "last pages", "storage", "commit", "resume")
PLAIN = "QEMU plain"

ForecastKey = Literal["total_s", "wire_bytes", "blackout_s", "copy_s"]


class CaseIndex:
    """The case results of one comparison, by name."""

    def __init__(self, result: ComparisonResult) -> None:
        self.result = result
        self.by_name = {case_result.case.name: case_result for case_result in result.found}

    def row(
        self, goal: Goal, names: Sequence[str], figure: Callable[..., float | None]
    ) -> GoalResult:
        """Call `figure` with the named cases' runs of each round. All cases must have runs."""
        if missing := next(filter(None, map(self.missing_reason, names)), ""):
            return GoalResult(goal, missing=missing)
        figures = map(figure, *(self.by_name[name].runs for name in names))
        return GoalResult(goal, [value for value in figures if value is not None])

    def ratio(self, goal: Goal, ours: str, *theirs: str, of: Figure = TOTAL) -> GoalResult:
        """Divide a case's figure by the smallest of the others in the same round."""

        def divide(run: Measurement, *others: Measurement) -> float | None:
            mine, best = of(run), min(of(other) or 0.0 for other in others)
            return mine / best if mine and best else None

        return self.row(goal, [ours, *theirs], divide)

    def ratio_note(self, text: str, ours: str, *theirs: str, of: Figure = TOTAL) -> str:
        figures = self.ratio(Goal(text, 1.0), ours, *theirs, of=of).figures
        return f"{text}: {Spread.of(figures)} x" if figures else ""

    def missing_reason(self, name: str) -> str:
        """Return why the case has no result, or an empty string."""
        case_result = self.by_name[name]
        return case_result.missing or ("" if case_result.runs else "it was not measured")

    def describe(self, figure: Figure, unit: str, factor: float = 1.0, *names: str) -> str:
        """Format a metric of the named cases or of all, or the reason why it is missing."""
        texts = []
        for name in names or self.by_name:
            spread = self.by_name[name].spread(figure)
            text = f"{spread.scaled(factor)} {unit}" if spread else "none"
            texts.append(f"{name}: {self.missing_reason(name) or text}")
        return "; ".join(texts)

    def blackout_row(self, goal: Goal, figure: Figure = attrgetter("blackout_s")) -> GoalResult:
        """Return the first case's blackout in ms, with its parts and the CPU steal as notes."""
        name, runs = self.result.found[0].case.name, self.result.found[0].runs

        def blackout_ms(run: Measurement) -> float | None:
            seconds = figure(run)
            return seconds * 1e3 if seconds is not None and run.blackout_s else None

        row = self.row(goal, [name], blackout_ms)
        if not row.figures:
            return row
        parts = {key: [run.parts.get(key, 0.0) for run in runs] for key in PARTS}
        return row.with_notes(
            f"whole: {spread_text((run.blackout_s for run in runs), 1e3)} ms",
            *(f"{key}: {spread_text(values, 1e3)} ms" for key, values in parts.items()),
            f"CPU steal: {spread_text((run.stolen_share for run in runs), 100)} %",
        )


def total_rows(index: CaseIndex) -> list[GoalResult]:
    ours, fastest, checked, *qemu = index.by_name
    theirs = [name for name in qemu if not index.missing_reason(name)] or [PLAIN]
    total = Goal(
        "total time, 2 streams, zero pages, no checksums, beside QEMU's best pre-copy", 0.75
    )
    processor = Goal("CPU of both sides, zero pages and checksums, beside QEMU plain", 0.7)
    return [
        index.ratio(total, fastest, *theirs).with_notes(
            index.ratio_note("with checksums", checked, *theirs), index.describe(TOTAL, "s")
        ),
        index.ratio(processor, ours, PLAIN, of=attrgetter("cpu_s")).with_notes(
            index.describe(attrgetter("cpu_s_per_gib"), "s/GiB", 1.0, ours, PLAIN)
        ),
        *(_memory_row(index, ours, side) for side in ("source", "target")),
    ]


def _memory_row(index: CaseIndex, ours: str, side: str) -> GoalResult:
    goal = replace(MEMORY_OVERHEAD, name=f"memory of the {side}'s agent over its VM's")
    anonymous = index.by_name[ours].spread(lambda run: run.over_bytes[f"{side}, anonymous"])
    libraries = "" if anonymous is None else f"without libraries: {anonymous.scaled(2**-20)} MiB"
    return index.row(goal, [ours], lambda run: run.over_bytes[side] / 2**20).with_notes(libraries)


def blackout_rows(index: CaseIndex) -> list[GoalResult]:
    def without_commit(run: Measurement) -> float:
        return run.blackout_s - run.parts.get("commit", 0.0)

    ours, linux, minimal, default = index.by_name
    goal = Goal("blackout without the flush of S11, guest at 20 MB/s over 64 MiB", 5.0, "ms")
    gap = Goal("the guest's gap, S11 and all, beside a Linux in QEMU with a limit of 5 ms", 0.3)
    return [
        index.blackout_row(goal, lambda run: run.blackout_s - run.flush_s).with_notes(
            index.describe(attrgetter("flush_s"), "ms for the flush", 1e3, ours),
            index.describe(without_commit, "ms without the commit", 1e3, ours),
        ),
        index.ratio(gap, ours, linux, of=GAP).with_notes(
            index.ratio_note("vs. the smallest guest", ours, minimal, of=GAP),
            index.ratio_note("vs. its default", ours, default, of=GAP),
            index.describe(GAP, "ms", 1e3),
        ),
    ]


def post_copy_rows(index: CaseIndex) -> list[GoalResult]:
    ours, minimal, linux = index.by_name
    gap = Goal("post-copy: gap beside that of a Linux in QEMU", 0.5)
    total = Goal("post-copy: total beside QEMU's", 0.75)
    return [
        index.blackout_row(Goal("post-copy: blackout", 5.0, "ms")),
        index.ratio(gap, ours, linux, of=GAP).with_notes(
            index.ratio_note("vs. the smallest guest", ours, minimal, of=GAP),
            index.describe(GAP, "ms", 1e3),
        ),
        index.ratio(total, ours, minimal).with_notes(index.describe(TOTAL, "s")),
    ]


def fast_rows(index: CaseIndex) -> list[GoalResult]:
    row = index.blackout_row(Goal("blackout, guest at 1 GB/s over 512 MiB", 15.0, "ms"))
    return [row.with_notes(index.describe(lambda run: len(run.rounds), "rounds"))]


def text_rows(index: CaseIndex) -> list[GoalResult]:
    goal = Goal("text over 1 Gbit/s: packed so much faster", 2.5, at_least=True)
    two = index.ratio_note("with 2 streams", "off", "auto, 2 streams")
    notes = two, index.describe(TOTAL, "s"), index.describe(WIRE, "MB", 1e-6)
    return [index.ratio(goal, "off", "auto").with_notes(*notes)]


def random_rows(index: CaseIndex) -> list[GoalResult]:
    goal = Goal("random memory over 1 Gbit/s: packed beside off", 1.03)
    return [index.ratio(goal, "auto", "off")]


def delta_rows(index: CaseIndex) -> list[GoalResult]:
    def share(run: Measurement) -> float | None:
        raw_bytes = sum(row["pages"] for row in run.rounds[1:]) * PAGE_BYTES
        return sum(row["wire_bytes"] for row in run.rounds[1:]) / raw_bytes if raw_bytes else None

    goal = Goal("deltas of hot pages, 64 bytes changed: bytes of later rounds beside raw", 0.15)
    notes = index.describe(WIRE, "MB", 1e-6), index.describe(TOTAL, "s")
    return [index.row(goal, ["delta"], share).with_notes(*notes)]


def forecast_rows(index: CaseIndex) -> list[GoalResult]:
    """Return the prediction errors over all workloads. Blackouts under 50 ms are excluded."""
    rows = []
    figures: tuple[tuple[str, ForecastKey, str, float, float], ...] = (
        ("total", "total_s", "whole_s", 0.1, 0.0),
        ("bytes", "wire_bytes", "wire_bytes", 0.1, 0.0),
        ("blackout over 50 ms", "blackout_s", "blackout_s", 0.2, 0.05),
        ("copy time", "copy_s", "total_s", 0.1, 0.0),
    )
    for name, key, of, limit, from_s in figures:
        errors, each = list[float](), list[str]()
        for case_result in index.result.found:
            all_of = [_error(run, key, getattr(run, of), from_s) for run in case_result.runs]
            some = [error for error in all_of if error is not None]
            errors += some
            each += [f"{case_result.case.name}: {Spread.of(some)}"] if some else []
            each += (
                [f"{case_result.case.name}: {case_result.missing}"] if case_result.missing else []
            )
        missing = "" if errors else "no migration had such a prediction"
        goal = Goal(f"forecast: error of {name}", limit)
        rows.append(
            GoalResult(
                goal, errors, missing, "; ".join(each), incomplete=_without_runs(index.result.found)
            )
        )
    outside = [
        float(not setup["least"] <= run.whole_s - run.total_s <= setup["most"])
        for case_result in index.result.found
        for run in case_result.runs
        if run.predicted and (setup := run.predicted.get("setup_s"))
    ]
    if outside:
        goal = Goal("forecast: share of preparations outside their range", 0.2)
        rows.append(GoalResult(goal, [statistics.mean(outside)], "", f"{len(outside)} migrations"))
    return rows


def _without_runs(cases: Sequence[CaseResult]) -> str:
    """Name the cases of a goal that were not measured, because the others say nothing of them."""
    names = [case_result.case.name for case_result in cases if not case_result.runs]
    return f"there are no runs of {'; '.join(names)}" if names else ""


def _error(run: Measurement, key: ForecastKey, measured: float, from_s: float) -> float | None:
    values = run.predicted.get(key) if run.predicted else None
    if not values or not measured or (from_s and measured < from_s):
        return None
    return float(abs(values - measured) / values)


def verify_rows(index: CaseIndex) -> list[GoalResult]:
    """Return the verification results.

    A mismatch fails the migration, so every failure counts, even if its retry succeeded.
    """
    cases = index.result.found
    failed = [
        f"{case_result.case.name}: {reason}"
        for case_result in cases
        for reason in case_result.failures
    ]
    values = [float(run.verified is True) for case_result in cases for run in case_result.runs]
    values += [0.0] * len(failed)
    goal = Goal("both memories alike at the switch", 1.0, "of all", at_least=True, worst=True)
    return [
        GoalResult(
            goal, values, "it was not measured", "; ".join(failed), incomplete=_without_runs(cases)
        ),
        _memory_of_all(cases),
    ]


def _memory_of_all(cases: Sequence[CaseResult]) -> GoalResult:
    """Return the agents' memory overhead over all cases except those with a requested delta
    cache.
    """
    plain = [case_result for case_result in cases if "delta" not in case_result.case.options]
    over = [
        (run.max_overhead_mib, case_result.case.name)
        for case_result in plain
        for run in case_result.runs
    ]
    goal = replace(MEMORY_OVERHEAD, name=f"{MEMORY_OVERHEAD.name}, all cases without deltas")
    most = f"highest in {max(over)[1]}" if over else ""
    return GoalResult(
        goal, [mib for mib, _ in over], "it was not measured", most, incomplete=_without_runs(plain)
    )


EVALUATORS: dict[str, Callable[[CaseIndex], list[GoalResult]]] = {
    "total": total_rows,
    "blackout": blackout_rows,
    "post-copy": post_copy_rows,
    "fast-writer": fast_rows,
    "text": text_rows,
    "random": random_rows,
    "delta": delta_rows,
    "forecast": forecast_rows,
    "verify": verify_rows,
}
