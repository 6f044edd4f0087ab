"""Replay of a schedule on a live lab: the same commands at the same times, steps or triggers."""

from lab.verify.scenarios.conditions import Observation, StepReached
from lab.verify.scenarios.judged.schedule import Schedule, parse_schedule_line
from lab.verify.scenarios.repeats import RepeatingTriggers
from lab.verify.scenarios.triggers import Trigger
from protocol.names import Step


class Replay:
    """Returns each line of a schedule when it is due."""

    def __init__(self, schedule: Schedule, trigger_wait_s: float = 0.0, seed: int = 0) -> None:
        """A trigger may still fire for `trigger_wait_s` after the last line that has run."""
        self._texts = schedule.lines
        self._timed: list[tuple[float, str]] = []
        self._at_steps: dict[StepReached | str, list[str]] = {}
        self._trigger_wait_s = trigger_wait_s
        self._last_line_s = 0.0
        self._now_s = 0.0
        conditional = []
        for index, text in enumerate(schedule.lines):
            line = parse_schedule_line(text, index)
            match line.when:
                case float(when_s):
                    self._timed.append((when_s, text))
                case Step():
                    self._at_steps.setdefault(line.when.value, []).append(text)
                case Trigger((StepReached() as step,)):
                    self._at_steps.setdefault(step, []).append(text)
                case _:
                    conditional.append(line)
        self._triggers = RepeatingTriggers(conditional, (), seed, with_one_shots=True)

    @property
    def needs_observations(self) -> bool:
        return self._triggers.can_fire

    @property
    def is_over(self) -> bool:
        can_fire = bool(self._at_steps) or self._triggers.can_fire
        is_waiting = can_fire and self._now_s < self._last_line_s + self._trigger_wait_s
        return not self._timed and not is_waiting

    def due_lines(
        self, at_s: float, step: StepReached | None, observation: Observation | None = None
    ) -> list[str]:
        due = []
        if step is not None:
            due += [*self._at_steps.pop(step, []), *self._at_steps.pop(step.step, [])]
        if observation is not None:
            due += [self._texts[line.number] for line in self._triggers.due(observation)]
        while self._timed and self._timed[0][0] <= at_s:
            due.append(self._timed.pop(0)[1])
        self._now_s = at_s
        if due:
            self._last_line_s = at_s
        return due
