"""Parses NAME=VALUE arguments."""

import re
from collections.abc import Sequence
from typing import Any

from cli.errors import UsageError

STRING_SETTINGS = {"description", "name"}
"""Settings whose values stay strings even if they look like numbers."""

INTEGER = re.compile(r"-?[0-9]{1,18}")


def parse_settings(arguments: Sequence[str], lists: Sequence[str] = ()) -> dict[str, Any]:
    """Parse NAME=VALUE arguments. Settings named in `lists` take comma-separated names.

    Raises UsageError for a malformed or repeated setting.
    """
    parsed: dict[str, Any] = {}
    list_names = {name.lower() for name in lists}
    for argument in arguments:
        name, equals, value = argument.partition("=")
        if not equals or not name:
            raise UsageError(
                f"invalid setting {argument!r}: expected NAME=VALUE, such as SameSubnetDelay=500"
            )
        if name.lower() in (known.lower() for known in parsed):
            raise UsageError(f"{name} is set twice: give it only once")
        if name.lower() in STRING_SETTINGS:
            parsed[name] = value
        else:
            parsed[name] = _names(value) if name.lower() in list_names else _value(value)
    return parsed


def _value(text: str) -> int | str:
    return int(text) if INTEGER.fullmatch(text) else text


def _names(text: str) -> list[str]:
    return [name.strip() for name in text.split(",") if name.strip()]
