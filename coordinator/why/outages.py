"""The last time that a VM did not run, stage by stage, as the event log tells it."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from coordinator.why import lines
from coordinator.why.causes import Answer, Cause, Evidence, Record, weighed
from coordinator.why.lines import line
from protocol.units import format_duration

HOMELESS = ("failed", "It had failed, and had no node to run on yet.")
STAGES = {
    lines.FAILED: HOMELESS,
    lines.FAILS_OVER: HOMELESS,
    lines.RETRIED: HOMELESS,
    lines.STAYS_FAILED: ("stayed-failed", "It had failed too often, and was left alone."),
    lines.WITHOUT_PLACE: ("no-place", "There was no place for it."),
    lines.STOPPING: ("stopping", "It was being stopped."),
    lines.OFFLINE: ("off", "It was off until somebody wanted it to run."),
    lines.MOVING: ("moving", "It was on its way to another node."),
    lines.STARTING: ("starting", "{node} started it."),
}
"""What the time behind an event went by with."""

BEGINNINGS = (lines.FAILED, lines.STOPPING, lines.OFFLINE)


@dataclass(frozen=True, slots=True)
class Outage:
    """The events that its stages began with; `until` is None while it lasts."""

    events: tuple[Record, ...]
    until: float | None

    @property
    def began_at(self) -> float:
        """Of a node that was lost it is known when it was last heard."""
        first = self.events[0]
        since: float | None = first.get("since")
        return float(first["at"]) if since is None else since


def last_outage(events: Sequence[Record]) -> Outage | None:
    """The newest one in the lines of one group, oldest first; None if it always ran."""
    found, under_way = None, list[Record]()
    for event in events:
        if event["id"] == lines.ONLINE and under_way:
            found, under_way = Outage(tuple(under_way), event["at"]), []
        elif event["id"] in (STAGES if under_way else BEGINNINGS):
            under_way.append(event)
    return Outage(tuple(under_way), None) if under_way else found


def downtime(name: str, log: Sequence[Record], now: float) -> Answer | None:
    """Why the VM did not run for as long as that. `log`: its lines and those of the membership."""
    outage = last_outage([event for event in log if event["group"] == name])
    if outage is None:
        return None
    until = now if outage.until is None else outage.until
    whole_s, first = until - outage.began_at, outage.events[0]
    causes = {} if first.get("since") is None else {"silent": _silent(first, log)}
    ends = [*(event["at"] for event in outage.events[1:]), until]
    for event, end in zip(outage.events, ends, strict=True):
        code, words = STAGES[event["id"]]
        known = causes.get(code, Cause(code, words.format(node=event["node"]), 0.0))
        seconds = (known.seconds or 0.0) + end - event["at"]
        evidence = tuple(dict.fromkeys((*known.evidence, line(event))))
        causes[code] = replace(known, seconds=seconds, evidence=evidence)
    said = "It has not run for" if outage.until is None else "When it last did not run, that took"
    words = f"{said} {format_duration(whole_s)}. {first['text']}"
    return weighed("downtime", words, whole_s, causes.values(), _unrecorded(first, log))


def _silent(lost: Record, log: Sequence[Record]) -> Cause:
    """Nobody may start it elsewhere while it may still run where it was."""
    node, since = lost["node"], lost["since"]
    removed = [
        line(event)
        for event in log
        if event["id"] == lines.REMOVED
        and event["node"] == node
        and since <= event["at"] <= lost["at"]
    ]
    heard = Evidence(f"{node} was heard for the last time.", since)
    words = f"{node} was silent, and its guests could have run until its lease had run out."
    return Cause("silent", words, lost["at"] - since, (heard, *removed))


def _unrecorded(first: Record, log: Sequence[Record]) -> tuple[str, ...]:
    if first.get("since") is not None:
        return ("How long its guest ran on after its node was last heard nobody recorded.",)
    membership = [
        event["id"]
        for event in log
        if event["node"] == first["node"]
        and event["id"] in lines.MEMBERSHIP
        and event["at"] <= first["at"]
    ]
    if first["id"] == lines.FAILED and membership[-1:] == [lines.REMOVED]:
        return ("When its node was last heard nobody recorded, so it may have been longer.",)
    return ()
