"""What each release adds to the messages, and what a program may send to an older one.

A receiver closes the link on any field, tag or enum value that it does not know. So an addition
declares its revision where it is defined, and the codec passes every message through `for_peer`:

```python
retries: int = field(default=0, metadata=added_in(4))  # a last field
wire_revision: ClassVar[int] = 4  # a message, or a member of a union
wire_revisions = enum.nonmember({"FROZEN": 4})  # values of an enum, or flags
```
"""

import dataclasses
import enum
import typing
from functools import cache
from typing import Any

from protocol.errors import PeerTooOld

PROTOCOL_REVISION = 8
"""Raised once in each release. 0.3.0 has 1, and 0.9.0 has 7."""

BASE_REVISION = 2
"""That of 0.4.0. It is assumed of a peer until that shows a newer one, and needs no declaration."""


def added_in(revision: int, *, advisory: bool = False) -> dict[str, Any]:
    """Return the metadata of a last field that peers before `revision` lack.

    An `advisory` field is left out for them, so they must act correctly without it. To send them
    any other field is an error, unless it has its default.
    """
    return {"optional": True, "revision": revision, "advisory": advisory}


def revision_of(kind: type, name: str = "") -> int:
    """Return the revision that added a dataclass, or the field or enum value `name` of `kind`."""
    attributes = vars(kind)
    revision: int
    if not name:
        revision = attributes.get("wire_revision", BASE_REVISION)
    elif issubclass(kind, enum.Enum):
        revision = attributes.get("wire_revisions", {}).get(name, BASE_REVISION)
    else:
        revision = attributes["__dataclass_fields__"][name].metadata.get("revision", BASE_REVISION)
    return revision


@cache
def newest_revision(hint: Any) -> int:
    """Return the newest revision that has added anything to a type, at any depth."""
    revisions = [newest_revision(argument) for argument in typing.get_args(hint)]
    if isinstance(hint, enum.EnumType):
        revisions += [revision_of(hint, name) for name in hint.__members__]
    elif isinstance(hint, type) and dataclasses.is_dataclass(hint):
        hints = typing.get_type_hints(hint)
        revisions.append(revision_of(hint))
        for field in dataclasses.fields(hint):
            revisions += [revision_of(hint, field.name), newest_revision(hints[field.name])]
    return max(revisions, default=BASE_REVISION)


def revision_used(message: Any) -> int:
    """Return the newest revision among a message's tag and those of its own fields that are set."""
    kind: type = type(message)
    revision = revision_of(kind)
    for field in _added_fields(kind):
        if getattr(message, field.name) != field.default:
            revision = max(revision, revision_of(kind, field.name))
    return revision


def for_peer(value: Any, revision: int) -> Any:
    """Return a message, or a part of one, as a peer of `revision` gets it. Raises `PeerTooOld`.

    Newer advisory fields are reset to their defaults, which are not sent.
    """
    kind: type = type(value)
    if kind is tuple:
        return tuple(for_peer(item, revision) for item in value)
    if newest_revision(kind) <= revision:
        return value
    if isinstance(value, enum.Enum):
        for member in value if isinstance(value, enum.Flag) else (value,):
            _require(revision, kind, str(member.name))
        return value
    _require(revision, kind)
    fields = {}
    for field in dataclasses.fields(value):
        held = getattr(value, field.name)
        if revision_of(kind, field.name) <= revision:
            fields[field.name] = for_peer(held, revision)
        elif held != field.default and not field.metadata["advisory"]:
            _require(revision, kind, field.name)
    return kind(**fields)


@cache
def _added_fields(kind: Any) -> tuple[dataclasses.Field[Any], ...]:
    return tuple(field for field in dataclasses.fields(kind) if "revision" in field.metadata)


def _require(revision: int, kind: type, name: str = "") -> None:
    if (needed := revision_of(kind, name)) > revision:
        subject = f"{kind.__name__}.{name}" if name else kind.__name__
        raise PeerTooOld(
            f"{subject} needs protocol revision {needed}, but the peer is only known to have "
            f"{revision}: upgrade hvlab there"
        )
