"""The cluster database copy kept on a disk witness, and the interface to its storage.

To an agent, a copy is opaque bytes with a version. Copies are ordered by term and then by revision,
so a delayed writer can never replace a newer copy.
"""

from dataclasses import dataclass
from typing import Any, Protocol

from protocol.names import ClusterId, Term
from protocol.schema import Schema


@dataclass(frozen=True, slots=True)
class CopyVersion:
    """The version of a copy: its cluster, the leader's term and the store's revision."""

    cluster: ClusterId
    term: Term
    revision: int

    def __lt__(self, other: "CopyVersion") -> bool:
        return (self.term, self.revision) < (other.term, other.revision)


@dataclass(frozen=True, slots=True)
class DatabaseCopy:
    """All rows of the store except the event log, as serialised by the leader."""

    name: CopyVersion
    content: bytes


class CopyStore(Protocol):
    """Storage for copies, next to the witness record. Failures raise `protocol.errors` types."""

    def keep(self, copy: DatabaseCopy) -> None:
        """Store the copy durably, unless a newer one is already there."""

    def newest(self) -> DatabaseCopy | None:
        """Return the newest copy. If it is unreadable, raise instead of returning an older one."""


_VERSION_SCHEMA = Schema().serializer(CopyVersion)


def pack_copy_version(name: CopyVersion) -> list[Any]:
    """Convert the version to plain data."""
    plain: list[Any] = _VERSION_SCHEMA.pack(name)
    return plain


def unpack_copy_version(plain: Any) -> CopyVersion:
    """Invert `pack_copy_version`. Raises `ProtocolError` for malformed data."""
    name: CopyVersion = _VERSION_SCHEMA.unpack(plain)
    return name
