"""Parse JSON that a user may have written or edited."""

import itertools
import json
import re
from collections import Counter
from typing import Any

DEPTH_MAX = 32


def parse_json(text: str) -> Any:
    """Like `json.loads`, but every problem is a `ValueError`, and a repeated key is one."""
    if is_too_deep(text):
        raise ValueError(f"nested too deeply: the limit is {DEPTH_MAX} levels")
    return json.loads(text.removeprefix("\ufeff"), object_pairs_hook=_unique_keys)


def is_too_deep(text: str) -> bool:
    """Return whether JSON text nests more than `DEPTH_MAX` levels, without parsing it."""
    if text.count("[") + text.count("{") <= DEPTH_MAX:
        return False
    outside_strings = re.sub(r'"(?:[^"\\]|\\.)*+"?', "", text)
    steps = (1 if char in "[{" else -1 for char in outside_strings if char in "[]{}")
    return any(depth > DEPTH_MAX for depth in itertools.accumulate(steps))


def _unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    mapping = dict(pairs)
    if len(mapping) < len(pairs):
        ((key, _),) = Counter(key for key, _ in pairs).most_common(1)
        raise ValueError(f"the key {key!r} appears more than once")
    return mapping
