"""What the runs of an experiment show, and what casts doubt on them, in sentences."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from statistics import median
from typing import TypeVar

from lab.bench.experiment.design import Experiment
from lab.bench.experiment.disturbance import do_differ, is_disturbed, measured_ratio, were_disturbed
from lab.bench.experiment.runs import (
    RESULTS,
    Result,
    Run,
    by_outcome,
    comparable,
    describe_outcome,
    of_case,
    setback,
    values,
    with_outcome,
)
from lab.bench.experiment.stats import REPEATS_MIN
from lab.bench.experiment.theory import PROCESSOR
from protocol.units import plural

CASES_MAX = 12
HEADLINE_CASES_MAX = 3
K = TypeVar("K")


def headline_result(experiment: Experiment, runs: Sequence[Run]) -> str:
    """Return the first plotted result that the runs have, or else the main one."""
    plotted = (key for key in experiment.plotted if values(runs, key))
    return next(plotted, experiment.main_result)


def headline(experiment: Experiment, runs: Sequence[Run]) -> str:
    """Answer the experiment's question in one sentence."""
    key = headline_result(experiment, runs)
    result = RESULTS[key]
    cases = {
        with_outcome(case.name, outcome): group
        for case in experiment.cases
        for outcome, group in by_outcome(of_case(runs, case.name)).items()
        if values(group, key)
    }
    if not cases:
        return f"No run has measured the {result.noun}."
    ranked = min(setback(group[0]) for group in cases.values())  # none, if some run had none
    measured = {
        name: values(group, key) for name, group in cases.items() if setback(group[0]) == ranked
    }
    is_forecast = any(run.get("outcome") == "predicted" for run in runs)
    subject = f"The forecast of the {result.noun}" if is_forecast else f"The {result.noun}"
    names = sorted(measured, key=lambda name: median(measured[name]))
    texts = [f"{result.median_text(measured[name])} ({name})" for name in names]
    if len(experiment.cases) == len(cases) == 1 and not ranked:
        claim = f"is {result.median_text(measured[names[0]])}"
    elif len(names) == 1:
        claim = f"is {texts[0]}"
    elif len(names) <= HEADLINE_CASES_MAX:
        claim = f"is {', '.join(texts[:-1])} and {texts[-1]}"
    else:
        claim = f"ranges from {texts[0]} to {texts[-1]}"
    doubt = "" if is_forecast else _doubt([cases[name] for name in names], key)
    return f"{subject} {claim}{doubt}."


def _doubt(cases: Sequence[Sequence[Run]], key: str) -> str:
    """Return the clause that qualifies the figures of these cases, which are in ascending order."""
    is_busy = any(were_disturbed(runs, key) for runs in cases)
    if any(do_differ(runs, cases[0], key) for runs in cases[1:]) or len(cases) == 1:
        return ", on a busy machine" if is_busy else ""
    if any(len(values(runs, key)) < REPEATS_MIN for runs in cases):
        return f", but a comparison needs {REPEATS_MIN} repeats"
    if is_busy:
        return ", but the machine was too busy to compare them"
    return "; none exceeds the lowest by more than the noise"


def ratio_text(runs: Sequence[Run], baseline: Sequence[Run], key: str) -> str:
    """Return the ratio with its interval, and say if load may have changed it."""
    ratio = measured_ratio(runs, baseline, key)
    if ratio and (were_disturbed(runs, key) or were_disturbed(baseline, key)):
        return f"{ratio} on a busy machine"
    return str(ratio or "")


def answers(experiment: Experiment, runs: Sequence[Run]) -> list[str]:
    """Compare each case with its matched baseline, in the results that the experiment plots."""
    # A shorter copy may have been paid for with the guest's time.
    keys = [*experiment.plotted, "lost_work_s"]
    results = {key: RESULTS[key] for key in keys}
    lines = []
    for name, baseline in experiment.matched_baselines.items():
        groups = by_outcome(of_case(runs, name))
        for outcome, ours in groups.items():
            if name != baseline:
                theirs = comparable(ours, of_case(runs, baseline))
                if difference := describe_difference(ours, theirs, results):
                    other = with_outcome(baseline, describe_outcome(theirs[0]))
                    lines.append(f"{with_outcome(name, outcome)} against {other}: {difference}.")
            elif len(experiment.cases) == 1:
                label = outcome if len(groups) > 1 else ""
                lines += [
                    f"The {with_outcome(result.noun, label)} is {result.median_text(figures)}."
                    for key, result in results.items()
                    if key != headline_result(experiment, runs) and (figures := values(ours, key))
                ]
    if len(lines) > CASES_MAX:
        return [*lines[:CASES_MAX], f"The table has the other {len(lines) - CASES_MAX}."]
    return lines


def describe_difference(
    runs: Sequence[Run], baseline: Sequence[Run], results: Mapping[str, Result]
) -> str:
    """Say which results differ beyond noise and load. Empty if there is nothing to compare."""
    clauses = []
    within_noise = []
    disturbed = []
    has_too_few = False
    for key, result in results.items():
        ours = values(runs, key)
        theirs = values(baseline, key)
        if not ours or not theirs:
            continue
        both = f"{result.noun} {result.median_text(ours)} against {result.median_text(theirs)}"
        if min(len(ours), len(theirs)) < REPEATS_MIN:
            clauses.append(both)
            has_too_few = True
        elif do_differ(runs, baseline, key):
            ratio = ratio_text(runs, baseline, key)
            clauses.append(f"{both}, a ratio of {ratio}" if ratio else both)
        elif were_disturbed(runs, key) or were_disturbed(baseline, key):
            disturbed.append(result.noun)
        elif min(*ours, *theirs) == 0 < max(*ours, *theirs):
            clauses.append(both)  # without a ratio, the noise is unknown
        else:
            within_noise.append(result.noun)
    if within_noise:
        clauses.append(f"no difference beyond the noise in {', '.join(within_noise)}")
    if disturbed:
        clauses.append(f"the machine was too busy to compare {', '.join(disturbed)}")
    if has_too_few and runs[0].get("outcome") != "predicted":
        clauses.append(f"inconclusive with fewer than {REPEATS_MIN} repeats")
    return "; ".join(clauses)


def warnings(runs: Sequence[Run], main_result: str = "copy_s") -> list[str]:
    lines = []
    if disturbed := sum(is_disturbed(run, main_result) for run in runs):
        lines.append(
            f"The machine was too busy in {disturbed} of {plural(len(runs), 'run')}, so their "
            "times may be too long. Measure again when it is quiet."
        )
    elif busy := sum(bool(run.get("machine_busy")) for run in runs):
        lines.append(
            f"The machine was busy in {busy} of {plural(len(runs), 'run')}. That did not determine "
            f"the {RESULTS[main_result].noun}, but other times may be too long."
        )
    if limited := [run["case"] for run in runs if run.get("bottleneck") == PROCESSOR]:
        lines.append(
            f"The processor, not the link, was the limit in {plural(len(limited), 'run')} "
            f"({_name_cases(limited)}), so their times depend on this machine."
        )
    return lines


def departures(runs: Sequence[Run]) -> list[str]:
    """Say which runs did not do what their cases say."""
    lines = []
    for reason, skipped in _grouped(runs, _reasons_to_skip).items():
        lines.append(f"Skipped {_name_runs(skipped)}, because {reason}.")
    for outcome, hit in _grouped(runs, lambda run: filter(None, [setback(run)])).items():
        lines.append(
            f"{outcome.capitalize()} in {_name_runs(hit)}. Such runs are compared only with each "
            f"other. {hit[0].get('reason') or ''}".rstrip()
        )
    if limited := [run for run in runs if run.get("stopped_at_limit")]:
        lines.append(
            f"Pre-copy did not converge in {_name_runs(limited)}, so a limit decided the copy "
            f"time. {limited[0].get('reason') or ''}".rstrip()
        )
    unused = _grouped(runs, lambda run: (run.get("no_effect") or {}).items())
    for (setting, why), alike in unused.items():
        lines.append(
            f"The setting {setting} did not take effect in {_name_runs(alike)}, because {why}."
        )
    return lines


def _reasons_to_skip(run: Run) -> list[str]:
    return [run["reason"]] if run["outcome"] == "skipped" else []


def _grouped(runs: Sequence[Run], keys_of: Callable[[Run], Iterable[K]]) -> dict[K, list[Run]]:
    groups: dict[K, list[Run]] = {}
    for run in runs:
        for key in keys_of(run):
            groups.setdefault(key, []).append(run)
    return groups


def _name_runs(runs: Sequence[Run]) -> str:
    return f"{plural(len(runs), 'run')} ({_name_cases(run['case'] for run in runs)})"


def _name_cases(cases: Iterable[str]) -> str:
    names = list(dict.fromkeys(cases))
    return "; ".join(names) if len(names) <= 4 else plural(len(names), "case")
