"""Models a guest's writes as classes of pages, each written at random at one rate.

Fitting hot, warm and cold classes (Clark et al., NSDI 2005) extrapolates a second of samples to a
minute.
"""

from collections.abc import Sequence

import numpy as np
import numpy.typing as npt

FloatArray = npt.NDArray[np.float64]

RATES_PER_S = np.geomspace(0.003, 3000.0, 37)
"""Candidate write rates per page. A fit uses only a few of them."""

_STEPS_MAX = 200
_EPSILON = 1e-9


def fit_classes(seconds: Sequence[float], pages: Sequence[float]) -> tuple[FloatArray, FloatArray]:
    """Return the rates and sizes of the classes that best fit the sampled windows.

    The model for the pages written in t seconds is the sum of size * (1 - exp(-rate * t)).
    """
    times, observed = np.asarray(seconds, float), np.asarray(pages, float)
    if not len(times) or observed.max(initial=0.0) <= 0:
        return np.empty(0), np.empty(0)
    # Minimise the relative error, so that short windows count as much as long ones.
    weight = 1.0 / np.maximum(observed, 1.0)
    parts = -np.expm1(-np.outer(times, RATES_PER_S))
    sizes = _nonnegative_least_squares(parts * weight[:, None], observed * weight)
    is_populated = sizes > _EPSILON
    return RATES_PER_S[is_populated], sizes[is_populated]


def _nonnegative_least_squares(a: FloatArray, b: FloatArray) -> FloatArray:
    """Minimise |ax - b| subject to x >= 0 (Lawson and Hanson, 1974)."""
    columns = a.shape[1]
    x, used = np.zeros(columns), np.zeros(columns, bool)
    for _ in range(_STEPS_MAX):
        slope = a.T @ (b - a @ x)
        slope[used] = -np.inf
        best = int(np.argmax(slope))
        if slope[best] <= _EPSILON:
            break
        used[best] = True
        for _ in range(columns):  # each pass drops a column, unless rounding keeps it
            trial = np.zeros(columns)
            trial[used] = np.linalg.lstsq(a[:, used], b, rcond=None)[0]
            negative = used & (trial <= _EPSILON)
            if not negative.any():
                x = trial
                break
            share = x[negative] / np.maximum(x[negative] - trial[negative], _EPSILON)
            x = x + min(1.0, float(share.min())) * (trial - x)
            used &= x > _EPSILON
            x[~used] = 0.0
            if not used.any():
                break
    return x
