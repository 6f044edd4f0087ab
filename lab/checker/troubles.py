"""The periods in which a program was dead or paused or a link was faulty, and the failover bound.

Liveness rules apply only outside these periods.
"""

from dataclasses import dataclass

from lab.checker.finding import Unjudged
from lab.checker.record import Lab, Leader, Line, Program, Record, Wires

WIRES = ""
DRIFT = 0.01
"""The maximum drift of a clock."""

START_S = 3.0
ANEW_S = 10.0
"""The time for agents to find a coordinator, and for a coordinator to become leader."""


@dataclass(slots=True)
class Trouble:
    """A period, from `line` to `until_s`, in which a program or the links (empty name) had a
    fault.
    """

    name: str
    line: Line
    until_s: float = float("inf")


def troubles_of(record: Record) -> list[Trouble]:
    """Return the outages in order of their start. Raises NotCheckable without program and link
    lines.

    The time after a leader change counts too, because the new leader has yet to hear from all
    nodes.
    """
    if not record.of(Program) or not record.of(Wires):
        raise Unjudged("the record lacks the states of programs or links")
    found: list[Trouble] = []
    now: dict[str, Trouble] = {}
    for line in record.lines:
        match line:
            case Program(name=name, does=does):
                is_well = does == "runs"
            case Wires(hurt=hurt):
                name, is_well = WIRES, not hurt
            case Leader(name=leader):
                found.append(Trouble(leader, line, line.at + ANEW_S))
                continue
            case _:
                continue
        if is_well and name in now:
            now.pop(name).until_s = line.at
        elif not is_well and name not in now:
            now[name] = Trouble(name, line)
            found.append(now[name])
    return found


def is_calm(troubles: list[Trouble], from_s: float, to_s: float, but: str | None = None) -> bool:
    """Return whether there was no outage in the interval, other than of the program `ignored`."""
    return all(one.name == but or one.until_s < from_s or one.line.at > to_s for one in troubles)


def lost_within_s(lab: Lab, nodes: int, has_witness: bool) -> float:
    """Return the maximum time until a view without a silent node is committed.

    It covers failure detection, the expiry of lease grants, the regroup and, if there is a witness,
    taking it over from that node.
    """
    lease_s = lab.delay_s * lab.threshold
    drift = (1 + DRIFT) / (1 - DRIFT)
    seen_s = lease_s + lab.delay_s
    taken_s = drift * (2 * lease_s + 2 * lab.delay_s) + nodes * lab.delay_s + 4.0
    return seen_s + drift * lease_s + 3 * lab.delay_s + has_witness * taken_s + lab.late_s
