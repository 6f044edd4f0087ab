"""Sample values of a dataclass, made from its annotations."""

import dataclasses
import enum
import types
import typing

SCALARS = {int: 1, float: 0.5, str: "x", bytes: b"x", bool: True, types.NoneType: None}


def _combined(columns):
    """Rows in which each value of each column occurs at least once."""
    count = max(map(len, columns), default=1)
    return [tuple(column[row % len(column)] for column in columns) for row in range(count)]


def samples(hint):
    """Values of a type that together cover every enum value and every member of a union."""
    if hint in SCALARS:
        return [SCALARS[hint]]
    if isinstance(hint, typing.NewType):
        return samples(hint.__supertype__)
    if dataclasses.is_dataclass(hint):
        hints = typing.get_type_hints(hint)
        names = [field.name for field in dataclasses.fields(hint) if field.init]
        rows = _combined([samples(hints[name]) for name in names])
        return [hint(**dict(zip(names, row, strict=True))) for row in rows]
    if isinstance(hint, enum.EnumType):
        return list(hint)
    parts = [samples(argument) for argument in typing.get_args(hint) if argument is not Ellipsis]
    if typing.get_origin(hint) is tuple:
        return _combined(parts)
    return [value for part in parts for value in part]
