"""VM health checks: LooksAlive, IsAlive, PendingTimeout and DeadlockTimeout.

The checks use the reports in the owner's ping responses. While reports are late or missing, the
liveness checks are suspended and their timers restart.
"""

import enum
from dataclasses import dataclass, replace

from coordinator.store.group_properties import IS_ALIVE_MS, LOOKS_ALIVE_MS, NONE
from coordinator.store.group_rows import ResourceRow
from protocol.messages import VmReport
from protocol.names import PAGE_BYTES, Epoch, Hold, Incarnation, Workload
from protocol.workload import PASSIVE_WORKLOADS

SLOWEST_S = 10.0
"""A guest that writes less than one page in this time is exempt from the progress check."""


class Phase(enum.Enum):
    STARTING = "asked to start, not online yet"
    ONLINE = "online"
    STOPPING = "asked to stop or fail, no response yet"


@dataclass(frozen=True, slots=True)
class Limits:
    """A resource's poll intervals and timeouts, in seconds."""

    looks_alive_s: float
    is_alive_s: float
    pending_s: float
    deadlock_s: float

    @staticmethod
    def from_resource(resource: ResourceRow) -> "Limits":
        looks_alive_ms, is_alive_ms = (
            resource.number(name) for name in ("LooksAlivePollInterval", "IsAlivePollInterval")
        )
        return Limits(
            (LOOKS_ALIVE_MS if looks_alive_ms == NONE else looks_alive_ms) / 1000,
            (IS_ALIVE_MS if is_alive_ms == NONE else is_alive_ms) / 1000,
            resource.number("PendingTimeout") / 1000,
            resource.number("DeadlockTimeout") / 1000,
        )


@dataclass(frozen=True, slots=True)
class Sample:
    """One observation of a VM.

    `report` is the owner's report for the row's epoch, if any. `reported_at` is the time of the
    owner's last report, or None if that is stale. `may_stall` means that the guest is not expected
    to make progress.
    """

    incarnation: Incarnation
    epoch: Epoch
    phase: Phase
    reported_at: float | None
    report: VmReport | None
    may_stall: bool


@dataclass(frozen=True, slots=True)
class History:
    """The state carried between samples: timers, and the step count at the last IsAlive check."""

    incarnation: Incarnation
    epoch: Epoch
    phase: Phase
    since: float
    seen_at: float
    checked_at: float
    steps: int
    is_reported: bool = False


@dataclass(frozen=True, slots=True)
class Unhealthy:
    """The resource has failed. Its owner must terminate it and confirm."""

    reason: str


@dataclass(frozen=True, slots=True)
class StopTimedOut:
    """The owner has not confirmed a stop. This can be reported, but not remedied."""

    after_s: float


Finding = Unhealthy | StopTimedOut


def makes_steps(workload: Workload, running_percent: int = 100) -> bool:
    """Return whether a running guest with this workload makes a step within `SLOWEST_S`."""
    counted = workload.parts[-1]
    if counted.name in PASSIVE_WORKLOADS:  # a service may have no clients
        return False
    rate = counted.rate_bytes_per_s * running_percent / 100
    return rate == 0 or rate * SLOWEST_S >= PAGE_BYTES  # 0 selects the default rate, which is fast


def is_stall_expected(
    report: VmReport | None, workload: Workload, has_lease: bool, running_percent: int = 100
) -> bool:
    """Return whether the guest is allowed to stall: it is paused, idle or without a lease."""
    is_paused = report is not None and report.holds is not Hold.NONE
    return is_paused or not has_lease or not makes_steps(workload, running_percent)


def evaluate(
    history: History | None, sample: Sample, limits: Limits, now: float
) -> tuple[History, Finding | None]:
    """Add a sample to the history. Return the new history and any finding, reported only once."""
    key = (sample.incarnation, sample.epoch, sample.phase)
    steps = -1 if sample.report is None else sample.report.steps
    if history is None or (history.incarnation, history.epoch, history.phase) != key:
        new_history = History(
            incarnation=sample.incarnation,
            epoch=sample.epoch,
            phase=sample.phase,
            since=now,
            seen_at=now,
            checked_at=now,
            steps=steps,
        )
        return new_history, None
    match sample.phase:
        case Phase.STARTING:
            if sample.report is not None and sample.report.holds is not Hold.NONE:
                return replace(history, since=now), None
            if not history.is_reported and now - history.since >= limits.pending_s:
                reason = (
                    f"it did not come online within its PendingTimeout of {limits.pending_s:g} s"
                )
                return replace(history, is_reported=True), Unhealthy(reason)
        case Phase.STOPPING:
            if not history.is_reported and now - history.since >= limits.deadlock_s:
                return replace(history, is_reported=True), StopTimedOut(limits.deadlock_s)
        case Phase.ONLINE:
            return _check_liveness(history, sample, limits, now)
    return history, None


def _check_liveness(
    history: History, sample: Sample, limits: Limits, now: float
) -> tuple[History, Finding | None]:
    if sample.reported_at is None:
        return replace(history, seen_at=now, checked_at=now, steps=-1), None
    report = sample.report
    if report is None:
        if not history.is_reported and sample.reported_at - history.seen_at >= limits.looks_alive_s:
            return replace(history, is_reported=True), Unhealthy(
                "it failed LooksAlive: its node no longer reports it"
            )
        return history, None
    if sample.may_stall or history.steps < 0 or report.steps != history.steps:
        return _updated_history(history, now, report.steps, now), None
    if not history.is_reported and sample.reported_at - history.checked_at >= limits.is_alive_s:
        reason = f"it failed IsAlive: its guest made no progress for {limits.is_alive_s:g} s"
        return replace(history, seen_at=now, is_reported=True), Unhealthy(reason)
    return _updated_history(history, now, history.steps, history.checked_at), None


def _updated_history(history: History, now: float, steps: int, checked_at: float) -> History:
    # Runs for every busy VM on every tick, and `replace` is several times slower.
    return History(
        incarnation=history.incarnation,
        epoch=history.epoch,
        phase=history.phase,
        since=history.since,
        seen_at=now,
        checked_at=checked_at,
        steps=steps,
        is_reported=history.is_reported,
    )
