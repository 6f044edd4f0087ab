"""Decides whether a series of samples keeps growing.

The first quarter of a run is warm-up. The peak of the second quarter is the level that a bounded
quantity has reached, also if it rises and falls like a rotated log. A quantity keeps growing if its
median in the last quarter is above that peak.
"""

from dataclasses import dataclass
from statistics import median

TOLERANCES = {
    "memory bytes": 512 << 10,
    "mappings": 8,
    "descriptors": 1,
    "threads": 1,
    "file bytes": 16 << 10,
    "files": 1,
    "processes": 1,
    "metric series": 4,
}
"""The rise that is accepted, by quantity."""

SAMPLES_MIN = 20


@dataclass(frozen=True)
class Growth:
    subject: str
    quantity: str
    earlier_peak: float
    late_median: float

    @property
    def is_growing(self):
        return self.late_median - self.earlier_peak > TOLERANCES[self.quantity]


def measure_growth(samples):
    """Return the growth of everything in the last quarter of `samples`.

    A sample maps (subject, quantity) to a number. What a sample lacks counts as 0, so something
    that appears late and stays is growth, and a short-lived process is not.
    """
    if len(samples) < SAMPLES_MIN:
        raise ValueError(f"{len(samples)} samples are too few: at least {SAMPLES_MIN} are needed")
    quarter = len(samples) // 4
    earlier, late = samples[quarter : 2 * quarter], samples[-quarter:]
    return [
        Growth(
            *key,
            max(sample.get(key, 0) for sample in earlier),
            median(sample.get(key, 0) for sample in late),
        )
        for key in sorted({key for sample in late for key in sample})
    ]
