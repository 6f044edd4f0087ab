"""Mapping of request fields to the fields of `MigrationOptions`."""

from collections.abc import Iterator
from typing import Any

from pydantic import BaseModel

OPTION_FIELDS = {
    **{name: name for name in ("streams", "stripe", "compress", "level", "reuse", "clear_dirty")},
    **{"delta": "delta_bytes", "checksum": "checked", "encrypt": "encrypted"},
    **{"rate": "rate_bytes_per_s", "downtime": "downtime_s"},
}
"""Option names by request field."""


def option_overrides(body: BaseModel) -> Iterator[tuple[str, Any]]:
    """Yield the options that the request sets. The others keep the cluster's defaults."""
    for field, name in OPTION_FIELDS.items():
        if (value := getattr(body, field, None)) is not None:
            yield name, value
