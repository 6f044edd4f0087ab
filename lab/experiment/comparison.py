"""Compare two saved runs, case by case, and judge whether the newer one is a regression."""

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import median
from typing import Any

from cli.errors import UsageError
from lab.experiment.disturbance import (
    best_evidence,
    measured_ratio,
    were_disturbed,
    worse_by_at_least,
)
from lab.experiment.runs import RESULTS, Run, values
from lab.experiment.saved import Saved
from lab.experiment.stats import REPEATS_MIN, Ratio
from protocol.units import plural

HEADINGS = ("case", "result", ">old", ">new", ">new / old (95 % interval)", "verdict")


class Verdict(enum.StrEnum):
    REGRESSION = "regression"
    INCONCLUSIVE = "inconclusive"
    IMPROVEMENT = "improvement"
    PASS = "pass"


@dataclass(frozen=True, slots=True)
class Row:
    case: str
    result: str
    old: Sequence[float]
    new: Sequence[float]
    ratio: Ratio | None
    verdict: Verdict
    reason: str

    def as_data(self) -> dict[str, Any]:
        return {
            "case": self.case,
            "result": self.result,
            "old": median(self.old) if self.old else None,
            "new": median(self.new) if self.new else None,
            "old_runs": len(self.old),
            "new_runs": len(self.new),
            "ratio": self.ratio and self.ratio.value,
            "interval": self.ratio and self.ratio.interval,
            "verdict": self.verdict,
            "reason": self.reason,
        }

    def cells(self) -> list[str]:
        result = RESULTS[self.result]
        medians = [result.median_text(side) if side else "-" for side in (self.old, self.new)]
        verdict = f"{self.verdict}: {self.reason}" if self.reason else self.verdict.value
        return [self.case, result.heading, *medians, str(self.ratio or "-"), verdict]


@dataclass(frozen=True, slots=True)
class Comparison:
    rows: Sequence[Row]
    threshold: float
    differences: Sequence[str]
    not_compared: Sequence[str]

    @property
    def verdict(self) -> Verdict:
        verdicts = {row.verdict for row in self.rows}
        if Verdict.REGRESSION in verdicts:
            return Verdict.REGRESSION
        return Verdict.INCONCLUSIVE if Verdict.INCONCLUSIVE in verdicts else Verdict.PASS

    @property
    def sentence(self) -> str:
        count = sum(row.verdict is self.verdict for row in self.rows)
        some = f"{count} of {plural(len(self.rows), 'result')}"
        limit = f"more than {self.threshold * 100:g} %"
        are_costs = all(RESULTS[row.result].is_cost for row in self.rows)
        rose = "rose" if are_costs else "worsened"
        risen = "risen" if are_costs else "worsened"
        if self.verdict is Verdict.REGRESSION:
            return f"Regression: {some} {rose} by {limit}."
        if self.verdict is Verdict.INCONCLUSIVE:
            return f"Inconclusive: {some} may or may not have {risen} by {limit}."
        return f"Pass: no result {rose} by {limit}."

    def as_data(self) -> dict[str, Any]:
        return {
            "verdict": self.verdict,
            "threshold": self.threshold,
            "rows": [row.as_data() for row in self.rows],
            "differences": self.differences,
            "not_compared": self.not_compared,
        }


def compare(old: Saved, new: Saved, results: Sequence[str], threshold: float) -> Comparison:
    """Judge `results`, by default each case's main one. Raises UsageError without a common case."""
    common = [case for case in old.runs if case in new.runs]
    if not common:
        raise UsageError(
            f"the two runs have no case in common: the old one has {next(iter(old.runs))!r}, for "
            f"example, and the new one {next(iter(new.runs))!r}; compare runs of one experiment"
        )
    rows = []
    for case, old_runs in old.runs.items():
        new_runs = new.runs.get(case, [])
        main = old.main_results.get(case, "copy_s")
        for result in results or [_default_result(main, [*old_runs, *new_runs])]:
            rows.append(_judge(case, result, old_runs, new_runs, threshold))
    differences = _differences(old.facts, new.facts, "not recorded")
    cases_by_difference: dict[str, list[str]] = {}
    for case in common:
        changes = ["settings: unknown, because releases before 0.5.0 did not record them"]
        if case in old.settings and case in new.settings:
            changes = _differences(old.settings[case], new.settings[case], "default")
        for change in changes:
            cases_by_difference.setdefault(change, []).append(case)
    for change, cases in cases_by_difference.items():
        differences.append(change if cases == common else f"{change} (in {'; '.join(cases)})")
    added = [case for case in new.runs if case not in old.runs]
    not_compared = list(dict.fromkeys([*added, *old.other_parts, *new.other_parts]))
    return Comparison(rows, threshold, differences, not_compared)


def _default_result(main: str, runs: Sequence[Run]) -> str:
    lacks_copy_time = len(values(runs, "copy_s")) < len(values(runs, "total_s"))
    return "total_s" if main == "copy_s" and lacks_copy_time else main


def _differences(old: Mapping[str, Any], new: Mapping[str, Any], absent: str) -> list[str]:
    return [
        f"{key}: {old.get(key, absent)} -> {new.get(key, absent)}"
        for key in {**old, **new}
        if old.get(key) != new.get(key)
    ]


def _judge(
    case: str, result: str, old_runs: Sequence[Run], new_runs: Sequence[Run], threshold: float
) -> Row:
    old = best_evidence(old_runs, result)
    new = best_evidence(new_runs, result)
    ratio = measured_ratio(new, old, result)

    def row(verdict: Verdict, reason: str = "") -> Row:
        return Row(case, result, values(old, result), values(new, result), ratio, verdict, reason)

    limit = 1 + threshold
    interval = ratio.interval if ratio and RESULTS[result].is_cost else None
    basis = "by theory" if interval and interval[0] <= limit < interval[1] else ""
    if worse_by_at_least(new, old, result) > limit:
        return row(Verdict.REGRESSION, basis)
    if failed := sum(run.get("outcome") == "failed" for run in new_runs):
        return row(Verdict.INCONCLUSIVE, f"{plural(failed, 'new run')} failed")
    if not old or not new:
        return row(Verdict.INCONCLUSIVE, f"the {'new' if old else 'old'} run lacks it")
    if min(len(old), len(new)) < REPEATS_MIN:
        return row(Verdict.INCONCLUSIVE, f"fewer than {REPEATS_MIN} repeats")
    gain = worse_by_at_least(old, new, result)
    if gain >= 1 / limit:
        return row(Verdict.IMPROVEMENT if gain > limit else Verdict.PASS, basis)
    # Load can hide a regression in the old run, and fake one in the new run.
    if were_disturbed(old, result):
        return row(Verdict.INCONCLUSIVE, "busy machine in the old run")
    if were_disturbed(new, result):
        return row(Verdict.INCONCLUSIVE, "busy machine in the new run")
    return row(Verdict.INCONCLUSIVE, "needs more repeats" if ratio else "a value is 0")
