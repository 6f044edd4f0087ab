"""Sample messages in their wire form, written as JSON: `["Tag", field, field, ...]`."""

import dataclasses
import enum
import json
import types
import typing

import msgpack

from protocol.codec import decode, encode
from protocol.messages import Message
from protocol.revisions import PROTOCOL_REVISION
from protocol.schema import wire_tag

VERSION = 1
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


def to_line(message):
    plain = msgpack.unpackb(encode(message, VERSION, revision=PROTOCOL_REVISION)[1:])
    return json.dumps(plain, default=lambda data: {"hex": data.hex()}, separators=(",", ":"))


def from_line(line):
    plain = json.loads(line, object_hook=lambda data: bytes.fromhex(data["hex"]))
    return decode(bytes([VERSION]) + msgpack.packb(plain))


def sample_lines():
    return [to_line(message) for message in samples(Message)]


def _field_names(value, plain, place):
    if dataclasses.is_dataclass(value):
        fields = [field for field in dataclasses.fields(value) if field.metadata.get("sent", True)]
        names = [field.name for field in fields if field.metadata.get("since", 0) <= VERSION]
        if plain[:1] == [wire_tag(type(value))]:
            place, *plain = plain
        names = names[: len(plain)]  # optional fields are not sent while they have their default
        yield place, names
        value = tuple(getattr(value, name) for name in names)
    if isinstance(value, tuple):
        for at, (item, packed) in enumerate(zip(value, plain, strict=True)):
            yield from _field_names(item, packed, f"{place}.{at}")


def field_names(lines):
    """Map each tag, and each position of an untagged structure inside it, to its field names."""
    names_by_place = {}
    for line in lines:
        for place, names in _field_names(from_line(line), json.loads(line), ""):
            names_by_place[place] = max(names_by_place.get(place, []), names, key=len)
    return names_by_place


def moved_fields(before, now):
    """The fields that have kept their name and changed their position."""
    return [
        f"{place} {name}"
        for place, names in before.items()
        for at, name in enumerate(names)
        if name in now[place] and now[place].index(name) != at
    ]
