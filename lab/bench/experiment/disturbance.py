"""Which results a busy machine may have changed, and what runs show in spite of that.

Reports and `hvlab compare` both judge by these rules.
"""

import math
from collections.abc import Sequence

from lab.bench.experiment.runs import RESULTS, Run, values
from lab.bench.experiment.stats import NEGLIGIBLE_SHARE, REPEATS_MIN, Ratio
from lab.bench.experiment.theory import LINK, TOLERANCE

_COUNTS = ("wire_bytes", "pages", "rounds", "dropped_connections")
_FAILOVER_TIMES = ("outage_s", "client_wait_s", "detection_s")
_MAY_BE_ZERO = ("dropped_connections", "outage_s", "disk_stall_s")


def is_disturbed(run: Run, result: str) -> bool:
    """Return whether other work on the machine may have made this result of a run worse."""
    if not run.get("machine_busy") or result in _COUNTS:
        return False
    return not (_is_set_by_link(run, result) or _is_set_by_timers(run, result))


def were_disturbed(runs: Sequence[Run], result: str) -> bool:
    """Return whether over a third of the best evidence was disturbed. Less shows up as noise."""
    evidence = best_evidence(runs, result)
    return 3 * sum(is_disturbed(run, result) for run in evidence) > len(evidence)


def best_evidence(runs: Sequence[Run], result: str) -> list[Run]:
    """Return the runs that have the result; only the undisturbed ones if they are enough."""
    measured = [run for run in runs if run.get(result) is not None]
    undisturbed = [run for run in measured if not is_disturbed(run, result)]
    return undisturbed if len(undisturbed) >= REPEATS_MIN else measured


def measured_ratio(runs: Sequence[Run], baseline: Sequence[Run], result: str) -> Ratio | None:
    """Return the ratio of the best evidence, disturbed or not."""
    ours = values(best_evidence(runs, result), result)
    return Ratio.of(ours, values(best_evidence(baseline, result), result))


def worse_by_at_least(runs: Sequence[Run], baseline: Sequence[Run], result: str) -> float:
    """Return the factor by which `runs` are worse, beyond noise and load; 0 if nothing is known.

    Load only makes a result worse. In the baseline it can only lower the factor, so it is ignored.
    """
    evidence = best_evidence(runs, result)
    theirs = values(best_evidence(baseline, result), result)
    if min(len(evidence), len(theirs)) < REPEATS_MIN:
        return 0.0
    samples = []
    if not were_disturbed(evidence, result):
        samples.append(values(evidence, result))
    if any(is_disturbed(run, result) for run in evidence):
        samples.append([_least_possible(run, result) for run in evidence])
    limits = [_lower_limit(ours, theirs, result) for ours in samples]
    return max(*limits, _limit_by_link(evidence, baseline, result))


def do_differ(runs: Sequence[Run], baseline: Sequence[Run], result: str) -> bool:
    """Return whether either side is worse by more than noise and load can explain."""
    worse = worse_by_at_least(runs, baseline, result)
    better = worse_by_at_least(baseline, runs, result)
    return max(worse, better) > 1 + NEGLIGIBLE_SHARE


def _lower_limit(ours: Sequence[float], theirs: Sequence[float], result: str) -> float:
    if result in _MAY_BE_ZERO and not any(theirs):
        return math.inf if all(ours) else 1.0
    ratio = Ratio.of(ours, theirs) if RESULTS[result].is_cost else Ratio.of(theirs, ours)
    return ratio.interval[0] if ratio and ratio.interval else 0.0


def _limit_by_link(runs: Sequence[Run], baseline: Sequence[Run], result: str) -> float:
    """Compare what `runs` must take with the slowest repeat of a baseline that filled its link.

    On a busy machine, one delayed repeat of three widens the interval to 20 % and more, although
    the link leaves the time no such freedom.
    """
    if not any(run.get("machine_busy") for run in baseline) or were_disturbed(baseline, result):
        return 0.0
    theirs = [run for run in best_evidence(baseline, result) if not is_disturbed(run, result)]
    if not all(_is_set_by_link(run, result) and run[result] for run in theirs):
        return 0.0
    return min(_least_possible(run, result) for run in runs) / max(values(theirs, result))


def _is_set_by_link(run: Run, result: str) -> bool:
    if run.get("bottleneck") != LINK or result not in ("copy_s", "total_s"):
        return False
    if rounds := run.get("each_round"):
        # Only the rounds filled the link. Load may have prolonged the preparation or the commit.
        rounds_s = sum(row["seconds"] for row in rounds)
        return bool((run.get(result) or 0.0) <= (1 + TOLERANCE) * rounds_s)
    return result == "copy_s" or run.get("copy_s") is None  # a drain has only its total


def _is_set_by_timers(run: Run, result: str) -> bool:
    """Return whether a failover kept its bounds, and was nearly all a wait for heartbeats."""
    detection_s = run.get("detection_s")
    if result not in _FAILOVER_TIMES or not detection_s or not run.get("bound_max_s"):
        return False
    return bool((run.get(result) or 0.0) <= min((1 + TOLERANCE) * detection_s, run["bound_max_s"]))


def _least_possible(run: Run, result: str) -> float:
    """Return what the link or the protocol would have cost on any machine; 0 if that is unknown."""
    least = None
    if result in ("copy_s", "total_s"):
        least = run.get("theory_s")
    elif result in _FAILOVER_TIMES:
        least = run.get("bound_min_s")
    return float(min(least or 0.0, run[result]))
