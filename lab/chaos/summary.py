"""The summary of a chaos campaign: counts, rates and times with 95 % confidence intervals."""

from collections.abc import Callable, Sequence
from functools import reduce
from operator import add
from typing import Any

from lab.chaos.intervals import Estimate, percentile, rate, share
from lab.chaos.life import Life, Tally
from lab.scenarios.aliases import OLD_VERBS
from lab.scenarios.conditions import Unit, said
from lab.scenarios.played import worst
from protocol.names import Outcome
from protocol.units import plural

PERCENTILES = (0.5, 0.95, 0.99)
CAUSES_SHOWN = 10
HOUR_S = 3600.0


def figures(lives: Sequence[Life]) -> dict[str, Any]:
    """Return the data for `--json`.

    Each estimate is a list of value, lower bound and upper bound.
    """
    tally = reduce(add, (life.tally for life in lives), Tally())
    hours = sum(life.played_s for life in lives if not life.trouble) / HOUR_S
    began = tally.outcomes.total()
    times = {
        "blackout_s": tally.blackouts_s,
        "repair_s": tally.repairs_s,
        "settled_s": tally.settled_s,
    }
    return {
        "verdict": worst(life.verdict for life in lives).value,
        "lives": len(lives),
        "minutes": round(sum(life.played_s for life in lives) / 60, 1),
        "deeds": dict(tally.deeds.most_common()),
        "migrations": began,
        "migrations_per_hour": _data(rate(began, hours)),
        "completed": _data(share(tally.outcomes[Outcome.COMPLETED.value], began)),
        "aborted": {
            cause: {"count": count, "share": _data(share(count, began))}
            for cause, count in tally.causes.most_common()
        },
        "failovers": len(tally.repairs_s),
        "failovers_per_hour": _data(rate(len(tally.repairs_s), hours)),
        **{
            name: {f"p{q * 100:g}": _data(percentile(values, q)) for q in PERCENTILES}
            for name, values in times.items()
        },
        "broken": [{"seed": life.seed, "what": life.trouble} for life in lives if life.trouble],
        "inconclusive": [
            {"seed": life.seed, "why": life.inconclusive_reason}
            for life in lives
            if life.inconclusive_reason
        ],
    }


def _data(estimate: Estimate | None) -> list[float | None] | None:
    if estimate is None:
        return None
    return [estimate.value, estimate.low, estimate.high]


def told(data: dict[str, Any]) -> list[str]:
    """Format the result of `summarize` for a terminal."""
    deeds = ", ".join(
        f"{OLD_VERBS.get(name, name)} {count}" for name, count in data["deeds"].items()
    )
    lines = [
        f"{plural(data['lives'], 'run')}, {data['minutes']:g} min in total: {deeds}",
        f"migrations  {data['migrations']}, {_count(data['migrations_per_hour'])} per hour, "
        f"completed {_share(data['completed'])}",
    ]
    aborted = list(data["aborted"].items())
    lines += [
        f"  {one['count']:>6} {_share(one['share'])}: {cause}"
        for cause, one in aborted[:CAUSES_SHOWN]
    ]
    if rest := sum(one["count"] for _, one in aborted[CAUSES_SHOWN:]):
        lines.append(f"  {rest:>6} for other reasons, see --json")
    lines += [
        f"failovers   {data['failovers']}, {_count(data['failovers_per_hour'])} per hour",
        f"blackout    {_times(data['blackout_s'])}",
        f"restart     {_times(data['repair_s'])}",
        f"recovery    {_times(data['settled_s'])} after the last fault healed",
    ]
    lines += [f"failed: seed {one['seed']}: {one['what']}" for one in data["broken"]]
    lines += [f"inconclusive: seed {one['seed']}: {one['why']}" for one in data["inconclusive"]]
    return [
        *lines,
        f"{data['verdict']}: {len(data['broken'])} of {plural(data['lives'], 'run')} violated an "
        "invariant",
    ]


def _count(found: list[float | None] | None) -> str:
    return _estimate(found, lambda value: f"{value:.1f}")


def _share(found: list[float | None] | None) -> str:
    return _estimate(found, lambda value: f"{value * 100:.1f} %")


def _times(found: dict[str, list[float | None] | None]) -> str:
    if not any(found.values()):
        return "nothing to measure"
    times = (
        f"{name} {_estimate(one, lambda value: said(value, Unit.TIME))}"
        for name, one in found.items()
    )
    return ", ".join(times)


def _estimate(found: list[float | None] | None, write: Callable[[float], str]) -> str:
    """Format an estimate as `3.1 (2.9 to 3.4)`, with `?` for a bound that needs more samples."""
    if found is None:
        return "?"
    value, low, high = ("?" if one is None else write(one) for one in found)
    return f"{value} ({low} to {high})"
