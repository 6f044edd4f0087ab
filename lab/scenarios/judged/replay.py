"""Replay of a schedule on a live lab: the same commands at the same times or migration steps."""

from lab.scenarios.conditions import StepReached
from lab.scenarios.judged.schedule import Schedule, parse_schedule_line
from lab.scenarios.judged.snapshot import ClusterSnapshot
from lab.scenarios.triggers import Trigger


class Replay:
    """A `CommandSource` that returns the lines of a schedule."""

    def __init__(self, schedule: Schedule) -> None:
        self._timed: list[tuple[float, str]] = []
        self._at_steps: dict[StepReached, list[str]] = {}
        for text in schedule.lines:
            match parse_schedule_line(text).when:
                case float(when_s):
                    self._timed.append((when_s, text))
                case Trigger((StepReached() as step,)):
                    self._at_steps.setdefault(step, []).append(text)
                case _:
                    raise ValueError(f"cannot replay a line with this trigger: {text}")
        self.is_over = not self._timed
        self.healed_s = max((when_s for when_s, _ in self._timed), default=0.0)

    @property
    def next_s(self) -> float:
        return self._timed[0][0] if self._timed else 0.0

    def initial_lines(self) -> list[str]:
        return self.due_lines(0.0, ClusterSnapshot())

    def due_lines(self, at_s: float, _snapshot: ClusterSnapshot) -> list[str]:
        due = [text for when_s, text in self._timed if when_s <= at_s]
        self._timed = self._timed[len(due) :]
        self.is_over = not self._timed
        return due

    def step_lines(self, _at_s: float, snapshot: ClusterSnapshot) -> list[str]:
        if snapshot.migration is None:
            return []
        return self._at_steps.pop(
            StepReached(snapshot.migration.attempt, snapshot.migration.step), []
        )
