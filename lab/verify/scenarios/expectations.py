"""The `expect` lines of a script: parsing, and checking them against a finished run."""

import enum
import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from lab.verify.checker import finding
from lab.verify.checker.evidence import Evidence, overall_verdict
from lab.verify.scenarios.conditions import (
    COMPARE,
    AttemptEnded,
    Comparison,
    Condition,
    EventLogged,
    Observation,
    RunsOn,
    Sample,
    StepReached,
    Unit,
    evaluate,
    format_metric,
    parse_conditions,
)
from lab.verify.simulation.topology.model import name_list
from protocol.event_ids import EventId
from protocol.units import plural

BLACKOUT = "blackout"
CLIENT_GAP = "client-gap"
RUN_METRICS: Mapping[str, Unit] = {
    BLACKOUT: Unit.TIME,
    "failover": Unit.TIME,
    "gap": Unit.TIME,
    CLIENT_GAP: Unit.TIME,
    "rounds": Unit.COUNT,
    "restarts": Unit.COUNT,
    "members": Unit.COUNT,
    "running": Unit.COUNT,
}
"""Metrics of a whole run, computed by `lab.verify.scenarios.metrics`:

* blackout: the longest blackout of a completed migration;
* failover: the longest time from the loss of a guest to its restart, or to the end;
* gap: the longest time for which a VM did not run, or was booting again;
* client-gap: the longest time for which a VM's clients got no reply;
* rounds: the most rounds of any migration;
* restarts: how often a guest lost its memory, or was restored from a saved state;
* members, running: the number of members and of running VMs at the end.
"""

NO_FALSE_DOWN = Comparison("false-downs", "=", 0)


class Verdict(enum.Enum):
    """The result of an expectation or of a whole run."""

    PASS = "pass"
    FAIL = "fail"
    INCONCLUSIVE = "inconclusive"

    @staticmethod
    def of(evidence: Iterable[Evidence]) -> "Verdict":
        """Return the verdict that follows from the evidence. Without any, it is inconclusive."""
        match overall_verdict(evidence):
            case finding.Verdict.HOLDS:
                return Verdict.PASS
            case finding.Verdict.VIOLATED:
                return Verdict.FAIL
        return Verdict.INCONCLUSIVE


@dataclass(frozen=True, slots=True)
class Expectation:
    """An `expect` line: a condition that must hold, or with `expect no`, must not."""

    text: str
    condition: Condition
    must_hold: bool = True
    line: int = 1

    @property
    def needs_clients(self) -> bool:
        """Whether the expectation needs clients that measure the VMs' reply gaps."""
        return self._uses_metric(CLIENT_GAP)

    @property
    def includes_boots(self) -> bool:
        return self._uses_metric("gap") or self.needs_clients

    @property
    def limits_blackouts(self) -> bool:
        return self._uses_metric(BLACKOUT)

    def _uses_metric(self, metric: str) -> bool:
        return isinstance(self.condition, Comparison) and self.condition.metric == metric


@dataclass(frozen=True, slots=True)
class ExpectationResult:
    """What was examined for an expectation, and the value that was observed."""

    text: str
    evidence: Sequence[Evidence]
    observed: str

    @staticmethod
    def failed(text: str, reason: str) -> "ExpectationResult":
        evidence = Evidence(subject="the run", examined=1, unit="runs", violations=1)
        return ExpectationResult(text, [evidence], reason)

    @staticmethod
    def not_checked(text: str, reason: str) -> "ExpectationResult":
        return ExpectationResult(text, [], reason)

    @property
    def verdict(self) -> Verdict:
        return Verdict.of(self.evidence)

    @property
    def is_unmet(self) -> bool:
        return self.verdict is not Verdict.PASS


def parse_expectation(tokens: Sequence[str], text: str, line: int) -> Expectation:
    """Parse the tokens after `expect`. Raises ValueError on invalid syntax."""
    if list(tokens) == ["no", "false", "down"]:
        return Expectation(text, NO_FALSE_DOWN, line=line)
    must_hold = tokens[0] != "no"
    conditions, consumed = parse_conditions(tokens if must_hold else tokens[1:], RUN_METRICS)
    if len(conditions) > 1 or consumed + (not must_hold) < len(tokens):
        raise ValueError(
            f"unexpected text after the condition in 'expect {text}': write one expectation per "
            "line"
        )
    return Expectation(text, conditions[0], must_hold, line)


def check_expectation(expectation: Expectation, observation: Observation) -> ExpectationResult:
    """Check an expectation against a whole run. Missing evidence makes it inconclusive."""
    condition = expectation.condition
    held = evaluate(condition, observation)
    is_violated = held is not None and held is not expectation.must_hold
    if isinstance(condition, Comparison):
        samples = observation.samples.get(condition.metric, ())
        culprits = _find_culprits(expectation, condition, observation) if is_violated else set()
        evidence = [replace(each.evidence, violations=int(each in culprits)) for each in samples]
    else:
        evidence = [replace(_examine(condition, observation), violations=int(is_violated))]
    observed = "there was nothing to measure"
    if held is not None:
        observed = _describe_observed(condition, observation)
    observed += _describe_missing(evidence)
    if Verdict.of(evidence) is not Verdict.PASS and observation.isolation_waits:
        observed += f". {' '.join(observation.isolation_waits)}"
    return ExpectationResult(expectation.text, evidence, observed)


def _find_culprits(
    expectation: Expectation, condition: Comparison, observation: Observation
) -> set[Sample]:
    """Return the samples that are to blame for a metric that misses its bound."""

    def is_met(value: float) -> bool:
        return COMPARE[condition.operator](value, condition.bound) is expectation.must_hold

    samples = observation.samples.get(condition.metric, ())
    may_grow = any(sample.evidence.reason for sample in samples)
    if may_grow and (observation.metrics[condition.metric] < condition.bound or is_met(math.inf)):
        return set()
    measured = {sample for sample in samples if sample.evidence.examined}
    return {sample for sample in measured if not is_met(sample.value)} or measured


def _examine(
    condition: EventLogged | RunsOn | AttemptEnded | StepReached, observation: Observation
) -> Evidence:
    """Return the evidence on a condition's subject. `expect no` holds of what is absent."""
    match condition:
        case EventLogged(pattern):
            is_unknown = isinstance(pattern, int) and pattern not in set(EventId)
            return Evidence(
                subject="the event log",
                examined=observation.events_read,
                unit="events",
                missing=f"hvlab has no event {pattern}" if is_unknown else "",
            )
        case RunsOn(vm):
            return Evidence(subject=vm, examined=int(vm in observation.vms), unit="VMs")
        case AttemptEnded(attempt):
            has_ended = observation.outcomes.get(attempt) is not None
            return Evidence(subject=f"attempt {attempt}", examined=int(has_ended), unit="outcomes")
        case StepReached(attempt):
            exists = attempt in observation.steps
            return Evidence(subject=f"attempt {attempt}", examined=int(exists), unit="migrations")


def _describe_missing(evidence: Iterable[Evidence]) -> str:
    subjects: dict[tuple[str, str], list[str]] = {}
    for each in evidence:
        if reason := each.reason or each.missing:
            label = "not checked: " if each.reason else ""
            subjects.setdefault((label, reason), []).append(each.subject)
    return "".join(
        f"; {label}{name_list(names)} ({reason})" for (label, reason), names in subjects.items()
    )


def _describe_observed(condition: Condition, observation: Observation) -> str:
    match condition:
        case Comparison(metric):
            return format_metric(observation.metrics[metric], RUN_METRICS.get(metric, Unit.COUNT))
        case EventLogged():
            return f"{plural(sum(map(condition.matches, observation.events)), 'matching event')}"
        case RunsOn(vm):
            return f"{vm} runs on {', '.join(observation.running_on.get(vm, ())) or 'no node'}"
        case AttemptEnded(attempt):
            return f"attempt {attempt}: {observation.outcomes.get(attempt) or 'not ended'}"
        case StepReached(attempt):
            return (
                f"steps reached by attempt {attempt}: "
                f"{', '.join(observation.steps.get(attempt, ())) or 'none'}"
            )
