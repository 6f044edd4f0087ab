"""Replay of a schedule on a live lab: the same commands at the same times or migration steps."""

from lab.scenarios.conditions import StepReached
from lab.scenarios.judged.schedule import Schedule, parse_schedule_line
from lab.scenarios.triggers import Trigger


class Replay:
    """Returns each line of a schedule once, when it is due."""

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

    @property
    def is_over(self) -> bool:
        return not self._timed

    def due_lines(self, at_s: float, step: StepReached | None) -> list[str]:
        due = [text for when_s, text in self._timed if when_s <= at_s]
        self._timed = self._timed[len(due) :]
        return due if step is None else [*self._at_steps.pop(step, []), *due]
