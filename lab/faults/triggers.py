"""When a fault fires: at a cmdlet call, or at a step of a migration."""

import contextlib
import re
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import PureWindowsPath

from cli.errors import UsageError
from lab.faults.breakpoints import CALL, RETURN, Handler, Hit, Reply, listening
from lab.faults.script_names import GENERATED, has_random_name
from lab.process.home import LabRecord
from protocol.names import STEPS_BY_NAME, Step
from protocol.naming import same_name

STEPS = tuple(step.value for step in Step if step not in (Step.REQUEST, Step.ADMISSION))
"""The steps that run on nodes."""

CALL_NAME = re.compile(r"\w+-\w+|\.\w+")


@dataclass(frozen=True, slots=True)
class Trigger:
    """The `nth` call of a cmdlet, or the `nth` migration to reach a step, counted from 1."""

    at: str
    nth: int = 1
    line: int | None = None
    """Count only the calls from this line of a script."""

    script: str | None = None
    """Count only the calls from a file of this name, or with "" those from inline code."""

    after: bool = False
    """Fire when the call returns."""

    times: int = 1
    """The number of consecutive matches that fire."""

    def __post_init__(self) -> None:
        if not self.is_step and not CALL_NAME.fullmatch(self.at):
            raise UsageError(
                f"cannot arm a fault at {self.at!r}: expected a cmdlet such as Move-VM, or a "
                f"migration step from {STEPS[0]} to {STEPS[-1]}, or its name: "
                f"{', '.join(STEPS_BY_NAME)}"
            )
        if self.is_step and (self.after or self.line is not None):
            raise UsageError(f"--after and --line apply to calls, and {self.at} is a step")

    @property
    def is_step(self) -> bool:
        return self.point in STEPS

    @property
    def point(self) -> str:
        if step := STEPS_BY_NAME.get(self.at.lower()):
            return step.value
        if self.at.upper() in STEPS:
            return self.at.upper()
        return RETURN if self.after else CALL

    def matches(self, hit: Hit) -> bool:
        if self.is_step:
            return True
        if self.script is not None and not self._is_own_file(hit["script"]):
            return False
        return same_name(hit["cmdlet"], self.at) and self.line in (None, hit["line"])

    def _is_own_file(self, script: str) -> bool:
        if self.script == GENERATED and has_random_name(script):
            return True
        return self.script == PureWindowsPath(script).name

    def __str__(self) -> str:
        if self.is_step:
            return f"at {self.point} ({Step(self.point).description}) of migration {self.nth}"
        on_line = "" if self.line is None else f" on line {self.line}"
        return f"{'after' if self.after else 'at'} call {self.nth} of {self.at}{on_line}"


@dataclass(slots=True)
class Matches:
    """How many calls or migrations a trigger has counted."""

    count: int = 0


@contextlib.asynccontextmanager
async def on_trigger(lab: LabRecord, trigger: Trigger, fire: Handler) -> AsyncIterator[Matches]:
    """During the block, call `fire` while the process that meets the trigger is held."""
    matches = Matches()

    async def handle(hit: Hit) -> Reply:
        if not trigger.matches(hit):
            return None
        matches.count += 1
        is_due = trigger.nth <= matches.count < trigger.nth + trigger.times
        return await fire(hit) if is_due else None

    async with listening(lab, [trigger.point], handle):
        yield matches
