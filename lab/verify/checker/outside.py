"""The faults and the load in a record, as the causes that chaos also reasons about."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from lab.faults.impact import (
    LOSES_ANY,
    LOSES_COORDINATOR,
    LOSES_NODE,
    LOSES_SAN,
    Impact,
    Scope,
    Spare,
)
from lab.verify.checker.causes import AFTERMATH_S, LEAD_S, Activity, Interval, overlap
from lab.verify.checker.outages import find_outages
from lab.verify.checker.record import (
    Fault,
    Line,
    Load,
    Program,
    Record,
    Request,
    View,
    once_per_record,
)
from lab.verify.checker.requests import accepted_requests

SERVICE_IMPACTS = {"san": LOSES_SAN, "relay": LOSES_ANY}


def impact_as_data(impact: Impact) -> dict[str, int]:
    """Return the fields that are set, for a `fault` line."""
    values = {name: int(getattr(impact, name)) for name in _IMPACT_FIELDS if name != "takes"}
    values["takes"] = impact.takes.value
    return {name: value for name, value in values.items() if value}


_IMPACT_FIELDS: dict[str, Any] = {
    **dict.fromkeys(("fails", "delays", "pauses", "stalls", "disconnects", "restarts"), Scope),
    **dict.fromkeys(("fails_disks", "hides_leader"), bool),
    "takes": Spare,
}


def impact_of(fault: Fault) -> Impact:
    try:
        return Impact(**{name: _IMPACT_FIELDS[name](value) for name, value in fault.impact.items()})
    except (KeyError, ValueError):  # of a later release
        return LOSES_ANY


@once_per_record
def latest_faults(record: Record) -> list[Fault]:
    return list({line.id: line for line in record.lines_of(Fault)}.values())


def find_faults(record: Record) -> tuple[list[Activity], list[Activity]]:
    """Return the faults that somebody has injected, and those of unknown origin."""
    injected = [_activity(line) for line in latest_faults(record) if not line.is_detected]
    unknown = [_activity(line) for line in latest_faults(record) if line.is_detected]
    for failure in list(_unlisted_failures(record, injected)):
        (injected if _is_power_off(record, failure) else unknown).append(failure)
    return (
        [_with_absent_nodes(record, each) for each in injected],
        [_with_absent_nodes(record, each) for each in unknown],
    )


def _activity(fault: Fault) -> Activity:
    return Activity(
        impact=impact_of(fault),
        names=frozenset(fault.victims),
        began_s=fault.began_s,
        ended_s=fault.ended_s or math.inf,
        is_fault=True,
        peers=frozenset(fault.peers),
    )


def _unlisted_failures(record: Record, listed: Sequence[Activity]) -> Iterator[Activity]:
    """Yield the times in which a program was dead or frozen, although no fault named it."""
    for outage in find_outages(record):
        line = outage.line
        if not isinstance(line, Program):
            continue
        if any(
            line.name in each.names and each.began_s <= line.at <= each.ended_s + LEAD_S
            for each in listed
            if each.impact.pauses or (line.term is None and each.impact.is_loss)
        ):
            continue
        is_node = line.term is not None
        impact = LOSES_NODE if is_node else SERVICE_IMPACTS.get(line.name, LOSES_COORDINATOR)
        yield Activity(impact, frozenset([line.name]), line.at, outage.until_s, is_fault=True)


def _is_power_off(record: Record, failure: Activity) -> bool:
    """`hvlab power` asks the cluster to stop the node, and then ends it whatever the answer."""
    return any(
        request.operation in ("shutDownNode", "stopNode")
        and request.subject in failure.names
        and request.began_s <= failure.began_s <= request.began_s + 3 * AFTERMATH_S
        for request in record.lines_of(Request)
    )


def _with_absent_nodes(record: Record, fault: Activity) -> Activity:
    """Count the votes of nodes that were stopped before the fault as lost with it."""
    if Spare.VOTE not in fault.impact.takes:
        return fault
    view = record.view_at(fault.began_s) or next(iter(record.lines_of(View)), None)
    absent = set() if view is None else view.votes.keys() - view.members
    absent |= {
        request.subject
        for request in accepted_requests(record)
        if request.operation == "stopNode" and abs(request.began_s - fault.began_s) < AFTERMATH_S
    }
    if not absent:
        return fault
    if not fault.impact.pauses:  # such as the witness, which the remaining nodes may need
        return replace(fault, impact=LOSES_ANY)
    return replace(fault, names=fault.names | absent)


def describe_origin(record: Record, line: Line) -> str:
    """Say which request has asked for something, or since when it has been so."""
    start_s = record.lines[0].at
    if isinstance(line, Request):
        request = f"{line.operation} {line.subject}".strip()
        return f"{request} asked for that at {line.began_s - start_s:.1f} s"
    return f"that was so at {line.at - start_s:.1f} s"


def overload_during(record: Record, during: Interval, share: float = 0.0) -> str:
    """Describe the machine's overload if it took more than this share of the time, or return ""."""
    lines = [line for line in record.lines_of(Load) if overlap((line.since_s, line.at), during)]
    total_s = sum(line.at - line.since_s for line in lines)
    if total_s <= share * (during[1] - during[0]):
        return ""
    return f"the machine was overloaded ({lines[-1].overload})"
