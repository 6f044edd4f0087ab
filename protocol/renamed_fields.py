"""Gives the fields in data of releases up to 0.10.0 the names that they have today."""

from collections.abc import Mapping
from typing import Any

MIGRATION_FIELDS = {
    "awaited_pages": "faulted_pages",
    "kept": "reuse",
    "kept_pages": "cached_pages",
    "kept_share": "cached_share",
    "left_pages": "deferred_pages",
    "marking": "clear_dirty",
    "packed_pages": "compressed_pages",
    "packed_share": "compressed_share",
    "sentence": "message",
    "stood_s": "stalled_s",
    "travel": "transfer_options",
    "travelled_ratio": "first_round_ratio",
    "way": "path",
}
"""In a migration's row, and in its record as the results of an experiment have it."""


def with_current_names(data: Any, names: Mapping[str, str]) -> Any:
    """Return plain data with the keys in `names` replaced, at any depth."""
    if isinstance(data, dict):
        return {names.get(key, key): with_current_names(item, names) for key, item in data.items()}
    if isinstance(data, list):
        return [with_current_names(item, names) for item in data]
    return data
