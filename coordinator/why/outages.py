"""Breakdown of a VM's last outage into stages, from the event log."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from coordinator.why import lines
from coordinator.why.causes import Answer, Cause, Evidence, Record, weighed
from coordinator.why.lines import line
from protocol.units import format_duration

HOMELESS = ("failed", "It had failed and was not yet assigned to a node.")
STAGES = {
    lines.FAILED: HOMELESS,
    lines.FAILS_OVER: HOMELESS,
    lines.RETRIED: HOMELESS,
    lines.STAYS_FAILED: (
        "stayed-failed",
        "It exceeded its failure limit and was left in the failed state.",
    ),
    lines.WITHOUT_PLACE: ("no-place", "No node could host it."),
    lines.STOPPING: ("stopping", "It was being stopped."),
    lines.OFFLINE: ("off", "It was off until a start was requested."),
    lines.MOVING: ("moving", "It was moving to another node."),
    lines.STARTING: ("starting", "{node} started it."),
}
"""The cause to which the time after each event is attributed."""

BEGINNINGS = (lines.FAILED, lines.STOPPING, lines.OFFLINE)


@dataclass(frozen=True, slots=True)
class Outage:
    """The events that start each stage of an outage. `until` is None while it lasts."""

    events: tuple[Record, ...]
    until: float | None

    @property
    def began_at(self) -> float:
        """The start of the outage. For a lost node, this is when it last reported."""
        first = self.events[0]
        since: float | None = first.get("since")
        return float(first["at"]) if since is None else since


def last_outage(events: Sequence[Record]) -> Outage | None:
    """Return the latest outage in one group's events (oldest first), or None if there is none."""
    found, under_way = None, list[Record]()
    for event in events:
        if event["id"] == lines.ONLINE and under_way:
            found, under_way = Outage(tuple(under_way), event["at"]), []
        elif event["id"] in (STAGES if under_way else BEGINNINGS):
            under_way.append(event)
    return Outage(tuple(under_way), None) if under_way else found


def downtime(name: str, log: Sequence[Record], now: float) -> Answer | None:
    """Explain the VM's last outage. `log` has its events and the membership events."""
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
    said = "It has been down for" if outage.until is None else "Its last outage took"
    words = f"{said} {format_duration(whole_s)}. {first['text']}"
    return weighed("downtime", words, whole_s, causes.values(), _unrecorded(first, log))


def _silent(lost: Record, log: Sequence[Record]) -> Cause:
    """Return the wait for a lost node's lease to expire, before which the VM must not start
    elsewhere.
    """
    node, since = lost["node"], lost["since"]
    removed = [
        line(event)
        for event in log
        if event["id"] == lines.REMOVED
        and event["node"] == node
        and since <= event["at"] <= lost["at"]
    ]
    heard = Evidence(f"Last contact with {node}.", since)
    words = (
        f"{node} stopped responding, and its guests could have kept running until its lease "
        "expired."
    )
    return Cause("silent", words, lost["at"] - since, (heard, *removed))


def _unrecorded(first: Record, log: Sequence[Record]) -> tuple[str, ...]:
    if first.get("since") is not None:
        return (
            "How long the guest kept running after the last contact with its node was not "
            "recorded.",
        )
    membership = [
        event["id"]
        for event in log
        if event["node"] == first["node"]
        and event["id"] in lines.MEMBERSHIP
        and event["at"] <= first["at"]
    ]
    if first["id"] == lines.FAILED and membership[-1:] == [lines.REMOVED]:
        return (
            "The last contact with its node was not recorded, so the outage may have been longer.",
        )
    return ()
