"""Compare two saved runs, case by case, and judge whether the newer one is a regression."""

import enum
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from statistics import median
from typing import Any

from cli.errors import UsageError
from lab.bench.experiment.disturbance import (
    best_evidence,
    measured_ratio,
    were_disturbed,
    worse_by_at_least,
)
from lab.bench.experiment.runs import RESULTS, Run, by_outcome, values, with_outcome
from lab.bench.experiment.saved import Saved, changed_facts
from lab.bench.experiment.stats import REPEATS_MIN, Ratio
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
    outcome: str = ""
    """How the runs of both sides ended, unless their operation completed without a restart."""

    is_required: bool = True
    """The comparison cannot pass while this row is inconclusive."""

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
            "outcome": self.outcome,
            "required": self.is_required,
        }

    def cells(self) -> list[str]:
        result = RESULTS[self.result]
        medians = [result.median_text(side) if side else "-" for side in (self.old, self.new)]
        verdict = f"{self.verdict}: {self.reason}" if self.reason else self.verdict.value
        case = with_outcome(self.case, self.outcome)
        return [case, result.heading, *medians, str(self.ratio or "-"), verdict]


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
        required = {row.verdict for row in self.rows if row.is_required}
        is_decided = required and Verdict.INCONCLUSIVE not in required
        return Verdict.PASS if is_decided else Verdict.INCONCLUSIVE

    @property
    def message(self) -> str:
        """The verdict, with the results that it rests on."""
        alike = [row for row in self.rows if row.verdict is self.verdict]
        some = f"{len(alike)} of {plural(len(self.rows), 'result')}"
        limit = f"more than {self.threshold * 100:g} %"
        are_costs = all(RESULTS[row.result].is_cost for row in self.rows)
        rose = "rose" if are_costs else "worsened"
        risen = "risen" if are_costs else "worsened"
        if self.verdict is Verdict.REGRESSION:
            return f"Regression: {some} {rose} by {limit} ({_nouns(alike)})."
        if self.verdict is Verdict.INCONCLUSIVE:
            return f"Inconclusive: {some} may or may not have {risen} by {limit} ({_nouns(alike)})."
        undecided = [row for row in self.rows if row.verdict is Verdict.INCONCLUSIVE]
        left_open = {row.result for row in undecided}
        judged = [row for row in self.rows if row.is_required or row.result not in left_open]
        sentence = f"Pass: no judged result {rose} by {limit} ({_nouns(judged)})."
        return f"{sentence} Undecided: {_nouns(undecided)}." if undecided else sentence

    def as_data(self) -> dict[str, Any]:
        return {
            "verdict": self.verdict,
            "threshold": self.threshold,
            "results": list(dict.fromkeys(row.result for row in self.rows)),
            "rows": [row.as_data() for row in self.rows],
            "differences": self.differences,
            "not_compared": self.not_compared,
        }


def _nouns(rows: Iterable[Row]) -> str:
    return ", ".join(dict.fromkeys(RESULTS[row.result].noun for row in rows))


def compare(old: Saved, new: Saved, results: Sequence[str], threshold: float) -> Comparison:
    """Judge `results`, by default the plotted ones. Raises UsageError without a common case."""
    old = old.named_like(new)
    new = new.named_like(old)
    common = [case for case in old.runs if case in new.runs]
    if not common:
        raise UsageError(
            f"the two runs have no case in common: the old one has {next(iter(old.runs))!r}, for "
            f"example, and the new one {next(iter(new.runs))!r}; compare runs of one experiment"
        )
    rows: list[Row] = []
    for case, old_runs in old.runs.items():
        wanted = dict.fromkeys(results, True) or _default_results(case, old, new)
        rows += _judge_case(case, wanted, old_runs, new.runs.get(case, []), threshold)
    differences = changed_facts(old.facts, new.facts, "not recorded")
    cases_by_difference: dict[str, list[str]] = {}
    for case in common:
        changes = ["settings: unknown, because releases before 0.5.0 did not record them"]
        if case in old.settings and case in new.settings:
            changes = changed_facts(old.settings[case], new.settings[case], "default")
        for change in changes:
            cases_by_difference.setdefault(change, []).append(case)
    for change, cases in cases_by_difference.items():
        differences.append(change if cases == common else f"{change} (in {'; '.join(cases)})")
    for side, saved in (("old", old), ("new", new)):
        if (done := sum(map(len, saved.runs.values()))) < saved.planned_runs:
            differences.append(f"runs: the {side} one stopped after {done} of {saved.planned_runs}")
    added = [case for case in new.runs if case not in old.runs]
    not_compared = list(dict.fromkeys([*added, *old.other_parts, *new.other_parts]))
    return Comparison(rows, threshold, differences, not_compared)


def _default_results(case: str, old: Saved, new: Saved) -> dict[str, bool]:
    """Return what either report plots for the case, each with whether it must be decided."""
    old_runs = old.runs[case]
    runs = [*old_runs, *new.runs.get(case, [])]
    main = {old.main_results.get(case, "copy_s"): True}
    wanted = dict(old.results_to_judge.get(case, main))
    for key, is_required in new.results_to_judge.get(case, {}).items():
        # The old run's release may not have had this result.
        wanted[key] = wanted.get(key) or (is_required and bool(values(old_runs, key)))
    lacks_copy_time = len(values(runs, "copy_s")) < len(values(runs, "total_s"))
    if "copy_s" in wanted and lacks_copy_time:
        wanted["total_s"] = wanted.pop("copy_s") or wanted.get("total_s", False)
    # A plot may be meant for the other cases, as the recovery time is for failovers.
    measured = {key: is_required for key, is_required in wanted.items() if values(runs, key)}
    return measured if any(measured.values()) else wanted


def _judge_case(
    case: str,
    results: Mapping[str, bool],
    old_runs: Sequence[Run],
    new_runs: Sequence[Run],
    threshold: float,
) -> Iterator[Row]:
    """Yield a row for each outcome and result."""
    old = by_outcome(old_runs, peers=new_runs)
    new = by_outcome(new_runs, peers=old_runs)
    unmeasured = [run for run in new_runs if run.get("outcome") in ("failed", "skipped")]
    for outcome in {**old, **new} or [""]:
        ours = [*new.get(outcome, []), *unmeasured]
        for result, is_required in results.items():
            row = _judge(case, result, old.get(outcome, []), ours, threshold)
            if old and new and (outcome in old) != (outcome in new):
                side = "new" if outcome in old else "old"
                row = replace(row, reason=f"no {side} run had this outcome")
            yield replace(row, outcome=outcome, is_required=is_required)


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
    if skipped := sum(run.get("outcome") == "skipped" for run in new_runs):
        return row(Verdict.INCONCLUSIVE, f"{plural(skipped, 'new run')} skipped")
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
