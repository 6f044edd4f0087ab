"""Numbers in their order. numpy's own `unique` and `quantile` load its masked arrays at their first
call: a MiB that an agent keeps, and milliseconds in which a guest may wait for a page.
"""

from typing import TypeVar

import numpy as np
from numpy.typing import ArrayLike, NDArray

T = TypeVar("T", bound=np.generic)


def distinct(values: NDArray[T]) -> NDArray[T]:
    """Each of a row of values once, ascending."""
    ordered = np.sort(values)
    return np.concatenate((ordered[:1], ordered[1:][ordered[1:] != ordered[:-1]]))


def quantiles(values: ArrayLike, shares: ArrayLike) -> list[float]:
    """For each share, 0 to 1, what so many of one or more values do not exceed; linear between two
    (Hyndman and Fan 1996, definition 7).
    """
    ordered = np.sort(values)
    found = np.interp(np.asarray(shares, float), np.linspace(0, 1, len(ordered)), ordered)
    return [float(value) for value in found]
