"""The restart policy: restart a failed resource, fail its group over, or leave it failed.

A pure function of settings, counters and steady time. Setting names are those of Windows.
"""

import enum
from dataclasses import dataclass, replace

from coordinator.store.group_properties import NONE
from coordinator.store.group_rows import GroupRow, ResourceRow


class Remedy(enum.Enum):
    RESTART = "restart on the same node"
    FAIL_OVER = "fail over to the next node"
    STAY_FAILED = "stay failed"


@dataclass(frozen=True, slots=True)
class Verdict:
    """The chosen remedy, the group with updated counters, and the reason if it stays failed."""

    remedy: Remedy
    group: GroupRow
    why: str = ""


def failover_limit(group: GroupRow, nodes: int) -> int:
    """Return FailoverThreshold, which defaults to the node count minus one."""
    threshold = group.number("FailoverThreshold")
    return max(0, nodes - 1) if threshold == NONE else threshold


def decide_remedy(
    group: GroupRow, part: str, has_other: bool, nodes: int, steady: float
) -> Verdict:
    """Decide how to handle a failure of resource `part`. `has_other`: a failover target exists."""
    resource: ResourceRow = getattr(group, part)
    action = resource.number("RestartAction")
    if action == 0:
        failed = replace(group, retry_at=None)
        return Verdict(Remedy.STAY_FAILED, failed, "RestartAction 0 does not allow a restart")
    restarts, since = _current_period(
        resource.restarts, resource.restarts_since, steady, resource.number("RestartPeriod") / 1000
    )
    if restarts < resource.number("RestartThreshold"):
        restarted = replace(resource, restarts=restarts + 1, restarts_since=since)
        return Verdict(Remedy.RESTART, _with_resource(group, part, restarted))
    if action == 1:
        why = "RestartThreshold was reached, and RestartAction 1 does not allow failover"
        return Verdict(Remedy.STAY_FAILED, _schedule_retry(group, resource, steady), why)
    failovers, period_start = _current_period(
        group.failovers, group.failovers_since, steady, group.number("FailoverPeriod") * 3600
    )
    limit = failover_limit(group, nodes)
    if failovers >= limit:
        why = f"FailoverThreshold ({limit} in {group.number('FailoverPeriod')} h) was reached"
        return Verdict(Remedy.STAY_FAILED, _schedule_retry(group, resource, steady), why)
    if not has_other:
        why = "no other node can take it"
        return Verdict(Remedy.STAY_FAILED, _schedule_retry(group, resource, steady), why)
    moved = replace(reset_restarts(group), failovers=failovers + 1, failovers_since=period_start)
    return Verdict(Remedy.FAIL_OVER, moved)


def reset_restarts(group: GroupRow) -> GroupRow:
    """Reset the restart counters, which apply per node and per retry."""
    return replace(
        group,
        configuration=replace(group.configuration, restarts=0, restarts_since=0.0),
        machine=replace(group.machine, restarts=0, restarts_since=0.0),
        retry_at=None,
    )


def reset_failures(group: GroupRow) -> GroupRow:
    """Reset all failure history, after an operator starts the group."""
    return replace(
        reset_restarts(group), failovers=0, failovers_since=0.0, move_to=None, waits_until=0.0
    )


def _current_period(count: int, since: float, steady: float, period_s: float) -> tuple[int, float]:
    """Return the count and start of the current period, which begins with its first event."""
    if count == 0 or steady - since > period_s:
        return 0, steady
    return count, since


def _with_resource(group: GroupRow, part: str, resource: ResourceRow) -> GroupRow:
    if part == "configuration":
        return replace(group, configuration=resource)
    return replace(group, machine=resource)


def _schedule_retry(group: GroupRow, resource: ResourceRow, steady: float) -> GroupRow:
    """Schedule a retry after RetryPeriodOnFailure. The maximum value means never."""
    period_ms = resource.number("RetryPeriodOnFailure")
    return replace(group, retry_at=None if period_ms == NONE else steady + period_ms / 1000)
