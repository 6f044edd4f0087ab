"""The wire schema: serialisers built from type hints, producing plain lists, strings and numbers.

Serialisers are built once per type at import, so encoding needs no reflection. Both directions
validate equally: a sender refuses what a receiver would reject.

A dataclass becomes the list of its fields in order. Messages and members of a union of dataclasses
are prefixed with their tag, which is the name of their class.

A last field declared with `metadata={"optional": True}` is omitted while it has its default. That
keeps frequent reports small, and lets a stored record gain a field.

A field declared with `metadata={"sent": False}` is never sent. The receiver has its default.
"""

import dataclasses
import enum
import math
import types
import typing
from collections.abc import Callable
from typing import Any, NamedTuple, NewType, NoReturn

from protocol.errors import BadFrame
from protocol.units import plural

INT_MAX = 2**63 - 1
INT_MIN = -(2**63)
NUMBER_MAX = 2**53
"""Limit for integer NewTypes (terms, views, epochs, attempts).

Far below the int64 limit, so that the successor of any received value can still be sent.
"""

STRING_CHARS_MAX = 4096
BYTES_MAX = 64 * 1024
ITEMS_MAX = 4096
"""Maximum tuple length. Together with msgpack's nesting limit it bounds the cost of a frame."""

Converter = Callable[[Any], Any]


class Serializer(NamedTuple):
    """Converters for one type: `pack` produces plain data, `unpack` validates and restores it."""

    pack: Converter
    unpack: Converter


def _raise_type_mismatch(expected: str, got: object) -> NoReturn:
    # Report the type only: the value may be long, secret or unprintable.
    raise BadFrame(f"expected {expected}, got {type(got).__name__}")


def _int(value: Any) -> Any:
    if type(value) is not int:  # isinstance would accept a bool
        _raise_type_mismatch("an int", value)
    if not INT_MIN <= value <= INT_MAX:
        raise BadFrame("expected a signed 64-bit int, got a larger one")
    return value


def _number(value: Any) -> Any:
    if not 0 <= _int(value) <= NUMBER_MAX:
        raise BadFrame(f"expected a number from 0 to {NUMBER_MAX}")
    return value


def _float(value: Any) -> Any:
    if type(value) is int:
        value = float(_int(value))
    elif type(value) is not float:
        _raise_type_mismatch("a float", value)
    if not math.isfinite(value):
        raise BadFrame("expected a finite float, got infinity or NaN")
    return value


def _str(value: Any) -> Any:
    if type(value) is not str:
        _raise_type_mismatch("a str", value)
    if len(value) > STRING_CHARS_MAX:
        raise BadFrame(f"expected at most {STRING_CHARS_MAX} characters, got {len(value)}")
    return value


def _bytes(value: Any) -> Any:
    if type(value) is not bytes:
        _raise_type_mismatch("bytes", value)
    if len(value) > BYTES_MAX:
        raise BadFrame(f"expected at most {BYTES_MAX} bytes, got {len(value)}")
    return value


def _bool(value: Any) -> Any:
    if value is not True and value is not False:
        _raise_type_mismatch("a bool", value)
    return value


def _none(value: Any) -> Any:
    if value is not None:
        _raise_type_mismatch("None", value)
    return value


_PLAIN: dict[Any, Converter] = {
    int: _int,
    float: _float,
    str: _str,
    bytes: _bytes,
    bool: _bool,
    types.NoneType: _none,
}


def _flag(kind: type[enum.Flag]) -> Serializer:
    all_flags = 0
    for member in kind:
        all_flags |= member.value

    def pack(value: Any) -> Any:
        return value.value if type(value) is kind else _raise_type_mismatch(kind.__name__, value)

    def unpack(plain: Any) -> Any:
        if type(plain) is not int or plain & ~all_flags:
            raise BadFrame(f"expected a combination of {kind.__name__} flags")
        return kind(plain)

    return Serializer(pack, unpack)


def _enum(kind: type[enum.Enum]) -> Serializer:
    by_value = {(type(member.value), member.value): member for member in kind}

    def pack(value: Any) -> Any:
        return value.value if type(value) is kind else _raise_type_mismatch(kind.__name__, value)

    def unpack(plain: Any) -> Any:
        member = by_value.get((type(plain), plain)) if type(plain) in (str, int) else None
        if member is None:
            raise BadFrame(f"expected a value of {kind.__name__}")
        return member

    return Serializer(pack, unpack)


def _optional(inner: Serializer) -> Serializer:
    def pack(value: Any) -> Any:
        return None if value is None else inner.pack(value)

    def unpack(plain: Any) -> Any:
        return None if plain is None else inner.unpack(plain)

    return Serializer(pack, unpack)


def _sequence(item: Serializer) -> Serializer:
    def convert(values: Any, kind: Any, converter: Converter) -> list[Any]:
        if type(values) is not kind:
            _raise_type_mismatch(f"a {kind.__name__}", values)
        if len(values) > ITEMS_MAX:
            raise BadFrame(f"expected at most {ITEMS_MAX} items, got {len(values)}")
        return [converter(value) for value in values]

    return Serializer(
        lambda value: convert(value, tuple, item.pack),
        lambda plain: tuple(convert(plain, list, item.unpack)),
    )


def _fixed(items: tuple[Serializer, ...]) -> Serializer:
    def convert(values: Any, kind: Any, converters: list[Converter]) -> list[Any]:
        if type(values) is not kind or len(values) != len(converters):
            _raise_type_mismatch(f"a {kind.__name__} of {len(converters)}", values)
        return [converter(value) for converter, value in zip(converters, values, strict=True)]

    packs, unpacks = [item.pack for item in items], [item.unpack for item in items]
    return Serializer(
        lambda value: convert(value, tuple, packs),
        lambda plain: tuple(convert(plain, list, unpacks)),
    )


class Schema:
    """Builds and caches serialisers."""

    def __init__(self) -> None:
        self._cache: dict[Any, Serializer] = {}

    def serializer(self, hint: Any) -> Serializer:
        """Return the serialiser for `hint`. Raises TypeError if the type is not supported."""
        if hint not in self._cache:
            self._cache[hint] = self._build(hint)
        return self._cache[hint]

    def tagged(self, kinds: tuple[type, ...]) -> tuple[dict[type, Converter], dict[str, Converter]]:
        """Return the packers by class and the unpackers by wire tag for a union of dataclasses."""
        assert len({kind.__name__ for kind in kinds}) == len(kinds), (
            "two dataclasses share a wire tag"
        )
        serializers = {kind: self._fields(kind, tag=True) for kind in kinds}
        return (
            {kind: shape.pack for kind, shape in serializers.items()},
            {kind.__name__: shape.unpack for kind, shape in serializers.items()},
        )

    def _build(self, hint: Any) -> Serializer:
        if convert := _PLAIN.get(hint):
            return Serializer(convert, convert)
        if isinstance(hint, NewType):
            if hint.__supertype__ is int:
                return Serializer(_number, _number)
            return self.serializer(hint.__supertype__)
        if dataclasses.is_dataclass(hint) and isinstance(hint, type):
            return self._fields(hint, tag=False)
        if isinstance(hint, type) and issubclass(hint, enum.Flag):
            return _flag(hint)
        if isinstance(hint, type) and issubclass(hint, enum.Enum):
            return _enum(hint)
        match typing.get_origin(hint), typing.get_args(hint):
            case origin, (item, last) if origin is tuple and last is Ellipsis:
                return _sequence(self.serializer(item))
            case origin, items if origin is tuple:
                return _fixed(tuple(self.serializer(item) for item in items))
            case ((types.UnionType | typing.Union), members):
                return self._union(members)
        raise TypeError(f"{hint} cannot be serialised: see protocol/schema.py for supported types")

    def _union(self, members: tuple[Any, ...]) -> Serializer:
        kinds = tuple(member for member in members if member is not types.NoneType)
        if len(kinds) == 1:
            return _optional(self.serializer(kinds[0]))
        if not all(dataclasses.is_dataclass(kind) for kind in kinds):
            raise TypeError(f"{members}: a union may contain only dataclasses")
        packs, unpacks = self.tagged(kinds)

        def pack(value: Any) -> Any:
            if convert := packs.get(type(value)):
                return convert(value)
            return _raise_type_mismatch(" or ".join(unpacks), value)

        def unpack(plain: Any) -> Any:
            name = plain[0] if type(plain) is list and plain else None
            if type(name) is str and (convert := unpacks.get(name)):
                return convert(plain)
            raise BadFrame(f"expected one of {', '.join(unpacks)}")

        shape = Serializer(pack, unpack)
        return shape if len(kinds) == len(members) else _optional(shape)

    def _fields(self, kind: Any, tag: bool) -> Serializer:
        hints = typing.get_type_hints(kind)
        names = [
            field.name for field in dataclasses.fields(kind) if field.metadata.get("sent", True)
        ]
        for field in dataclasses.fields(kind):
            has_default = field.default is not dataclasses.MISSING
            assert field.name in names or has_default, (
                f"{field.name} is not sent and needs a default"
            )
        packs = [(name, self.serializer(hints[name]).pack) for name in names]
        unpacks = [(name, self.serializer(hints[name]).unpack) for name in names]
        head = [kind.__name__] if tag else []
        skip, length = len(head), len(head) + len(names)

        def pack(value: Any) -> Any:
            if type(value) is not kind:
                _raise_type_mismatch(kind.__name__, value)
            plain: list[Any] = head.copy()
            try:
                for name, convert in packs:
                    plain.append(convert(getattr(value, name)))
            except BadFrame as exc:
                raise BadFrame(f"{kind.__name__}.{names[len(plain) - skip]}: {exc}") from None
            return plain

        def unpack(plain: Any) -> Any:
            if type(plain) is not list or len(plain) != length:
                raise BadFrame(f"expected the {plural(len(names), 'field')} of {kind.__name__}")
            values: dict[str, Any] = {}
            try:
                for name, convert in unpacks:
                    values[name] = convert(plain[len(values) + skip])
            except BadFrame as exc:
                raise BadFrame(f"{kind.__name__}.{names[len(values)]}: {exc}") from None
            try:
                return kind(**values)
            except ValueError as exc:  # validation in __post_init__
                raise BadFrame(f"{kind.__name__}: {exc}") from None

        optional = [field for field in dataclasses.fields(kind) if field.metadata.get("optional")]
        if not optional:
            return Serializer(pack, unpack)
        tail = packs[-len(optional) :]
        assert [name for name, _ in tail] == [field.name for field in optional], (
            f"the optional fields of {kind.__name__} must come last"
        )
        defaults = [
            convert(field.default) for (_, convert), field in zip(tail, optional, strict=True)
        ]
        return _without_defaults(Serializer(pack, unpack), length, defaults)


def _without_defaults(full: Serializer, length: int, defaults: list[Any]) -> Serializer:
    """Wrap the serialiser of a list of `length` items, so that trailing `defaults` are not sent."""
    required = length - len(defaults)

    def pack(value: Any) -> Any:
        plain = full.pack(value)
        while len(plain) > required and plain[-1] == defaults[len(plain) - required - 1]:
            plain.pop()
        return plain

    def unpack(plain: Any) -> Any:
        if type(plain) is list and required <= len(plain) < length:
            plain = [*plain, *defaults[len(plain) - required :]]
        return full.unpack(plain)

    return Serializer(pack, unpack)
