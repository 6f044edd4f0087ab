"""The cluster database copy kept on a disk witness, and the interface to its storage.

To an agent, a copy is opaque bytes with a version. Copies are ordered by term and then by revision,
so a delayed writer can never replace a newer copy.
"""

from dataclasses import dataclass
from typing import Any, Protocol

from protocol.codec import PROTOCOL_VERSION
from protocol.names import ClusterId, Term
from protocol.schema import Shapes


@dataclass(frozen=True, slots=True)
class CopyName:
    """The version of a copy: its cluster, the leader's term and the store's revision."""

    cluster: ClusterId
    term: Term
    revision: int

    def __lt__(self, other: "CopyName") -> bool:
        return (self.term, self.revision) < (other.term, other.revision)


@dataclass(frozen=True, slots=True)
class DatabaseCopy:
    """All rows of the store except the event log, as serialised by the leader."""

    name: CopyName
    content: bytes


class CopyPort(Protocol):
    """Storage for copies, next to the witness record. Failures raise `protocol.errors` types."""

    def keep(self, copy: DatabaseCopy) -> None:
        """Store the copy durably, unless a newer one is already there."""

    def newest(self) -> DatabaseCopy | None:
        """Return the newest copy. If it is unreadable, raise instead of returning an older one."""


_NAME = Shapes(PROTOCOL_VERSION).of(CopyName)


def packed(name: CopyName) -> list[Any]:
    """Convert the version to plain data."""
    plain: list[Any] = _NAME.pack(name)
    return plain


def unpacked(plain: Any) -> CopyName:
    """Invert `pack_copy_version`. Raises `ProtocolError` for malformed data."""
    name: CopyName = _NAME.unpack(plain)
    return name
