"""Finds the disruptions and errors of a live run that no fault or request accounts for.

All times are on the run record's clock.
"""

import itertools
import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from cli.errors import UsageError
from lab.checker.disruptions import Disruption
from lab.scenarios.judged.impacts import LOSES_ANY, Impact, Scope
from protocol.error_codes import ErrorCode

STAND_MAX_S = 3.0
"""The longest wait of a guest or a client that needs no cause."""

AFTERMATH_S = 20.0
"""A fault accounts for this much time after its end, unless the cluster was seen healthy sooner."""

LEAD_S = 1.0
"""A guest's last step may be this much earlier than the fault that stopped it."""

OUTAGE_REFUSALS = (
    ErrorCode.NODE_UNREACHABLE,
    ErrorCode.SOURCE_UNREACHABLE,
    ErrorCode.NO_QUORUM,
)
"""These say that something is down. Other refusals are right answers to a random request."""

SERVER_ERRORS = 500
KIND_TEXTS = {
    "pause": "stood",
    "disk-stall": "waited for its disk",
    "client-outage": "did not answer its client",
}

Interval = tuple[float, float]


@dataclass(frozen=True, slots=True)
class CommandError:
    command: str
    code: str
    message: str
    during: Interval


@dataclass(slots=True)
class Activity:
    """A fault, or one line's sequence of commands."""

    impact: Impact
    names: frozenset[str]
    """The VMs, nodes and volumes that it names."""

    began_s: float
    ended_s: float = math.inf
    recovered_s: float = math.inf
    """When the cluster was next seen healthy."""

    is_fault: bool = False
    error: CommandError | None = None

    @property
    def window(self) -> Interval:
        """The time for which it accounts."""
        if self.error is not None and self.impact.stalls:
            until_s = math.inf  # the command that ends its effect may not have run
        else:
            until_s = self.ended_s + (AFTERMATH_S if self.impact.stalls is Scope.ALL else LEAD_S)
        masked_s = self.began_s + self.impact.masked_after_s
        return self.began_s - LEAD_S, min(until_s, masked_s, self.recovered_s)

    def reaches(self, scope: Scope, names: Collection[str | None]) -> bool:
        return scope is Scope.ALL or (scope is Scope.NAMED and not self.names.isdisjoint(names))


@dataclass(frozen=True, slots=True)
class Problem:
    text: str
    """Its first clause names the kind, and is the same in a replay."""

    during: Interval
    depends_on_time: bool = True
    """Whether an overloaded machine could be the cause."""


@dataclass(frozen=True, slots=True)
class Move:
    """A migration. Once it has committed, the loss of its target restarts the guest."""

    vm: str
    target: str
    during: Interval


def find_problems(
    activities: Sequence[Activity],
    disruptions: Sequence[Disruption],
    *,
    api_outages: Iterable[Interval] = (),
    moves: Sequence[Move] = (),
) -> list[Problem]:
    """Return what nothing accounts for, oldest first."""
    causes = [*activities, *_double_faults(activities)]
    problems = [
        *_check_restarts(causes, disruptions, moves),
        *_check_waits(causes, disruptions),
        *_check_errors(causes),
        *_check_api(causes, api_outages),
    ]
    return sorted(problems, key=lambda problem: problem.during)


def was_requested(restart: Disruption, activities: Sequence[Activity]) -> bool:
    requests = [activity for activity in activities if not activity.is_fault]
    return not any(_check_restarts(requests, [restart], ()))


def _double_faults(activities: Sequence[Activity]) -> Iterator[Activity]:
    """Two outages at once may take quorum or the last path away, and so account for anything."""
    outages = [
        replace(activity, impact=LOSES_ANY)
        for activity in activities
        if activity.impact.stalls is Scope.ALL
    ]
    for first, second in itertools.combinations(outages, 2):
        if _overlap(first.window, second.window):
            yield Activity(
                impact=LOSES_ANY,
                names=frozenset(),
                began_s=min(first.began_s, second.began_s),
                recovered_s=min(max(first.window[1], second.window[1]), first.recovered_s),
            )


def _check_restarts(
    causes: Sequence[Activity], disruptions: Iterable[Disruption], moves: Sequence[Move]
) -> Iterator[Problem]:
    for restart in disruptions:
        if restart.kind != "restart":
            continue
        down = (restart.at_s, restart.until_s)
        targets = [
            move.target for move in moves if move.vm == restart.vm and _overlap(move.during, down)
        ]
        names = (restart.vm, restart.node, *targets)
        # A guest that stands can lose its memory at any time before it runs again.
        if not any(
            cause.reaches(cause.impact.restarts, names) and _overlap(cause.window, down)
            for cause in causes
        ):
            yield Problem(f"{restart.vm} lost its memory without need: {_where(restart)}", down)


def _check_waits(
    causes: Sequence[Activity], disruptions: Sequence[Disruption]
) -> Iterator[Problem]:
    for wait in disruptions:
        if wait.kind == "restart" or wait.length_s <= STAND_MAX_S:
            continue
        names = (wait.vm, wait.node)
        windows = [cause.window for cause in causes if cause.reaches(cause.impact.stalls, names)]
        if wait.kind != "pause":  # a guest that does not run is judged for that
            windows += [
                (stop.at_s, stop.until_s)
                for stop in disruptions
                if stop.vm == wait.vm and stop.kind in ("pause", "restart")
            ]
        during = (wait.at_s, wait.until_s)
        if _uncovered_s(during, windows) > STAND_MAX_S:
            yield Problem(f"{wait.vm} {KIND_TEXTS[wait.kind]} without need: {_where(wait)}", during)


def _check_errors(causes: Sequence[Activity]) -> Iterator[Problem]:
    for activity in causes:
        error = activity.error
        if error is None or is_plain_refusal(error.code):
            continue
        detail = f"{error.command}: {error.message} ({error.code})"
        if error.code == ErrorCode.INTERNAL:
            text = f"a request ended in an internal error: {detail}"
            yield Problem(text, error.during, depends_on_time=False)
        elif error.code == UsageError.code:
            yield Problem(f"a command is invalid: {detail}", error.during, depends_on_time=False)
        elif not any(
            _may_fail(other, activity) and _overlap(other.window, error.during) for other in causes
        ):
            yield Problem(f"an operation failed without need: {detail}", error.during)


def _may_fail(other: Activity, request: Activity) -> bool:
    if other is request:
        return False
    # A request on a whole node concerns VMs that it does not name.
    is_disturbed = request.impact.fails is Scope.ALL and other.impact.fails is not Scope.NONE
    return is_disturbed or other.reaches(other.impact.fails, request.names)


def is_plain_refusal(code: str) -> bool:
    refusals = {known.value for known in ErrorCode if known.status < SERVER_ERRORS}
    return code in refusals and code not in OUTAGE_REFUSALS


def _check_api(causes: Sequence[Activity], outages: Iterable[Interval]) -> Iterator[Problem]:
    windows = [cause.window for cause in causes if cause.impact.stalls is Scope.ALL]
    for began_s, ended_s in outages:
        if _uncovered_s((began_s, ended_s), windows) > STAND_MAX_S:
            text = f"a client of the API did not reach the leader: for {ended_s - began_s:.1f} s"
            yield Problem(text, (began_s, ended_s))


def _where(disruption: Disruption) -> str:
    node = f" on {disruption.node}" if disruption.node else ""
    cause = f" ({disruption.cause})" if disruption.cause else ""
    return f"for {disruption.length_s:.1f} s{node}{cause}"


def _overlap(first: Interval, second: Interval) -> bool:
    return first[0] <= second[1] and second[0] <= first[1]


def _uncovered_s(interval: Interval, windows: Iterable[Interval]) -> float:
    """Return how much of the interval lies in no window."""
    position_s, end_s = interval
    uncovered_s = 0.0
    for began_s, ended_s in sorted(windows):
        uncovered_s += max(0.0, min(began_s, end_s) - position_s)
        position_s = max(position_s, ended_s)
    return uncovered_s + max(0.0, end_s - position_s)
