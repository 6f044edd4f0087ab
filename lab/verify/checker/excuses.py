"""The cluster's claim that an operator asked for something counts only with that request.

That goes for its events, for its mark of forced quorum, and for a change of a VM's settings.
"""

import math
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from lab.verify.checker.record import Event, Line, Outside, Record, Request, Settings, View
from lab.verify.checker.requests import RESETS_SETTINGS, accepted_requests
from protocol.event_ids import EventId

REQUESTS_OF_EVENTS: dict[int, tuple[str, ...]] = {
    EventId.NODE_EVICTED: ("evictNode", "removeCluster"),
    EventId.NODE_STOPPED: ("stopNode", "shutDownNode", "stopCluster", "startNode"),
    EventId.FENCING_OVERRIDDEN: ("forceDisk",),
    EventId.DISKS_REVERTED: ("applyCheckpoint",),
}
"""An eviction and a node's stop suspend L3, overridden fencing I3, and reverted disks I4."""

JOBS = ("moveStorage", "migrateVm", "applyCheckpoint")
"""These may take a VM's folder for a saved state away, long after their reply."""

SET_BY = {
    "saves": {"OfflineAction", *JOBS},
    "drains_cold": {"DefaultMoveType"},
    "starts_itself": {"Priority", "PersistentState"},
    "restarts_allowed": {"RestartAction", "RestartThreshold"},
    "resiliency_s": {"ResiliencyPeriod", "setProperties"},
}
"""The fields of `settings` that can excuse, and the settings or operations that change each."""


def without_unfounded_excuses(record: Record) -> Record:
    """Drop what nobody has asked for."""
    if not record.lines_of(Outside):
        return record
    requests = accepted_requests(record)
    was_forced_before = any(view.forced for view in record.lines_of(View)[:1])
    may_be_forced = was_forced_before or any(
        line.operation == "forceQuorum" for line in record.lines_of(Request)
    )
    settings: dict[str, Settings] = {}
    lines: list[Line] = []
    for line in record.lines:
        if isinstance(line, View) and not may_be_forced:
            lines.append(replace(line, forced=False))
        elif isinstance(line, Settings):
            before = settings.get(line.vm, line)
            settings[line.vm] = _as_set_by_users(record, requests, before, line)
            lines.append(settings[line.vm])
        elif not isinstance(line, Event) or _was_requested(line, record.lines_of(Request)):
            lines.append(line)
    return Record(lines)


def _was_requested(event: Event, requests: Sequence[Request]) -> bool:
    return event.id not in REQUESTS_OF_EVENTS or any(
        request.operation in REQUESTS_OF_EVENTS[event.id]
        for request in requests
        if event.vm is None or request.vm in (event.vm, None)
    )


def _as_set_by_users(
    record: Record, requests: Sequence[Request], before: Settings, line: Settings
) -> Settings:
    """Undo each change that would excuse more, unless a request since the last line explains it."""
    excusing = {
        "saves": line.saves < before.saves,
        "drains_cold": line.drains_cold > before.drains_cold,
        "starts_itself": line.starts_itself < before.starts_itself,
        "restarts_allowed": line.restarts_allowed < before.restarts_allowed,
        "resiliency_s": line.resiliency_s != before.resiliency_s,
    }
    if not any(excusing.values()) or record.events(EventId.DATABASE_RESTORED):
        return line
    late_s = record.lab.late_s
    words = {
        word.casefold()
        for request in requests
        if request.vm in (line.vm, None) and request.began_s < line.at + late_s
        if (request.ended_s or math.inf) > before.at - late_s or request.operation in JOBS
        for word in (request.operation, *request.options)
    }
    kept: dict[str, Any] = {
        field: getattr(before, field)
        for field, has_changed in excusing.items()
        if has_changed and words.isdisjoint(map(str.casefold, (*SET_BY[field], *RESETS_SETTINGS)))
    }
    return replace(line, **kept)
