"""Parses and formats points in time, relative (`10m` ago) or ISO 8601."""

import datetime
import re

from cli.errors import UsageError

SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
AGO = re.compile(r"([0-9]{1,9})([smhd])")


def format_clock(at: float) -> str:
    """Format Unix time as the local time of day, to the millisecond."""
    local = datetime.datetime.fromtimestamp(at, datetime.UTC).astimezone()
    return local.strftime("%H:%M:%S.%f")[:-3]


def format_age(seconds: float) -> str:
    """Format a time span in its largest whole unit, such as `3m`."""
    unit = next((unit for unit in "dhm" if seconds >= SECONDS[unit]), "s")
    return f"{max(0, int(seconds // SECONDS[unit]))}{unit}"


def parse_time(text: str, now: float) -> float:
    """Parse `text` into Unix time. An ISO time without a zone is local time."""
    if ago := AGO.fullmatch(text):
        return now - int(ago[1]) * SECONDS[ago[2]]
    try:
        return datetime.datetime.fromisoformat(text).timestamp()
    except (ValueError, OverflowError, OSError):
        raise UsageError(
            f"invalid time {text!r}: expected an age such as 30s, 10m, 2h or 1d, or an ISO time "
            "such as 2026-03-01T14:30:00"
        ) from None
