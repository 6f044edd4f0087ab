"""Which faults and requests can account for a disruption. Chaos and I41 share this rule."""

from collections.abc import Iterable, Sequence

from lab.faults.impact import Scope, Spare
from lab.verify.checker.causes import Activity, Interval, overlap
from lab.verify.checker.dependencies import Dependency, Role
from lab.verify.checker.disruptions import Disruption

STORAGE_CAUSES = ("storage", "vm-failed", "stop", "save", "suspend")
"""How the cluster stops a guest whose volume has failed or is taken offline."""


def excusing_windows(
    disruption: Disruption, causes: Iterable[Activity], dependencies: Iterable[Dependency]
) -> list[Interval]:
    """Return the times of the causes that could do this kind of harm to this VM."""
    during = (disruption.at_s, disruption.until_s)
    needed = [
        each for each in dependencies if each.vm == disruption.vm and overlap(each.during, during)
    ]
    return [
        cause.window
        for cause in causes
        if overlap(cause.window, during) and _can_cause(cause, disruption, needed)
    ]


def _can_cause(cause: Activity, disruption: Disruption, needed: Sequence[Dependency]) -> bool:
    def reaches(scope: Scope, *roles: Role) -> bool:
        names = [each.name for each in needed if each.role in roles]
        return cause.reaches(scope, [disruption.vm, disruption.node, *names])

    impact = cause.impact
    stalls = reaches(impact.stalls, Role.HOST, Role.STORAGE)
    loses_disk = stalls and impact.fails_disks and disruption.cause in STORAGE_CAUSES
    if disruption.kind != "restart" and any(each.role is Role.PAGE_SOURCE for each in needed):
        # The guest of a post-copy waits for its pages while their source or their network is away.
        ends = (Role.HOST, Role.PAGE_SOURCE)
        loses_network = Spare.NETWORK in impact.takes and reaches(impact.delays, *ends)
        if loses_network or reaches(impact.pauses, *ends):
            return True
    match disruption.kind:
        case "disk-stall":
            return stalls
        case "client-outage":
            return reaches(impact.disconnects, Role.HOST)
        case "restart":
            return loses_disk or reaches(impact.restarts, Role.HOST, Role.PAGE_SOURCE)
        case "pause":
            is_held_up = disruption.cause == "migration" and reaches(impact.delays, *Role)
            return loses_disk or is_held_up or reaches(impact.pauses, Role.HOST)
