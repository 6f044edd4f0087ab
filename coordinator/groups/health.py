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
    def of(resource: ResourceRow) -> "Limits":
        looks, alive = (
            resource.number(name) for name in ("LooksAlivePollInterval", "IsAlivePollInterval")
        )
        return Limits(
            (LOOKS_ALIVE_MS if looks == NONE else looks) / 1000,
            (IS_ALIVE_MS if alive == NONE else alive) / 1000,
            resource.number("PendingTimeout") / 1000,
            resource.number("DeadlockTimeout") / 1000,
        )


@dataclass(frozen=True, slots=True)
class Sight:
    """One observation of a VM.

    `report` is the owner's report for the row's epoch, if any. `reported_at` is the time of the
    owner's last report, or None if that is stale. `may_stall` means that the guest is not expected
    to make progress.
    """

    life: Incarnation
    epoch: Epoch
    phase: Phase
    reported_at: float | None
    report: VmReport | None
    excused: bool


@dataclass(frozen=True, slots=True)
class Watched:
    """The state carried between samples: timers, and the step count at the last IsAlive check."""

    life: Incarnation
    epoch: Epoch
    phase: Phase
    since: float
    seen_at: float
    checked_at: float
    steps: int
    told: bool = False


@dataclass(frozen=True, slots=True)
class Sick:
    """The resource has failed. Its owner must terminate it and confirm."""

    reason: str


@dataclass(frozen=True, slots=True)
class Stuck:
    """The owner has not confirmed a stop. This can be reported, but not remedied."""

    after_s: float


Finding = Sick | Stuck


def makes_steps(workload: Workload) -> bool:
    """Return whether a running guest with this workload makes a step within `SLOWEST_S`."""
    if workload.name in ("idle", "service"):  # a service may have no clients
        return False
    rate = workload.rate_bytes_per_s
    return rate == 0 or rate * SLOWEST_S >= PAGE_BYTES  # 0 selects the default rate, which is fast


def excuses(report: VmReport | None, workload: Workload, has_lease: bool) -> bool:
    """Return whether the guest is allowed to stall: it is paused, idle or without a lease."""
    held = report is not None and report.holds is not Hold.NONE
    return held or not has_lease or not makes_steps(workload)


def look(
    was: Watched | None, sight: Sight, limits: Limits, now: float
) -> tuple[Watched, Finding | None]:
    """Add a sample to the history. Return the new history and any finding, reported only once."""
    key = (sight.life, sight.epoch, sight.phase)
    steps = -1 if sight.report is None else sight.report.steps
    if was is None or (was.life, was.epoch, was.phase) != key:
        return Watched(*key, now, now, now, steps), None
    match sight.phase:
        case Phase.STARTING:
            if sight.report is not None and sight.report.holds is not Hold.NONE:
                return replace(was, since=now), None
            if not was.told and now - was.since >= limits.pending_s:
                reason = (
                    f"it did not come online within its PendingTimeout of {limits.pending_s:g} s"
                )
                return replace(was, told=True), Sick(reason)
        case Phase.STOPPING:
            if not was.told and now - was.since >= limits.deadlock_s:
                return replace(was, told=True), Stuck(limits.deadlock_s)
        case Phase.ONLINE:
            return _look_alive(was, sight, limits, now)
    return was, None


def _look_alive(
    was: Watched, sight: Sight, limits: Limits, now: float
) -> tuple[Watched, Finding | None]:
    if sight.reported_at is None:
        return replace(was, seen_at=now, checked_at=now, steps=-1), None
    report = sight.report
    if report is None:
        if not was.told and sight.reported_at - was.seen_at >= limits.looks_alive_s:
            return replace(was, told=True), Sick(
                "it failed LooksAlive: its node no longer reports it"
            )
        return was, None
    if sight.excused or was.steps < 0 or report.steps != was.steps:
        return _seen(was, now, report.steps, now), None
    if not was.told and sight.reported_at - was.checked_at >= limits.is_alive_s:
        reason = f"it failed IsAlive: its guest made no progress for {limits.is_alive_s:g} s"
        return replace(was, seen_at=now, told=True), Sick(reason)
    return _seen(was, now, was.steps, was.checked_at), None


def _seen(was: Watched, now: float, steps: int, checked_at: float) -> Watched:
    return replace(was, seen_at=now, checked_at=checked_at, steps=steps)
