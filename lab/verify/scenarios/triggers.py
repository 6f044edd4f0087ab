"""Triggers: `when` lines that fire once their conditions hold, optionally repeatedly or at
random.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from random import Random

from lab.topology.marked_yaml import did_you_mean
from lab.verify.scenarios.conditions import (
    Comparison,
    Condition,
    EventLogged,
    Observation,
    StepReached,
    Unit,
    evaluate,
    parse_bound,
    parse_conditions,
)
from protocol.names import Step

TRIGGER_METRICS: Mapping[str, Unit] = {
    "round": Unit.COUNT,
    "sent": Unit.SHARE,
    "members": Unit.COUNT,
    "running": Unit.COUNT,
}
"""Metrics of the current moment: the round of the newest migration and the fraction of it that was
sent, the members of the committed view, and the running VMs.
"""

MIGRATION_METRICS = frozenset({"round", "sent"})
MODIFIERS: Mapping[str, Unit] = {"every": Unit.COUNT, "times": Unit.COUNT, "chance": Unit.SHARE}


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
        """The migration steps that the trigger waits for."""
        return frozenset(
            Step(condition.step)
            for condition in self.conditions
            if isinstance(condition, StepReached)
        )

    @property
    def is_one_shot(self) -> bool:
        """Whether the trigger fires on the first match and never again."""
        return (self.every, self.times, self.chance) == (1, 1, 1.0)

    @property
    def watches_rounds(self) -> bool:
        """Whether the trigger depends on the round or progress of the newest migration."""
        return any(
            isinstance(condition, Comparison) and condition.metric in MIGRATION_METRICS
            for condition in self.conditions
        )

    @property
    def watches_a_migration(self) -> bool:
        return bool(self.steps) or self.watches_rounds

    @property
    def waits_for_events(self) -> bool:
        return any(isinstance(condition, EventLogged) for condition in self.conditions)


def parse_trigger(tokens: Sequence[str]) -> Trigger:
    """Parse the tokens between `when` and the colon. Raises ValueError on invalid syntax."""
    conditions, consumed = parse_conditions(tokens, TRIGGER_METRICS)
    rest = tokens[consumed:]
    modifiers: dict[str, float] = {}
    for key, value in zip(rest[::2], [*rest[1::2], ""], strict=False):
        if key not in MODIFIERS:
            raise ValueError(
                f"unexpected {key!r} after a condition: {did_you_mean(key, ('and', *MODIFIERS))}"
            )
        modifiers[key] = parse_bound(value, MODIFIERS[key])
        if not modifiers[key]:
            raise ValueError(f"'{key} {value}' would never fire: use a value above 0")
    return Trigger(
        conditions,
        int(modifiers.get("every", 1)),
        int(modifiers.get("times", 1)),
        modifiers.get("chance", 1.0),
    )


def line_random(seed: int, line: int) -> Callable[[], float]:
    """Return the random source of one script line. It yields the same sequence on every fabric."""
    return Random(f"{seed}/triggers/{line}").random


class TriggerMonitor:
    """The firing state of one trigger. `draw` returns a random number from 0 to 1 for `chance`."""

    def __init__(self, trigger: Trigger, draw: Callable[[], float]) -> None:
        self.trigger = trigger
        self.fire_count = 0
        self._draw = draw
        self._match_count = 0
        self._held = False

    def should_fire(self, observation: Observation) -> bool:
        """Process an observation and return whether the trigger fires.

        Conditions on state match when they become true. Conditions on events match once per event.
        """
        trigger = self.trigger
        if self.fire_count == trigger.times:
            return False
        held, self._held = (
            self._held,
            all(evaluate(condition, observation) for condition in trigger.conditions),
        )
        if not self._held or (held and not trigger.waits_for_events):
            return False
        self._match_count += 1
        if self._match_count % trigger.every or self._draw() >= trigger.chance:
            return False
        self.fire_count += 1
        return True
