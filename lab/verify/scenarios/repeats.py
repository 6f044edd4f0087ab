"""Repeating and probabilistic triggers on a live lab, which fire as often as they did in
simulation.
"""

from collections.abc import Sequence
from dataclasses import replace

from lab.verify.scenarios.conditions import Observation
from lab.verify.scenarios.script import Line
from lab.verify.scenarios.triggers import Trigger, TriggerMonitor, line_random


class RepeatingTriggers:
    """Tracks the lines whose trigger has an `every`, `times` or `chance` modifier."""

    def __init__(
        self,
        lines: Sequence[Line],
        executed: Sequence[Line],
        seed: int,
        *,
        with_one_shots: bool = False,
    ) -> None:
        """`executed` lists the lines in the order in which the simulation ran them with this
        seed. `with_one_shots` also tracks the triggers without a modifier.
        """
        self._monitors = [
            (line, TriggerMonitor(line.when, line_random(seed, line.number)))
            for line in lines
            if isinstance(line.when, Trigger) and (line.repeats or with_one_shots)
        ]
        self._simulated = tuple(executed)
        self._event_count = 0
        """The number of events processed so far."""

    @property
    def can_fire(self) -> bool:
        return any(monitor.fire_count < monitor.trigger.times for _, monitor in self._monitors)

    def due(self, observation: Observation) -> list[Line]:
        """Return the lines to run now.

        `observation` has all events so far; each new one is evaluated separately.
        """
        new_events, self._event_count = (
            observation.events[self._event_count :],
            len(observation.events),
        )
        samples = [
            *(replace(observation, events=(event,)) for event in new_events),
            replace(observation, events=()),
        ]
        return [
            line
            for sample in samples
            for line, monitor in self._monitors
            if monitor.should_fire(sample)
        ]

    def are_done(self, before: Line | None) -> bool:
        """Return whether each trigger has fired as often as it had in simulation before the line
        `before` (None: by the end).
        """
        until = len(self._simulated) if before is None else self._simulated.index(before)
        earlier = self._simulated[:until]
        return all(monitor.fire_count >= earlier.count(line) for line, monitor in self._monitors)
