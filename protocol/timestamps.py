"""Conversion of the API's timestamps to steady time, in which they can be subtracted.

A timestamp is the wall clock at that moment, and the wall clock can step, as when the host of a
VM wakes. So each timestamp comes with the sum of the steps that the cluster had seen until then.
The timestamp minus that sum is the cluster's steady time, which advances like CLOCK_BOOTTIME.
"""

from collections.abc import Mapping
from typing import Any, TypeVar, cast

Row = TypeVar("Row", bound=Mapping[str, Any])

STEP_MIN_S = 0.001
"""A smaller change of the wall clock's offset is an error of measurement."""

STEP_FIELDS = {
    "at": "clock_step_s",
    "since": "clock_step_s",
    "asked_at": "asked_clock_step_s",
    "begun_at": "begun_clock_step_s",
    "ended_at": "ended_clock_step_s",
}
"""For each timestamp of an event, a migration or a validation, the field with the sum of steps."""


def steady_at(row: Mapping[str, Any], key: str = "at") -> float:
    """Return a timestamp of `row` in steady time."""
    return float(row[key] - row.get(STEP_FIELDS[key], 0.0))


def in_steady_time(row: Row, shift_s: float = 0.0) -> Row:
    """Return a copy of `row` whose timestamps are in steady time, plus `shift_s`."""
    converted = dict(row)
    for key, step_field in STEP_FIELDS.items():
        if row.get(key) is not None:
            converted[key] = steady_at(row, key) + shift_s
            converted.pop(step_field, None)
    return cast(Row, converted)
