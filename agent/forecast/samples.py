"""The schedule of dirty scans for sampling a guest, and their aggregation into windows of u(t)."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from agent.forecast.rounds import EVERYWHERE
from agent.forecast.working_set import UNSTEADY
from agent.memory.page_runs import Runs, no_runs
from agent.memory.quantiles import quantiles
from protocol.messages import Spread, Window

SHORT_S = 0.1
SHORT_PASSES = 4
LOOKS_S = tuple(base * 10.0**power for power in range(-3, 2) for base in (1, 3))


def passes_s(longest_s: float) -> Iterator[float]:
    """Yield the duration of each sampling pass. A long one comes early, in case of interruption."""
    short_s = min(SHORT_S, longest_s)
    long_s = [longest_s] if longest_s > SHORT_S else []
    yield from (short_s, *long_s, *[short_s] * (SHORT_PASSES - 1), *long_s)


def moments_s(until_s: float) -> tuple[float, ...]:
    """Return the scan times within a pass, in seconds from its start. The last is its end."""
    return (*(at for at in LOOKS_S if at < until_s * 0.99), until_s)


def is_worth_a_look(at_s: float, looked_s: float) -> bool:
    """Return whether a pass that is stopped at `at_s` should scan once more.

    The scan delays whatever stopped the pass, so it must cover a clearly longer window.
    """
    return at_s >= 1.5 * looked_s


@dataclass(slots=True)
class Looks:
    """Scan results: for each planned window length, the actual seconds and the pages written."""

    seen: dict[float, list[tuple[float, int]]] = field(default_factory=dict)
    cost_s: float = 0.0
    written: Runs = field(default_factory=no_runs)
    """The pages written during the longest window."""

    def add(self, moment_s: float, window_s: float, pages: Runs) -> None:
        """Record the pages written in a window planned for `planned_s` that took `window_s`."""
        self.seen.setdefault(round(moment_s, 6), []).append((window_s, pages.pages))
        if moment_s >= max(self.seen):
            self.written = pages

    def places(self, pages: int) -> tuple[float, ...]:
        """Return the positions of the writes in a memory of `pages` pages, as quantiles from 0 to
        1.
        """
        numbers = self.written.numbers()
        if not len(numbers):
            return EVERYWHERE
        return tuple(quantiles((numbers + 0.5) / pages, EVERYWHERE))

    def windows(self) -> tuple[Window, ...]:
        """Aggregate the scans into one window per length.

        u(t) is an expected value, so this takes the mean: a bursty guest often writes nothing
        within a millisecond.
        """
        found = []
        for _, looks in sorted(self.seen.items()):
            seconds = sum(at for at, _ in looks) / len(looks)
            rates = [pages / at for at, pages in looks]
            mean = sum(pages for _, pages in looks) / len(looks)
            least = min(rates) * seconds * (1 - UNSTEADY)
            most = max(rates) * seconds * (1 + UNSTEADY)
            found.append(Window(seconds, Spread(mean, min(mean, least), max(mean, most))))
        return tuple(found)
