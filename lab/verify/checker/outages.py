"""The periods in which a program was dead or paused or a link was faulty, and the failover bound.

Liveness rules apply only outside these periods.
"""

import math
from dataclasses import dataclass

from lab.verify.checker.causes import Interval
from lab.verify.checker.finding import NotCheckable
from lab.verify.checker.record import (
    Lab,
    Leader,
    Line,
    Outside,
    Program,
    Record,
    Wires,
    once_per_record,
)

LINKS = ""
DRIFT = 0.01
"""The maximum drift of a clock."""

VM_START_S = 3.0
LEADER_CHANGE_S = 10.0
"""The time for agents to find a coordinator, and for a coordinator to become leader."""


@dataclass(slots=True)
class Outage:
    """A period, from `line` to `until_s`, in which a program or the links (empty name) had a
    fault.
    """

    name: str
    line: Line
    until_s: float = float("inf")


@once_per_record
def find_outages(record: Record) -> list[Outage]:
    """Return the outages in order of their start. Raises NotCheckable without program and link
    lines.

    The time after a leader change counts too, because the new leader has yet to hear from all
    nodes.
    """
    if not record.lines_of(Program) or not record.lines_of(Wires):
        raise NotCheckable("the record lacks the states of programs or links")
    outages: list[Outage] = []
    active: dict[str, Outage] = {}
    for line in record.lines:
        match line:
            case Program(name=name, does=state):
                is_healthy = state == "runs"
            case Wires(hurt=fault_count):
                name, is_healthy = LINKS, not fault_count
            case Leader() if (
                record.lines_of(Outside) and line.at < record.lab.at + record.lab.late_s
            ):
                continue  # it was leading before the record began
            case Leader(name=leader):
                outages.append(Outage(leader, line, line.at + LEADER_CHANGE_S))
                continue
            case _:
                continue
        if is_healthy and name in active:
            active.pop(name).until_s = line.at
        elif not is_healthy and name not in active:
            active[name] = Outage(name, line)
            outages.append(active[name])
    return outages


def is_fault_free(
    outages: list[Outage], from_s: float, to_s: float, ignored: str | None = None
) -> bool:
    """Return whether there was no outage in the interval, other than of the program `ignored`."""
    return all(
        outage.name == ignored or outage.until_s < from_s or outage.line.at > to_s
        for outage in outages
    )


def failover_bound_s(
    record: Record, nodes: int, has_witness: bool, during: Interval = (-math.inf, math.inf)
) -> float:
    """Return the maximum time until a view without a silent node is committed.

    It covers failure detection, the expiry of lease grants, the regroup and, if there is a witness,
    taking it over from that node. It follows the slowest timing that was in force in the interval.
    """
    timings = record.lines_of(Lab) or [record.lab]
    bounds_s = [_bound_s(timings[0], nodes, has_witness)]
    for timing in timings[1:]:
        if timing.at > during[1] + LEADER_CHANGE_S:
            break
        if timing.at + max(bounds_s) < during[0]:  # the leases of earlier timings have ended
            bounds_s.clear()
        bounds_s.append(_bound_s(timing, nodes, has_witness))
    return max(bounds_s)


def _bound_s(lab: Lab, nodes: int, has_witness: bool) -> float:
    lease_s = lab.delay_s * lab.threshold
    drift = (1 + DRIFT) / (1 - DRIFT)
    detection_s = lease_s + lab.delay_s
    takeover_s = drift * (2 * lease_s + 2 * lab.delay_s) + nodes * lab.delay_s + 4.0
    return detection_s + drift * lease_s + 3 * lab.delay_s + has_witness * takeover_s + lab.late_s
