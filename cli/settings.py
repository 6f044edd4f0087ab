"""Parses NAME=VALUE arguments."""

import re
from collections.abc import Sequence
from typing import Any

from cli.errors import BadWords

TEXTS = {"description", "name"}
"""Settings whose values stay strings even if they look like numbers."""

WHOLE = re.compile(r"-?[0-9]{1,18}")


def settings(words: Sequence[str], lists: Sequence[str] = ()) -> dict[str, Any]:
    """Parse NAME=VALUE arguments. Settings named in `lists` take comma-separated names.

    Raises UsageError for a malformed or repeated setting.
    """
    found: dict[str, Any] = {}
    many = {name.lower() for name in lists}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals or not name:
            raise BadWords(
                f"invalid setting {word!r}: expected NAME=VALUE, such as SameSubnetDelay=500"
            )
        if name.lower() in (known.lower() for known in found):
            raise BadWords(f"{name} is set twice: give it only once")
        if name.lower() in TEXTS:
            found[name] = value
        else:
            found[name] = _names(value) if name.lower() in many else _value(value)
    return found


def _value(text: str) -> int | str:
    return int(text) if WHOLE.fullmatch(text) else text


def _names(text: str) -> list[str]:
    return [name.strip() for name in text.split(",") if name.strip()]
