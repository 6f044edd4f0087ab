"""Request and response models for the event log."""

import math
from datetime import UTC, datetime
from typing import Annotated, Literal

from pydantic import BeforeValidator, Field, WithJsonSchema

from coordinator.io.api.models import Answered, Limit, LongName, Name, Query, check_length

DEFAULT_EVENT_LIMIT = 200


def _parse_timestamp(value: object) -> object:
    """Parse seconds since 1970 or an ISO 8601 time, which is UTC unless it has a zone.

    A space before the zone is read as a plus sign, which URL decoding may have replaced.
    """
    if not isinstance(value, str):
        return value
    try:
        seconds = float(check_length(value))
    except ValueError:
        date, zone = value[:11], value[11:].replace(" ", "+")
        at = datetime.fromisoformat(date + zone)
        seconds = (at if at.tzinfo is not None else at.replace(tzinfo=UTC)).timestamp()
    if not math.isfinite(seconds):
        raise ValueError("not a finite time")
    return seconds


def _parse_ids(value: object) -> object:
    if not isinstance(value, str):
        return value
    parts = check_length(value).split(",")
    if not all(part.isascii() and part.isdigit() for part in parts):
        raise ValueError("not a number")
    return tuple(map(int, parts))


Timestamp = Annotated[
    float,
    BeforeValidator(_parse_timestamp),
    WithJsonSchema({"anyOf": [{"type": "number"}, {"type": "string", "format": "date-time"}]}),
]
TIMESTAMP_DESCRIPTION = "seconds since 1970, or a time such as 2026-03-01T12:00:00Z"
EventIds = Annotated[
    tuple[int, ...],
    BeforeValidator(_parse_ids),
    WithJsonSchema({"type": "string", "examples": ["1135", "1069,1205"]}),
]
Index = Annotated[int, Field(ge=0, lt=10**12, description="0, or the index of an event")]


class LogQuery(Query):
    after: Index | None = Field(
        None,
        description="the index of the event to start after (default: return the newest events)",
    )
    limit: Limit = DEFAULT_EVENT_LIMIT
    since: Timestamp | None = Field(
        None, description=f"{TIMESTAMP_DESCRIPTION}; earlier events are omitted"
    )
    until: Timestamp | None = Field(
        None, description=f"{TIMESTAMP_DESCRIPTION}; later events are omitted"
    )
    level: Literal["info", "warning", "error", "critical"] | None = Field(
        None, description="the minimum severity: info, warning, error or critical"
    )
    node: Name | None = Field(None, description="the name of a node")
    id: EventIds | None = Field(None, description="an event id, or several separated by commas")
    group: LongName | None = Field(None, description="the name of a group")


class FeedQuery(Query):
    after: Index | None = Field(
        None, description="the index of the last event received (default: send only new events)"
    )
    state: Literal["full", "summary", "none"] = Field(
        "full",
        description="what `state` events hold: full (as /status), summary (as /status/summary) or "
        "none (they are not sent)",
    )


class LogEvent(Answered):
    index: int
    at: float
    clock_step_s: float = Field(
        0.0,
        description="the sum of the wall clock's steps so far, if any; subtract it from `at` and "
        "`since` to get the time between two events",
    )
    id: int
    level: str
    node: str | None
    group: str | None
    text: str
    term: int
    epoch: int | None
    incarnation: str | None
    vm: str | None
    attempt: int | None
    cause: str | None = Field(None, description="program-exited, if that is why a VM failed")
    disk: str | None = Field(None, description="for a disk that comes online, its name")
    move_type: str | None = Field(None, description="for an offline move, the type asked for")
    period_s: int | None = Field(None, description="for a VM that stops waiting for its node")
    exported_to: str | None = Field(None, description="for a completed export, its own folder")
    imported_from: str | None = Field(None, description="for a completed import, that folder")
    export_id: str | None = Field(None, description="for both, the id that the export has")
    vhd: str | None = Field(None, description="the file that was attached, kept or copied to")
    copied_from: str | None = Field(None, description="for a copied or moved disk, its source")
    renamed_from: str | None = Field(None, description="for a renamed VM, its former name")
    attached_disk: int | None = Field(None, description="the position that a VM's new disk takes")
    detached_disk: int | None = Field(None, description="the position that a VM's disk has left")
    since: float | None = Field(
        None, description="when a lost node last reported, or an applied checkpoint was taken"
    )
    memory: str | None = Field(
        None,
        description="if the VM's memory was given up: discarded (as requested or configured) or "
        "lost",
    )
    stored_id: int | None = Field(
        None, description="only if an earlier version logged the event under another id"
    )
