"""Triggers: `when` lines that fire once their conditions hold, optionally repeatedly or at
random.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from random import Random

from lab.scenarios.conditions import (
    Comparison,
    Condition,
    Logged,
    Reached,
    Sight,
    Unit,
    bound_of,
    holds,
    read_conditions,
)
from lab.topology.marked_yaml import did_you_mean
from protocol.names import Step

NOW: Mapping[str, Unit] = {
    "round": Unit.COUNT,
    "sent": Unit.SHARE,
    "members": Unit.COUNT,
    "running": Unit.COUNT,
}
"""Metrics of the current moment: the round of the newest migration and the fraction of it that was
sent, the members of the committed view, and the running VMs.
"""

OF_MIGRATION = frozenset({"round", "sent"})
MORE: Mapping[str, Unit] = {"every": Unit.COUNT, "times": Unit.COUNT, "chance": Unit.SHARE}


@dataclass(frozen=True, slots=True)
class Trigger:
    """Conditions that must hold together, and the modifiers that select which matches fire."""

    conditions: tuple[Condition, ...]
    every: int = 1
    """Fire on every nth match."""

    times: int = 1
    """Fire at most this often."""

    chance: float = 1.0

    @property
    def steps(self) -> frozenset[Step]:
        """The migration steps that it waits for."""
        return frozenset(Step(one.step) for one in self.conditions if isinstance(one, Reached))

    @property
    def is_plain(self) -> bool:
        """Whether it fires on the first match and never again."""
        return (self.every, self.times, self.chance) == (1, 1, 1.0)

    @property
    def watches_rounds(self) -> bool:
        """Whether it depends on the round or progress of the newest migration."""
        return any(
            isinstance(one, Comparison) and one.figure in OF_MIGRATION for one in self.conditions
        )

    @property
    def watches_a_migration(self) -> bool:
        return bool(self.steps) or self.watches_rounds

    @property
    def waits_for_events(self) -> bool:
        return any(isinstance(one, Logged) for one in self.conditions)


def read_trigger(words: Sequence[str]) -> Trigger:
    """Parse the tokens between `when` and the colon. Raises ValueError on invalid syntax."""
    conditions, taken = read_conditions(words, NOW)
    more = words[taken:]
    said: dict[str, float] = {}
    for key, value in zip(more[::2], [*more[1::2], ""], strict=False):
        if key not in MORE:
            raise ValueError(
                f"unexpected {key!r} after a condition: {did_you_mean(key, ('and', *MORE))}"
            )
        said[key] = bound_of(value, MORE[key])
        if not said[key]:
            raise ValueError(f"'{key} {value}' would never fire: use a value above 0")
    return Trigger(
        conditions, int(said.get("every", 1)), int(said.get("times", 1)), said.get("chance", 1.0)
    )


def chance_of(seed: int, line: int) -> Callable[[], float]:
    """Return the random source of one script line. It yields the same sequence on every fabric."""
    return Random(f"{seed}/triggers/{line}").random


class Watch:
    """The firing state of one trigger. `draw` returns a random number from 0 to 1 for `chance`."""

    def __init__(self, trigger: Trigger, draw: Callable[[], float]) -> None:
        self.trigger = trigger
        self.done = 0
        self._draw = draw
        self._came = 0
        self._held = False

    def comes(self, sight: Sight) -> bool:
        """Process an observation and return whether the trigger fires.

        Conditions on state match when they become true. Conditions on events match once per event.
        """
        trigger = self.trigger
        if self.done == trigger.times:
            return False
        held, self._held = self._held, all(holds(one, sight) for one in trigger.conditions)
        if not self._held or (held and not trigger.waits_for_events):
            return False
        self._came += 1
        if self._came % trigger.every or self._draw() >= trigger.chance:
            return False
        self.done += 1
        return True
