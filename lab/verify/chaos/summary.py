"""The summary of a chaos campaign: counts, rates and times with 95 % confidence intervals."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import reduce
from operator import add
from typing import Any

from lab.verify.chaos.intervals import Estimate, percentile, proportion, rate
from lab.verify.scenarios.conditions import Unit, format_metric
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.judged.result import ChaosResult, RunStats
from lab.verify.scenarios.results import worst_verdict
from protocol.names import Outcome
from protocol.units import plural

PERCENTILES = (0.5, 0.95, 0.99)
CAUSES_SHOWN = 10
HOUR_S = 3600.0


def summarize(results: Sequence[ChaosResult], *, is_interrupted: bool = False) -> dict[str, Any]:
    """Return the data for `--json`.

    Each estimate is a list of value, lower bound and upper bound.
    """
    stats = reduce(add, (result.stats for result in results), RunStats())
    hours = sum(result.duration_s for result in results if not result.failure) / HOUR_S
    started = stats.outcomes.total()
    times = {
        "blackout_s": stats.blackouts_s,
        "repair_s": stats.failovers_s,
        "settled_s": stats.settled_s,
    }
    verdicts = [result.verdict for result in results]
    if is_interrupted:
        verdicts.append(Verdict.INCONCLUSIVE)
    return {
        "verdict": worst_verdict(verdicts).value,
        "runs": len(results),
        "minutes": round(sum(result.duration_s for result in results) / 60, 1),
        "actions": dict(stats.commands.most_common()),
        "migrations": started,
        "migrations_per_hour": _as_list(rate(started, hours)),
        "completed": _as_list(proportion(stats.outcomes[Outcome.COMPLETED.value], started)),
        "aborted": {
            cause: {"count": count, "share": _as_list(proportion(count, started))}
            for cause, count in stats.causes.most_common()
        },
        "failovers": len(stats.failovers_s),
        "failovers_per_hour": _as_list(rate(len(stats.failovers_s), hours)),
        **{
            name: {f"p{q * 100:g}": _as_list(percentile(values, q)) for q in PERCENTILES}
            for name, values in times.items()
        },
        "failed_runs": [
            {"seed": result.seed, "what": result.failure} for result in results if result.failure
        ],
        "inconclusive": [
            {"seed": result.seed, "why": result.doubt} for result in results if result.doubt
        ],
        "examined": dict(_count_examined(results)),
        "not_checked": [
            {"seed": result.seed, "what": what} for result in results for what in _unchecked(result)
        ],
    }


def _count_examined(results: Sequence[ChaosResult]) -> Counter[str]:
    counts = Counter[str]()
    for result in results:
        for evidence in (*result.evidence, *result.checked):
            counts[evidence.unit] += evidence.examined
    return +counts


def _unchecked(result: ChaosResult) -> Iterator[str]:
    yield from result.unchecked
    if not result.failure and not result.stats.outcomes[Outcome.COMPLETED.value]:
        yield "live migration, because none completed"


def _as_list(estimate: Estimate | None) -> list[float | None] | None:
    if estimate is None:
        return None
    return [estimate.value, estimate.low, estimate.high]


def format_summary(data: dict[str, Any]) -> list[str]:
    """Format the result of `summarize` for a terminal."""
    commands = ", ".join(f"{name} {count}" for name, count in data["actions"].items())
    lines = [
        f"{plural(data['runs'], 'run')}, {data['minutes']:g} min in total: {commands}",
        f"migrations  {data['migrations']}, {_format_rate(data['migrations_per_hour'])} per hour, "
        f"completed {_format_percent(data['completed'])}",
    ]
    aborted = list(data["aborted"].items())
    lines += [
        f"  {aborts['count']:>6} {_format_percent(aborts['share'])}: {cause}"
        for cause, aborts in aborted[:CAUSES_SHOWN]
    ]
    if rest := sum(aborts["count"] for _, aborts in aborted[CAUSES_SHOWN:]):
        lines.append(f"  {rest:>6} for other reasons, see --json")
    lines += [
        f"failovers   {data['failovers']}, {_format_rate(data['failovers_per_hour'])} per hour",
        f"blackout    {_format_percentiles(data['blackout_s'])}",
        f"restart     {_format_percentiles(data['repair_s'])}",
        f"recovery    {_format_percentiles(data['settled_s'])} after the last fault healed",
    ]
    examined = ", ".join(f"{unit} {count:,}" for unit, count in data["examined"].items())
    lines.append(f"examined    {examined or 'nothing'}")
    gaps = data["not_checked"]
    lines += [f"not checked: seed {gap['seed']}: {gap['what']}" for gap in gaps[:CAUSES_SHOWN]]
    if len(gaps) > CAUSES_SHOWN:
        lines.append(f"not checked: {len(gaps) - CAUSES_SHOWN} more, see --json")
    lines += [f"failed: seed {run['seed']}: {run['what']}" for run in data["failed_runs"]]
    lines += [f"inconclusive: seed {run['seed']}: {run['why']}" for run in data["inconclusive"]]
    return [
        *lines,
        f"{data['verdict']}: {len(data['failed_runs'])} of {plural(data['runs'], 'run')} violated "
        "an invariant",
    ]


def _format_rate(estimate: list[float | None] | None) -> str:
    return _format_estimate(estimate, lambda value: f"{value:.1f}")


def _format_percent(estimate: list[float | None] | None) -> str:
    return _format_estimate(estimate, lambda value: f"{value * 100:.1f} %")


def _format_percentiles(percentiles: dict[str, list[float | None] | None]) -> str:
    if not any(percentiles.values()):
        return "nothing to measure"
    times = (
        f"{name} {_format_estimate(estimate, lambda value: format_metric(value, Unit.TIME))}"
        for name, estimate in percentiles.items()
    )
    return ", ".join(times)


def _format_estimate(estimate: list[float | None] | None, formatter: Callable[[float], str]) -> str:
    """Format an estimate as `3.1 (2.9 to 3.4)`, with `?` for a bound that needs more samples."""
    if estimate is None:
        return "?"
    value, low, high = ("?" if bound is None else formatter(bound) for bound in estimate)
    return f"{value} ({low} to {high})"
