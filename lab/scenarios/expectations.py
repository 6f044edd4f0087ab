"""The `expect` lines of a script: parsing, and checking them against a finished run."""

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.scenarios.conditions import (
    Comparison,
    Condition,
    Ended,
    Logged,
    Reached,
    RunsOn,
    Sight,
    Unit,
    holds,
    read_conditions,
    said,
)
from protocol.units import plural

BLACKOUT = "blackout"
CLIENT_GAP = "client-gap"
OVERALL: Mapping[str, Unit] = {
    BLACKOUT: Unit.TIME,
    "failover": Unit.TIME,
    "gap": Unit.TIME,
    CLIENT_GAP: Unit.TIME,
    "rounds": Unit.COUNT,
    "restarts": Unit.COUNT,
    "members": Unit.COUNT,
    "running": Unit.COUNT,
}
"""Metrics of a whole run, computed by `lab.scenarios.history`:

* blackout: the longest blackout of a completed migration;
* failover: the longest time from the loss of a guest to its restart;
* gap: the longest time for which a VM did not run;
* client-gap: the longest time for which a VM's clients got no reply;
* rounds: the most rounds of any migration;
* restarts: the number of guest restarts;
* members, running: the number of members and of running VMs at the end.
"""

NO_FALSE_DOWN = Comparison("false-downs", "=", 0)


class Verdict(enum.Enum):
    """The result of an expectation or of a whole run."""

    PASS = "pass"
    FAIL = "fail"
    INCONCLUSIVE = "inconclusive"


@dataclass(frozen=True, slots=True)
class Expectation:
    """An `expect` line: a condition that must hold, or with `expect no`, must not."""

    words: str
    condition: Condition
    is_wanted: bool = True
    line: int = 1

    @property
    def asks_clients(self) -> bool:
        """Whether it needs clients that measure the VMs' reply gaps."""
        return self._is_of(CLIENT_GAP)

    @property
    def limits_blackouts(self) -> bool:
        return self._is_of(BLACKOUT)

    def _is_of(self, figure: str) -> bool:
        return isinstance(self.condition, Comparison) and self.condition.figure == figure


@dataclass(frozen=True, slots=True)
class Judged:
    """The verdict on an expectation, and the value that was observed."""

    words: str
    verdict: Verdict
    found: str

    @property
    def is_off(self) -> bool:
        return self.verdict is not Verdict.PASS


def read_expectation(words: Sequence[str], text: str, line: int) -> Expectation:
    """Parse the tokens after `expect`. Raises ValueError on invalid syntax."""
    if list(words) == ["no", "false", "down"]:
        return Expectation(text, NO_FALSE_DOWN, line=line)
    is_wanted = words[0] != "no"
    conditions, taken = read_conditions(words if is_wanted else words[1:], OVERALL)
    if len(conditions) > 1 or taken + (not is_wanted) < len(words):
        raise ValueError(
            f"unexpected text after the condition in 'expect {text}': write one expectation per "
            "line"
        )
    return Expectation(text, conditions[0], is_wanted, line)


def judge(expectation: Expectation, sight: Sight) -> Judged:
    """Check an expectation against a whole run. An unmeasured metric makes it inconclusive."""
    held = holds(expectation.condition, sight)
    if held is None:
        return Judged(expectation.words, Verdict.INCONCLUSIVE, "there was nothing to measure")
    verdict = Verdict.PASS if held is expectation.is_wanted else Verdict.FAIL
    return Judged(expectation.words, verdict, _found(expectation.condition, sight))


def _found(condition: Condition, sight: Sight) -> str:
    match condition:
        case Comparison(figure):
            return said(sight.figures[figure], OVERALL.get(figure, Unit.COUNT))
        case Logged():
            return f"{plural(sum(map(condition.is_told_by, sight.events)), 'matching event')}"
        case RunsOn(vm):
            return f"{vm} runs on {', '.join(sight.runs.get(vm, ())) or 'no node'}"
        case Ended(attempt):
            return f"attempt {attempt}: {sight.outcomes.get(attempt) or 'not ended'}"
        case Reached(attempt):
            return (
                f"steps reached by attempt {attempt}: "
                f"{', '.join(sight.steps.get(attempt, ())) or 'none'}"
            )
