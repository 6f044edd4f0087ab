"""Conversion of dataclasses to plain data and back, by their type hints.

There are two ways. `to_plain` and `from_plain` omit all defaults and check every type and key, as
files that a user can edit require. `Record` is for the store's rows: it is faster, does not check
numbers and strings, and takes annotations that describe the released formats.

A field of `VmSpec` or `VmDisk` that is declared with `metadata=SETTING` or `metadata=STATE` needs
no code of its own to be stored. It is a key under its own name, which is omitted at its default,
so its name, and the names in it, must never change.
"""

import dataclasses
import enum
import types
import typing
from collections.abc import Callable, Mapping
from functools import cache, partial
from itertools import takewhile
from operator import attrgetter
from typing import Annotated, Any, NewType, Self, TypeVar

T = TypeVar("T")

SETTING = {"optional": True, "named": True, "exported": True}
"""Marks a field that is sent to nodes unless it has its default, and is stored and exported."""

STATE = {"optional": True, "named": True}
"""Like `SETTING`, but the field is not exported."""

NOT_STORED = {"stored": False}
"""Marks a field that is only sent. A release would refuse its key in a row or a checkpoint."""


def to_plain(value: Any) -> Any:
    """Return `value` as JSON data. A dataclass becomes an object without its default values."""
    if dataclasses.is_dataclass(value):
        return named_data(value, mark=None)
    if isinstance(value, tuple):
        return [to_plain(item) for item in value]
    return value.value if isinstance(value, enum.Enum) else value


def named_data(value: Any, mark: str | None = "named") -> dict[str, Any]:
    """Return the fields of a dataclass that have `mark` and differ from their defaults."""
    kind: type = type(value)
    return {
        name: to_plain(held)
        for name, (_, default) in _fields(kind, mark).items()
        if (held := getattr(value, name)) != default
    }


def read_named(kind: type, data: Mapping[str, Any], mark: str | None = "named") -> dict[str, Any]:
    """Return the arguments for `kind` among the entries of `data`. Raises ValueError."""
    values = {}
    for name, (hint, _) in _fields(kind, mark).items():
        if name in data:
            try:
                values[name] = from_plain(hint, data[name])
            except ValueError as error:
                raise ValueError(f"{name}: {error}") from None
    return values


def read_all(kind: type, data: object, mark: str | None = None) -> dict[str, Any]:
    """Like `read_named`, but an entry that would be dropped raises ValueError."""
    if not isinstance(data, Mapping):
        raise ValueError("expected an object")
    if unknown := data.keys() - _fields(kind, mark).keys():
        raise ValueError(f"this version of hvlab has no setting {min(unknown)[:80]!r}")
    return read_named(kind, data, mark)


def from_plain(hint: Any, data: Any) -> Any:
    """Return the value of type `hint` that `to_plain` gave as `data`. Raises ValueError."""
    arguments = typing.get_args(hint)
    if isinstance(hint, NewType):
        return from_plain(hint.__supertype__, data)
    if typing.get_origin(hint) in (types.UnionType, typing.Union):
        (inner,) = (member for member in arguments if member is not types.NoneType)
        return None if data is None else from_plain(inner, data)
    if typing.get_origin(hint) is tuple:
        if type(data) is not list or (... not in arguments and len(data) != len(arguments)):
            raise ValueError("expected a list of the right length")
        hints = arguments[:1] * len(data) if ... in arguments else arguments
        return tuple(map(from_plain, hints, data))
    if isinstance(hint, type) and dataclasses.is_dataclass(hint):
        try:
            return hint(**read_all(hint, data))
        except TypeError as error:
            raise ValueError(f"a value is missing ({error})") from None
    if issubclass(hint, enum.Enum) or type(data) is hint or (hint, type(data)) == (float, int):
        return hint(data)
    raise ValueError(f"expected {hint.__name__}, got {type(data).__name__}")


@cache
def _fields(kind: type, mark: str | None) -> dict[str, tuple[Any, Any]]:
    """Return the type and the default of each field that has `mark`; of all if it is None."""
    hints = typing.get_type_hints(kind)
    return {
        field.name: (hints[field.name], field.default)
        for field in dataclasses.fields(kind)
        if mark is None or field.metadata.get(mark)
        if field.metadata.get("stored", True)
    }


@dataclasses.dataclass(frozen=True, slots=True)
class Form:
    """Converts values to plain data and back. As an annotation, it replaces the derived form."""

    write: Callable[[Any], Any]
    read: Callable[[Any], Any]


@dataclasses.dataclass(frozen=True, slots=True)
class Key:
    """Annotates a field whose stored key is not its name."""

    name: str


@dataclasses.dataclass(frozen=True, slots=True)
class WrittenWith:
    """Annotates a field that is written exactly when the field `name` is set."""

    name: str


class _Mark(enum.Enum):
    ALWAYS = enum.auto()
    MANDATORY = enum.auto()
    INLINE = enum.auto()
    POSITIONAL = enum.auto()
    CHECKED = enum.auto()


Always = Annotated[T, _Mark.ALWAYS]
"""A field that is written even at its default. Older data may lack the key."""

Mandatory = Annotated[T, _Mark.MANDATORY]
"""A field that is written even at its default. Data that lacks the key is malformed."""

Inline = Annotated[T, _Mark.INLINE]
"""A field that has no key: the keys of its value are stored among those of the record."""

Positional = Annotated[T, _Mark.POSITIONAL]
"""A dataclass that is stored as the list of its fields."""

Checked = Annotated[T, _Mark.CHECKED]
"""A value that is converted by `to_plain` and `from_plain`."""

SortedPairs = Annotated[
    tuple[tuple[str, T], ...], Form(dict, lambda data: tuple(sorted(data.items())))
]
"""Names with their values, which are stored as a map."""


class Record:
    """Base of a dataclass that is stored as a map of its fields, in their order.

    A field is omitted at its default, unless an annotation of this module says otherwise. A nested
    dataclass that is not a `Record` is written whole. Reading drops unknown keys.
    """

    __slots__ = ()

    def data(self) -> dict[str, Any]:
        data: dict[str, Any] = form_of(type(self)).write(self)
        return data

    @classmethod
    def read(cls, data: Mapping[str, Any]) -> Self:
        record: Self = form_of(cls).read(data)
        return record


class CheckedRecord:
    """Like `Record`, with every field `Checked`."""

    __slots__ = ()

    def data(self) -> dict[str, Any]:
        return named_data(self, mark=None)

    @classmethod
    def read(cls, data: Mapping[str, Any]) -> Self:
        return cls(**read_named(cls, data, mark=None))


_UNCHANGED = Form(lambda value: value, lambda data: data)


def _derive_form(hint: Any) -> Form:
    """Return the stored form of the type `hint`. Raises TypeError if the type has none."""
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin is Annotated:
        return _annotated_form(arguments[0], marks=arguments[1:])
    if isinstance(hint, NewType):
        return form_of(hint.__supertype__)
    if hint in (bool, int, float, str) or origin is Mapping:
        return _UNCHANGED
    if origin in (types.UnionType, typing.Union) and arguments[1:] == (types.NoneType,):
        return _optional_form(form_of(arguments[0]))
    if origin is tuple and ... in arguments:
        return _sequence_form(form_of(arguments[0]))
    if origin is tuple and [form_of(item) for item in arguments] == [_UNCHANGED, _UNCHANGED]:
        return Form(list, _read_pair)
    if isinstance(hint, enum.EnumType):
        return Form(attrgetter("_value_"), hint)
    if dataclasses.is_dataclass(hint):
        return _map_form(hint)
    raise TypeError(f"{hint} has no stored form: annotate the field with a Form")


form_of: Callable[[Any], Form] = cache(_derive_form)


def _annotated_form(hint: Any, marks: tuple[Any, ...]) -> Form:
    if _Mark.CHECKED in marks:
        return Form(to_plain, partial(from_plain, hint))
    if _Mark.POSITIONAL in marks:
        return _list_form(hint)
    return _find_mark(Form, marks) or form_of(hint)


def _find_mark(kind: type[T], marks: tuple[Any, ...]) -> T | None:
    return next((mark for mark in marks if isinstance(mark, kind)), None)


def _optional_form(inner: Form) -> Form:
    if inner is _UNCHANGED:
        return inner
    return Form(
        write=lambda value: None if value is None else inner.write(value),
        read=lambda data: None if data is None else inner.read(data),
    )


def _sequence_form(item: Form) -> Form:
    if item is _UNCHANGED:
        return Form(list, tuple)
    return Form(
        write=lambda values: list(map(item.write, values)) if values else [],
        read=lambda data: tuple(map(item.read, data)),
    )


def _read_pair(data: Any) -> tuple[Any, Any]:
    first, second = data
    return first, second


class _StoredField:
    """One field of a dataclass, and the Python source that writes and reads that field.

    Every transaction converts rows, and a loop over their fields is too slow for that. So each
    class gets two compiled functions, in the way that `dataclasses` makes `__init__`. Their source
    is built from the declaration alone, never from data.
    """

    def __init__(self, field: dataclasses.Field[Any], hint: Any, omits_default: bool) -> None:
        marks = getattr(hint, "__metadata__", ())
        factory = field.default_factory
        self.name = field.name
        self.key = (_find_mark(Key, marks) or field).name
        self.form = form_of(hint)
        self.default = field.default if factory is dataclasses.MISSING else factory()
        self.is_read = field.init
        self.is_inline = _Mark.INLINE in marks
        self.is_mandatory = _Mark.MANDATORY in marks or self.default is dataclasses.MISSING
        self.condition = ""
        """The expression that says whether the field is written. Empty if it always is."""

        value, default = f"record.{self.name}", f"default_{self.name}"
        if partner := _find_mark(WrittenWith, marks):
            self.condition = f"record.{partner.name}"
        elif omits_default and not self.is_mandatory and _Mark.ALWAYS not in marks:
            self.condition = f"{value} is not {default} and {value} != {default}"

    def written(self) -> str:
        value = f"record.{self.name}"
        return value if self.form is _UNCHANGED else f"write_{self.name}({value})"

    def map_entry(self) -> str:
        return f"**{self.written()}" if self.is_inline else f"{self.key!r}: {self.written()}"

    def map_update(self) -> str:
        target = "data |=" if self.is_inline else f"data[{self.key!r}] ="
        return f"if {self.condition or True}: {target} {self.written()}"

    def read_from(self, source: str) -> str:
        return source if self.form is _UNCHANGED else f"read_{self.name}({source})"

    def read_from_map(self) -> str:
        value = self.read_from("data" if self.is_inline else f"data[{self.key!r}]")
        if self.is_inline or self.is_mandatory:
            return value
        if self.form is _UNCHANGED:
            return f"data.get({self.key!r}, default_{self.name})"
        return f"{value} if {self.key!r} in data else default_{self.name}"


def _stored_fields(kind: Any) -> list[_StoredField]:
    """Return the fields to store. A computed field (`init=False`) is written only if annotated."""
    hints = typing.get_type_hints(kind, include_extras=True)
    return [
        _StoredField(field, hints[field.name], omits_default=issubclass(kind, Record))
        for field in dataclasses.fields(kind)
        if field.init or typing.get_origin(hints[field.name]) is Annotated
    ]


def _map_form(kind: Any) -> Form:
    fields = _stored_fields(kind)
    leading = list(takewhile(lambda field: not field.condition, fields))
    entries = ", ".join(field.map_entry() for field in leading)
    updates = [field.map_update() for field in fields[len(leading) :]]
    arguments = ", ".join(field.read_from_map() for field in fields if field.is_read)
    return _compile_form(
        kind,
        fields,
        write=[f"data = {{{entries}}}", *updates, "return data"],
        read=[f"return Kind({arguments})"],
    )


def _list_form(kind: Any) -> Form:
    fields = _stored_fields(kind)
    items = ", ".join(field.written() for field in fields)
    names = ", ".join(field.name for field in fields)
    arguments = ", ".join(field.read_from(field.name) for field in fields)
    return _compile_form(
        kind,
        fields,
        write=[f"return [{items}]"],
        read=[f"[{names}] = data", f"return Kind({arguments})"],
    )


def _compile_form(kind: Any, fields: list[_StoredField], write: list[str], read: list[str]) -> Form:
    """Return the form whose two functions consist of the statements `write` and `read`."""
    scope = {"Kind": kind}
    for field in fields:
        scope[f"write_{field.name}"] = field.form.write
        scope[f"read_{field.name}"] = field.form.read
        scope[f"default_{field.name}"] = field.default
    for header, statements in (("def write(record):", write), ("def read(data):", read)):
        source = "\n    ".join([header, *statements])
        exec(compile(source, f"<stored form of {kind.__name__}>", "exec"), scope)
    return Form(scope["write"], scope["read"])
