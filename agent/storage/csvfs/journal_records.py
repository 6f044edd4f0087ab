"""The metadata changes stored in the journal, and their encoding.

A change records the result of an operation, including the blocks chosen, so replay makes no
allocation decisions. Each operation is one change, and a change is atomic.
"""

from collections.abc import Sequence
from dataclasses import dataclass, fields
from typing import Any, TypeVar

import msgpack  # type: ignore[import-untyped]

from agent.storage.csvfs.extents import Extent
from agent.storage.errors import Damaged
from protocol.units import plural


@dataclass(frozen=True, slots=True)
class FolderCreated:
    file: int
    parent: int
    name: str


@dataclass(frozen=True, slots=True)
class FileCreated:
    file: int
    parent: int
    name: str
    size_bytes: int
    extents: tuple[Extent, ...]


@dataclass(frozen=True, slots=True)
class Deleted:
    """A file or folder was deleted. Its blocks are freed when its last grant is gone."""

    file: int


@dataclass(frozen=True, slots=True)
class Moved:
    """A rename. `replaced` is the file that had the new name, or 0."""

    file: int
    parent: int
    name: str
    replaced: int


@dataclass(frozen=True, slots=True)
class Grown:
    """A file was extended by appending `extents`."""

    file: int
    size_bytes: int
    extents: tuple[Extent, ...]


@dataclass(frozen=True, slots=True)
class Truncated:
    file: int
    size_bytes: int


@dataclass(frozen=True, slots=True)
class MarkedWritten:
    """A range of a file was marked as written. `first` is a block number within the file."""

    file: int
    first: int
    blocks: int


@dataclass(frozen=True, slots=True)
class Granted:
    """A file was opened. `vm` is empty if it was not opened for a VM."""

    grant: int
    file: int
    holder: str
    writable: bool
    vm: str
    epoch: int


@dataclass(frozen=True, slots=True)
class GrantReturned:
    grant: int


@dataclass(frozen=True, slots=True)
class Fenced:
    """`holder` can no longer write, so all its grants are revoked."""

    holder: str


@dataclass(frozen=True, slots=True)
class LeaksRepaired:
    """Quarantine entries that wait for no existing grant are released."""


Change = (
    FolderCreated
    | FileCreated
    | Deleted
    | Moved
    | Grown
    | Truncated
    | MarkedWritten
    | Granted
    | GrantReturned
    | Fenced
    | LeaksRepaired
)

KINDS: tuple[type[Any], ...] = (
    *(FolderCreated, FileCreated, Deleted, Moved, Grown, Truncated, MarkedWritten),
    *(Granted, GrantReturned, Fenced, LeaksRepaired),
)
"""A type's index is its number on disk. Append new types; never reorder."""

NUMBERS = {kind: number for number, kind in enumerate(KINDS)}
FIELDS = {kind: tuple((field.name, field.type) for field in fields(kind)) for kind in KINDS}

T = TypeVar("T", int, str, bool)


def flatten_extents(extents: Sequence[Extent]) -> list[int]:
    """Flatten extents into a list of integers, three per extent."""
    return [
        number
        for extent in extents
        for number in (extent.start, extent.blocks, int(extent.written))
    ]


def unflatten_extents(numbers: Any) -> tuple[Extent, ...]:
    if not isinstance(numbers, list) or len(numbers) % 3:
        raise Damaged("the length of an extent list in the metadata is not a multiple of three")
    for number in numbers:
        expect_count(number)
    return tuple(
        Extent(start, blocks, bool(written))
        for start, blocks, written in zip(numbers[::3], numbers[1::3], numbers[2::3], strict=True)
    )


def expect_count(value: Any) -> int:
    if type(value) is not int or value < 0:
        raise Damaged(f"the metadata has {value!r} where a non-negative integer is expected")
    return value


def expect_type(value: Any, kind: type[T]) -> T:
    if type(value) is not kind:
        raise Damaged(f"the metadata has {value!r} where a {kind.__name__} is expected")
    return value


def encode(change: Change) -> bytes:
    values: list[Any] = [NUMBERS[type(change)]]
    for name, _ in FIELDS[type(change)]:
        value = getattr(change, name)
        values.append(flatten_extents(value) if isinstance(value, tuple) else value)
    packed: bytes = msgpack.packb(values)
    return packed


def decode(payload: bytes) -> list[Change]:
    """Decode all changes of a record, in order."""
    unpacker = msgpack.Unpacker(strict_map_key=False)
    unpacker.feed(payload)
    try:
        return [_decode_change(values) for values in unpacker]
    except (ValueError, msgpack.UnpackException) as exc:
        raise Damaged("a journal record has a valid checksum but cannot be decoded") from exc


def _decode_change(values: Any) -> Change:
    if not isinstance(values, list) or not values or expect_count(values[0]) >= len(KINDS):
        raise Damaged("the journal contains a change type that this version does not support")
    kind = KINDS[values[0]]
    names = FIELDS[kind]
    if len(values) != len(names) + 1:
        raise Damaged(
            f"the journal contains a {kind.__name__} with {plural(len(values) - 1, 'field')}"
        )
    out: dict[str, Any] = {}
    for (name, type_), value in zip(names, values[1:], strict=True):
        if type_ is int:
            out[name] = expect_count(value)
        elif type_ is str:
            out[name] = expect_type(value, str)
        elif type_ is bool:
            out[name] = expect_type(value, bool)
        else:
            out[name] = unflatten_extents(value)
    change: Change = kind(**out)
    return change
