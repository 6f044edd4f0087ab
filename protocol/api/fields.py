"""What the types of responses share: defaults, and the fields that come from tables of settings."""

from collections.abc import Mapping
from typing import NamedTuple, TypeGuard, TypeVar

_Fields = TypeVar("_Fields", bound=Mapping[str, object])


class Default(NamedTuple):
    """Marks a field that the schema does not require, with the value that its absence means."""

    value: object


def typed_settings(kind: type[_Fields], values: Mapping[str, object]) -> _Fields:
    """Return the values of a table's settings as the type that was generated from that table."""
    assert _has_fields(values, kind), f"{kind.__name__} is out of date: run make docs"
    return values


def _has_fields(values: Mapping[str, object], kind: type[_Fields]) -> TypeGuard[_Fields]:
    return values.keys() == kind.__annotations__.keys()
