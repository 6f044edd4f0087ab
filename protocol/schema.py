"""The wire schema: serialisers built from type hints, producing plain lists, strings and numbers.

Serialisers are built once per type at import, so encoding needs no reflection. Both directions
validate equally: a sender refuses what a receiver would reject.

A dataclass becomes the list of its fields in order. Messages and members of a union of dataclasses
are prefixed with their tag (see `wire_tag`). A field added in protocol version n is declared as
`field(default=..., metadata={"since": n})` and is omitted from frames of older versions.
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

Turn = Callable[[Any], Any]


class Shape(NamedTuple):
    """Converters for one type: `pack` produces plain data, `unpack` validates and restores it."""

    pack: Turn
    unpack: Turn


def wire_tag(kind: type) -> str:
    """Return the tag that identifies the dataclass `kind` on the wire.

    It defaults to the class name. A renamed class keeps its released tag by declaring
    `wire_tag: ClassVar[str] = "OldName"`. The tag is not inherited by subclasses.
    """
    tag: str = vars(kind).get("wire_tag", kind.__name__)
    return tag


def _misfit(wanted: str, got: object) -> NoReturn:
    # Report the type only: the value may be long, secret or unprintable.
    raise BadFrame(f"expected {wanted}, got {type(got).__name__}")


def _int(value: Any) -> Any:
    if type(value) is not int:  # isinstance would accept a bool
        _misfit("an int", value)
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
        _misfit("a float", value)
    if not math.isfinite(value):
        raise BadFrame("expected a finite float, got infinity or NaN")
    return value


def _str(value: Any) -> Any:
    if type(value) is not str:
        _misfit("a str", value)
    if len(value) > STRING_CHARS_MAX:
        raise BadFrame(f"expected at most {STRING_CHARS_MAX} characters, got {len(value)}")
    return value


def _bytes(value: Any) -> Any:
    if type(value) is not bytes:
        _misfit("bytes", value)
    if len(value) > BYTES_MAX:
        raise BadFrame(f"expected at most {BYTES_MAX} bytes, got {len(value)}")
    return value


def _bool(value: Any) -> Any:
    if value is not True and value is not False:
        _misfit("a bool", value)
    return value


def _none(value: Any) -> Any:
    if value is not None:
        _misfit("None", value)
    return value


_PLAIN: dict[Any, Turn] = {
    int: _int,
    float: _float,
    str: _str,
    bytes: _bytes,
    bool: _bool,
    types.NoneType: _none,
}


def _flag(kind: type[enum.Flag]) -> Shape:
    every = 0
    for member in kind:
        every |= member.value

    def pack(value: Any) -> Any:
        return value.value if type(value) is kind else _misfit(kind.__name__, value)

    def unpack(plain: Any) -> Any:
        if type(plain) is not int or plain & ~every:
            raise BadFrame(f"expected a combination of {kind.__name__} flags")
        return kind(plain)

    return Shape(pack, unpack)


def _enum(kind: type[enum.Enum]) -> Shape:
    by_value = {(type(member.value), member.value): member for member in kind}

    def pack(value: Any) -> Any:
        return value.value if type(value) is kind else _misfit(kind.__name__, value)

    def unpack(plain: Any) -> Any:
        member = by_value.get((type(plain), plain)) if type(plain) in (str, int) else None
        if member is None:
            raise BadFrame(f"expected a value of {kind.__name__}")
        return member

    return Shape(pack, unpack)


def _optional(inner: Shape) -> Shape:
    def pack(value: Any) -> Any:
        return None if value is None else inner.pack(value)

    def unpack(plain: Any) -> Any:
        return None if plain is None else inner.unpack(plain)

    return Shape(pack, unpack)


def _sequence(item: Shape) -> Shape:
    def turn(values: Any, kind: Any, one: Turn) -> list[Any]:
        if type(values) is not kind:
            _misfit(f"a {kind.__name__}", values)
        if len(values) > ITEMS_MAX:
            raise BadFrame(f"expected at most {ITEMS_MAX} items, got {len(values)}")
        return [one(value) for value in values]

    return Shape(
        lambda value: turn(value, tuple, item.pack),
        lambda plain: tuple(turn(plain, list, item.unpack)),
    )


def _fixed(items: tuple[Shape, ...]) -> Shape:
    def turn(values: Any, kind: Any, turns: list[Turn]) -> list[Any]:
        if type(values) is not kind or len(values) != len(turns):
            _misfit(f"a {kind.__name__} of {len(turns)}", values)
        return [one(value) for one, value in zip(turns, values, strict=True)]

    packs, unpacks = [item.pack for item in items], [item.unpack for item in items]
    return Shape(
        lambda value: turn(value, tuple, packs),
        lambda plain: tuple(turn(plain, list, unpacks)),
    )


class Shapes:
    """Builds and caches the serialisers of one protocol version."""

    def __init__(self, version: int) -> None:
        self.version = version
        self._made: dict[Any, Shape] = {}

    def of(self, hint: Any) -> Shape:
        """Return the serialiser for `hint`. Raises TypeError if the type is not supported."""
        if hint not in self._made:
            self._made[hint] = self._make(hint)
        return self._made[hint]

    def tagged(self, kinds: tuple[type, ...]) -> tuple[dict[type, Turn], dict[str, Turn]]:
        """Return the packers by class and the unpackers by wire tag for a union of dataclasses."""
        assert len({wire_tag(kind) for kind in kinds}) == len(kinds), (
            "two dataclasses share a wire tag"
        )
        made = {kind: self._fields(kind, tag=True) for kind in kinds}
        return (
            {kind: shape.pack for kind, shape in made.items()},
            {wire_tag(kind): shape.unpack for kind, shape in made.items()},
        )

    def _make(self, hint: Any) -> Shape:
        if turn := _PLAIN.get(hint):
            return Shape(turn, turn)
        if isinstance(hint, NewType):
            if hint.__supertype__ is int:
                return Shape(_number, _number)
            return self.of(hint.__supertype__)
        if dataclasses.is_dataclass(hint) and isinstance(hint, type):
            return self._fields(hint, tag=False)
        if isinstance(hint, type) and issubclass(hint, enum.Flag):
            return _flag(hint)
        if isinstance(hint, type) and issubclass(hint, enum.Enum):
            return _enum(hint)
        match typing.get_origin(hint), typing.get_args(hint):
            case origin, (item, last) if origin is tuple and last is Ellipsis:
                return _sequence(self.of(item))
            case origin, items if origin is tuple:
                return _fixed(tuple(self.of(item) for item in items))
            case ((types.UnionType | typing.Union), members):
                return self._union(members)
        raise TypeError(f"{hint} cannot be serialised: see protocol/schema.py for supported types")

    def _union(self, members: tuple[Any, ...]) -> Shape:
        kinds = tuple(member for member in members if member is not types.NoneType)
        if len(kinds) == 1:
            return _optional(self.of(kinds[0]))
        if not all(dataclasses.is_dataclass(kind) for kind in kinds):
            raise TypeError(f"{members}: a union may contain only dataclasses")
        packs, unpacks = self.tagged(kinds)

        def pack(value: Any) -> Any:
            if turn := packs.get(type(value)):
                return turn(value)
            return _misfit(" or ".join(unpacks), value)

        def unpack(plain: Any) -> Any:
            name = plain[0] if type(plain) is list and plain else None
            if type(name) is str and (turn := unpacks.get(name)):
                return turn(plain)
            raise BadFrame(f"expected one of {', '.join(unpacks)}")

        shape = Shape(pack, unpack)
        return shape if len(kinds) == len(members) else _optional(shape)

    def _fields(self, kind: Any, tag: bool) -> Shape:
        hints = typing.get_type_hints(kind)
        names = [
            field.name
            for field in dataclasses.fields(kind)
            if field.metadata.get("since", 0) <= self.version
        ]
        for field in dataclasses.fields(kind):
            has_default = field.default is not dataclasses.MISSING
            assert field.name in names or has_default, (
                f"{field.name} was added later and needs a default"
            )
        packs = [(name, self.of(hints[name]).pack) for name in names]
        unpacks = [(name, self.of(hints[name]).unpack) for name in names]
        head = [wire_tag(kind)] if tag else []
        skip, length = len(head), len(head) + len(names)

        def pack(value: Any) -> Any:
            if type(value) is not kind:
                _misfit(kind.__name__, value)
            plain: list[Any] = head.copy()
            try:
                for name, turn in packs:
                    plain.append(turn(getattr(value, name)))
            except BadFrame as exc:
                raise BadFrame(f"{kind.__name__}.{names[len(plain) - skip]}: {exc}") from None
            return plain

        def unpack(plain: Any) -> Any:
            if type(plain) is not list or len(plain) != length:
                raise BadFrame(f"expected the {plural(len(names), 'field')} of {kind.__name__}")
            values: dict[str, Any] = {}
            try:
                for name, turn in unpacks:
                    values[name] = turn(plain[len(values) + skip])
            except BadFrame as exc:
                raise BadFrame(f"{kind.__name__}.{names[len(values)]}: {exc}") from None
            try:
                return kind(**values)
            except ValueError as exc:  # validation in __post_init__
                raise BadFrame(f"{kind.__name__}: {exc}") from None

        return Shape(pack, unpack)
