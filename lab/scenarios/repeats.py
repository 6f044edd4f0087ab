"""Repeating and probabilistic triggers on a live lab, which fire as often as they did in
simulation.
"""

from collections.abc import Sequence
from dataclasses import replace

from lab.scenarios.conditions import Sight
from lab.scenarios.script import Line
from lab.scenarios.triggers import Trigger, Watch, chance_of


class Repeats:
    """Tracks the lines whose trigger has an `every`, `times` or `chance` modifier."""

    def __init__(self, lines: Sequence[Line], done: Sequence[Line], seed: int) -> None:
        """`executed` lists the lines in the order in which the simulation ran them with this
        seed.
        """
        self._watches = [
            (line, Watch(line.when, chance_of(seed, line.number)))
            for line in lines
            if isinstance(line.when, Trigger) and line.repeats
        ]
        self._simulated = tuple(done)
        self._events = 0
        """The number of events processed so far."""

    def due(self, sight: Sight) -> list[Line]:
        """Return the lines to run now.

        `observation` has all events so far; each new one is evaluated separately.
        """
        news, self._events = sight.events[self._events :], len(sight.events)
        looks = [*(replace(sight, events=(event,)) for event in news), replace(sight, events=())]
        return [line for look in looks for line, watch in self._watches if watch.comes(look)]

    def are_done(self, before: Line | None) -> bool:
        """Return whether each trigger has fired as often as it had in simulation before the line
        `before` (None: by the end).
        """
        until = len(self._simulated) if before is None else self._simulated.index(before)
        came = self._simulated[:until]
        return all(watch.done >= came.count(line) for line, watch in self._watches)
