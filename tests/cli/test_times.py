import datetime

import pytest

from cli.errors import UsageError
from cli.times import parse_time

NOW = 1_700_000_000.0


@pytest.mark.parametrize(
    ("text", "ago_s"), [("30s", 30), ("10m", 600), ("2h", 7200), ("1d", 86400), ("0s", 0)]
)
def test_duration_is_parsed_as_time_before_now(text: str, ago_s: float) -> None:
    assert parse_time(text, NOW) == NOW - ago_s


def test_iso_time_uses_its_offset_or_the_local_zone() -> None:
    local = datetime.datetime.fromisoformat("2026-03-01T14:30:00").astimezone()

    assert parse_time("2026-03-01T14:30:00", NOW) == local.timestamp()
    assert parse_time("2026-03-01T14:30:00+00:00", NOW) == 1772375400.0


@pytest.mark.parametrize("text", ["", "yesterday", "10", "-5m", "10 m", "2026-13-01", "١m"])
def test_invalid_time_is_a_usage_error(text: str) -> None:
    with pytest.raises(UsageError, match="invalid time"):
        parse_time(text, NOW)
