"""Parse JSON that a user may have written or edited."""

import itertools
import json
import re
from collections import Counter
from typing import Any

DEPTH_MAX = 32
DIGITS_MAX = 300


def parse_json(text: str) -> Any:
    """Like `json.loads`, but every problem is a `ValueError`, and a repeated key is one."""
    if is_too_deep(text):
        raise ValueError(f"nested too deeply: the limit is {DEPTH_MAX} levels")
    text = text.removeprefix("\ufeff")
    return json.loads(text, object_pairs_hook=_unique_keys, parse_int=_parse_integer)


def is_too_deep(text: str) -> bool:
    """Return whether JSON text nests more than `DEPTH_MAX` levels, without parsing it."""
    if text.count("[") + text.count("{") <= DEPTH_MAX:
        return False
    outside_strings = re.sub(r'"(?:[^"\\]|\\.)*+"?', "", text)
    steps = (1 if char in "[{" else -1 for char in outside_strings if char in "[]{}")
    return any(depth > DEPTH_MAX for depth in itertools.accumulate(steps))


def _parse_integer(digits: str) -> int:
    """Python refuses a long one too, but with advice for programmers."""
    if len(digits) > DIGITS_MAX:
        raise ValueError(f"a number has {len(digits):,} digits, and the limit is {DIGITS_MAX}")
    return int(digits)


def _unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    mapping = dict(pairs)
    if len(mapping) < len(pairs):
        ((key, _),) = Counter(key for key, _ in pairs).most_common(1)
        raise ValueError(f"the key {key!r} appears more than once")
    return mapping
