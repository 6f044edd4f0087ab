"""What the runs of an experiment show, and what casts doubt on them, in sentences."""

from collections.abc import Mapping, Sequence
from statistics import median

from lab.experiment.design import Experiment
from lab.experiment.disturbance import do_differ, is_disturbed, measured_ratio, were_disturbed
from lab.experiment.runs import RESULTS, Result, Run, of_case, values
from lab.experiment.stats import REPEATS_MIN
from lab.experiment.theory import PROCESSOR
from protocol.units import plural

CASES_MAX = 12
HEADLINE_CASES_MAX = 3


def headline_result(experiment: Experiment, runs: Sequence[Run]) -> str:
    """Return the first plotted result that the runs have, or else the main one."""
    plotted = (plot.y for plot in experiment.plots if values(runs, plot.y))
    return next(plotted, experiment.main_result)


def headline(experiment: Experiment, runs: Sequence[Run]) -> str:
    """Answer the experiment's question in one sentence."""
    key = headline_result(experiment, runs)
    result = RESULTS[key]
    cases = {case.name: of_case(runs, case.name) for case in experiment.cases}
    measured = {name: figures for name, ours in cases.items() if (figures := values(ours, key))}
    if not measured:
        return f"No run has measured the {result.noun}."
    is_forecast = any(run.get("outcome") == "predicted" for run in runs)
    subject = f"The forecast of the {result.noun}" if is_forecast else f"The {result.noun}"
    names = sorted(measured, key=lambda name: median(measured[name]))
    texts = [f"{result.median_text(measured[name])} ({name})" for name in names]
    if len(cases) == 1:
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
    keys = [*(plot.y for plot in experiment.plots), "lost_work_s"]
    results = {key: RESULTS[key] for key in keys}
    lines = []
    for name, baseline in experiment.matched_baselines.items():
        ours = of_case(runs, name)
        if name != baseline:
            if difference := describe_difference(ours, of_case(runs, baseline), results):
                lines.append(f"{name} against {baseline}: {difference}.")
        elif len(experiment.cases) == 1:
            lines += [
                f"The {RESULTS[key].noun} is {RESULTS[key].median_text(figures)}."
                for key in results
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
        names = list(dict.fromkeys(limited))
        cases = "; ".join(names) if len(names) <= 4 else plural(len(names), "case")
        lines.append(
            f"The processor, not the link, was the limit in {plural(len(limited), 'run')} "
            f"({cases}), so their times depend on this machine."
        )
    return lines
