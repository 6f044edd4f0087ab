"""Replay of a schedule on a live lab: the same commands at the same times or migration steps."""

from lab.chaos.schedule import Schedule, line_of
from lab.chaos.seen import Seen
from lab.scenarios.conditions import Reached
from lab.scenarios.triggers import Trigger


class Replay:
    """A `CommandSource` that returns the lines of a schedule."""

    def __init__(self, schedule: Schedule) -> None:
        self._timed: list[tuple[float, str]] = []
        self._at_steps: dict[Reached, list[str]] = {}
        for text in schedule.lines:
            match line_of(text).when:
                case float(when_s):
                    self._timed.append((when_s, text))
                case Trigger((Reached() as step,)):
                    self._at_steps.setdefault(step, []).append(text)
                case _:
                    raise ValueError(f"cannot replay a line with this trigger: {text}")
        self.is_over = not self._timed
        self.healed_s = max((when_s for when_s, _ in self._timed), default=0.0)

    @property
    def next_s(self) -> float:
        return self._timed[0][0] if self._timed else 0.0

    def first(self) -> list[str]:
        return self.lines(0.0, Seen())

    def lines(self, at_s: float, _seen: Seen) -> list[str]:
        due = [text for when_s, text in self._timed if when_s <= at_s]
        self._timed = self._timed[len(due) :]
        self.is_over = not self._timed
        return due

    def reached(self, _at_s: float, seen: Seen) -> list[str]:
        if seen.move is None:
            return []
        return self._at_steps.pop(Reached(seen.move.attempt, seen.move.step), [])
