"""95 % confidence intervals for proportions, rates and percentiles."""

import math
from collections.abc import Sequence
from dataclasses import dataclass

Z = 1.959964
"""The two-sided 95 % quantile of the standard normal distribution."""


@dataclass(frozen=True, slots=True)
class Estimate:
    """A point estimate and its interval. A bound is None if there are too few samples for it."""

    value: float
    low: float | None
    high: float | None


def proportion(count: int, total: int) -> Estimate | None:
    """Estimate a proportion with the Wilson score interval (Wilson 1927)."""
    if not total:
        return None
    p, z2 = count / total, Z * Z
    middle = (p + z2 / (2 * total)) / (1 + z2 / total)
    margin = Z / (1 + z2 / total) * math.sqrt(p * (1 - p) / total + z2 / (4 * total * total))
    return Estimate(p, max(0.0, middle - margin), min(1.0, middle + margin))


def rate(count: int, exposure: float) -> Estimate | None:
    """Estimate events per unit of `exposure`.

    The interval is Byar's approximation of the exact Poisson limits (Breslow and Day 1987, 2.13).
    """
    if exposure <= 0:
        return None
    more = count + 1
    low = count * (1 - 1 / (9 * count) - Z / (3 * math.sqrt(count))) ** 3 if count else 0.0
    high = more * (1 - 1 / (9 * more) + Z / (3 * math.sqrt(more))) ** 3
    return Estimate(count / exposure, low / exposure, high / exposure)


def percentile(values: Sequence[float], q: float) -> Estimate | None:
    """Estimate the `q` quantile. The bounds are two order statistics (Conover 1999, 3.2)."""
    if not values:
        return None
    ordered, count = sorted(values), len(values)
    margin = Z * math.sqrt(count * q * (1 - q))
    low, high = math.ceil(count * q - margin), math.ceil(count * q + margin)
    return Estimate(
        ordered[math.ceil(count * q) - 1],
        ordered[low - 1] if low >= 1 else None,
        ordered[high - 1] if high <= count else None,
    )
