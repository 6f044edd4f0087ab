"""Finds the disruptions and errors of a live run that no fault or request accounts for.

All times are on the run record's clock.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from cli.errors import UsageError
from lab.faults.impact import Scope
from lab.verify.checker.causes import LEAD_S, Activity, Interval, find_causes, overlap
from lab.verify.checker.dependencies import Dependency
from lab.verify.checker.disruptions import Disruption
from lab.verify.checker.reach import excusing_windows
from lab.verify.checker.record import View
from lab.verify.recording.requests import REFUSALS
from protocol.error_codes import ErrorCode

STAND_MAX_S = 3.0
"""The longest wait of a guest or a client that needs no cause."""

RIGHT_ANSWERS = (
    ErrorCode.AS_IT_WAS,
    ErrorCode.ATTEMPT_DECIDED,
    ErrorCode.ATTEMPT_ENDED,
    ErrorCode.UNKNOWN_ATTEMPT,
    ErrorCode.SAME_NODE,
    ErrorCode.SAME_VOLUME,
    ErrorCode.HAS_CHECKPOINTS,
    ErrorCode.NO_SPACE,
    ErrorCode.PERSONALITY,
    ErrorCode.QUORUM_WOULD_BE_LOST,
)
"""The refusals that a random request can get from a healthy cluster that does nothing else."""

BUSY_CODES = frozenset(code for code in REFUSALS if code.clears_by_itself)

KIND_TEXTS = {
    "pause": "stood",
    "restart": "stayed down",
    "disk-stall": "waited for its disk",
    "client-outage": "did not answer its client",
}


@dataclass(frozen=True, slots=True)
class Problem:
    text: str
    """Its first clause names the kind, and is the same in a replay."""

    during: Interval
    depends_on_time: bool = True
    """Whether an overloaded machine could be the cause."""

    is_refusal: bool = False
    """Either the request or the cluster is wrong, so the run is inconclusive."""

    vm: str = ""


def find_problems(
    activities: Sequence[Activity],
    disruptions: Sequence[Disruption],
    *,
    resets: Iterable[Disruption] = (),
    api_outages: Iterable[Interval] = (),
    dependencies: Sequence[Dependency] = (),
    views: Sequence[View] = (),
) -> list[Problem]:
    """Return what nothing accounts for, oldest first.

    `resets` are the waits of clients that ended with the loss of their connections.
    """
    causes = find_causes(activities, views)
    problems = [*_check_errors(activities), *_check_api(causes, api_outages)]
    stops = [each for each in disruptions if each.kind in ("pause", "restart")]
    for disruption in filter(_needs_cause, disruptions):
        windows = excusing_windows(disruption, causes, dependencies)
        problems += _check_disruption(disruption, windows, stops)
    for reset in resets:
        problems += _check_reset(reset, excusing_windows(reset, causes, dependencies), stops)
    return sorted(problems, key=lambda problem: problem.during)


def was_requested(restart: Disruption, activities: Sequence[Activity]) -> bool:
    requests = [activity for activity in activities if not activity.is_fault]
    return bool(excusing_windows(restart, requests, ()))


def _needs_cause(disruption: Disruption) -> bool:
    """A lease that ends shows that redundancy has failed, however soon it is renewed."""
    has_lost_lease = disruption.kind == "pause" and disruption.cause == "lease-expired"
    return disruption.kind == "restart" or has_lost_lease or disruption.length_s > STAND_MAX_S


def _check_disruption(
    disruption: Disruption, windows: Sequence[Interval], stops: Iterable[Disruption]
) -> Iterator[Problem]:
    kind = disruption.kind
    if kind in ("disk-stall", "client-outage"):  # a guest that does not run is judged for that
        windows = [*windows, *(_interval(stop) for stop in stops if stop.vm == disruption.vm)]
    if kind == "restart" and not windows:
        yield _needless(disruption, "lost its memory")
    elif kind == "restart" and disruption.has_ended:
        return  # it may have waited for `recover`; the checker bounds the time of a failover
    elif not windows or _uncovered_s(_interval(disruption), windows) > STAND_MAX_S:
        yield _needless(disruption, KIND_TEXTS[kind])


def _check_reset(
    reset: Disruption, windows: Sequence[Interval], stops: Iterable[Disruption]
) -> Iterator[Problem]:
    """A connection must survive a live migration, but not a save, a restart or a long pause."""
    around = (reset.at_s - LEAD_S, reset.until_s + LEAD_S)
    was_stopped = any(
        _needs_cause(stop) or stop.cause in ("save", "suspend")
        for stop in stops
        if stop.vm == reset.vm and overlap(_interval(stop), around)
    )
    if not windows and not was_stopped:
        yield Problem(
            f"{reset.vm} lost its client's connection without need: {reset.cause}",
            _interval(reset),
            depends_on_time=reset.length_s > LEAD_S,
            vm=reset.vm,
        )


def _check_errors(activities: Sequence[Activity]) -> Iterator[Problem]:
    for request in activities:
        error = request.error
        if error is None or error.code in RIGHT_ANSWERS:
            continue
        others = [other for other in activities if other is not request]
        detail = f"{error.command}: {error.message} ({error.code})"
        if error.code == ErrorCode.INTERNAL:
            text = f"a request ended in an internal error: {detail}"
            yield Problem(text, error.during, depends_on_time=False)
        elif error.code == UsageError.code:
            yield Problem(f"a command is invalid: {detail}", error.during, depends_on_time=False)
        elif error.code in REFUSALS:
            if not any(_may_conflict(other, request) for other in others):
                text = f"a request was refused without a known reason: {detail}"
                yield Problem(text, error.during, depends_on_time=False, is_refusal=True)
        elif not any(
            _may_fail(other, request) and overlap(other.window, error.during) for other in others
        ):
            yield Problem(f"an operation failed without need: {detail}", error.during)


def _may_fail(other: Activity, request: Activity) -> bool:
    # A request on a whole node concerns VMs that it does not name.
    is_disturbed = request.impact.fails is Scope.ALL and other.impact.fails is not Scope.NONE
    return is_disturbed or other.reaches(other.impact.fails, request.names)


def _may_conflict(other: Activity, request: Activity) -> bool:
    """What an activity leaves behind, such as a VM that is off, stays until `recover`."""
    error = request.error
    assert error is not None
    if not overlap((other.began_s, other.recovered_s), error.during):
        return False
    is_busy = error.code in BUSY_CODES and not other.is_fault
    return is_busy or _may_fail(other, request)


def _check_api(causes: Sequence[Activity], outages: Iterable[Interval]) -> Iterator[Problem]:
    windows = [cause.window for cause in causes if cause.impact.hides_leader]
    for began_s, ended_s in outages:
        if _uncovered_s((began_s, ended_s), windows) > STAND_MAX_S:
            text = f"a client of the API did not reach the leader: for {ended_s - began_s:.1f} s"
            yield Problem(text, (began_s, ended_s))


def _needless(disruption: Disruption, what: str) -> Problem:
    length = f"{disruption.length_s:.1f} s{'' if disruption.has_ended else ' so far'}"
    node = f" on {disruption.node}" if disruption.node else ""
    cause = f" ({disruption.cause})" if disruption.cause else ""
    text = f"{disruption.vm} {what} without need: for {length}{node}{cause}"
    return Problem(text, _interval(disruption), vm=disruption.vm)


def _interval(disruption: Disruption) -> Interval:
    return disruption.at_s, disruption.until_s


def _uncovered_s(interval: Interval, windows: Iterable[Interval]) -> float:
    """Return how much of the interval lies in no window."""
    position_s, end_s = interval
    uncovered_s = 0.0
    for began_s, ended_s in sorted(windows):
        uncovered_s += max(0.0, min(began_s, end_s) - position_s)
        position_s = max(position_s, ended_s)
    return uncovered_s + max(0.0, end_s - position_s)
