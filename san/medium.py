"""The operations that a logical unit requests on its medium, and their failure modes."""

import enum
from collections.abc import Sequence
from dataclasses import dataclass

from protocol.errors import ClusterError
from protocol.iscsi.digests import Buffer
from san.nexus import Nexus
from san.reservation_record import ReservationRecord


@dataclass(frozen=True, slots=True)
class ReadMedium:
    """Read blocks. They become the data of the command's result."""

    lba: int
    blocks: int


@dataclass(frozen=True, slots=True)
class WriteMedium:
    """Write blocks under the writer's reservation `key`.

    With `fua`, they are durable on completion.
    """

    lba: int
    blocks: int
    buffers: Sequence[Buffer]
    fua: bool
    key: int


@dataclass(frozen=True, slots=True)
class FillMedium:
    """Write the single block `pattern` to every block of the range."""

    lba: int
    blocks: int
    pattern: bytes
    key: int


@dataclass(frozen=True, slots=True)
class CompareMedium:
    """Check that the blocks are readable and, if `buffers` is given, match its repeated content."""

    lba: int
    blocks: int
    buffers: Sequence[Buffer]


@dataclass(frozen=True, slots=True)
class FlushMedium:
    """Flush all earlier writes to stable storage."""


@dataclass(frozen=True, slots=True)
class UnmapMedium:
    """Deallocate blocks. They then read as zeros."""

    ranges: tuple[tuple[int, int], ...]
    key: int


@dataclass(frozen=True, slots=True)
class SaveReservations:
    """Persist the record unless a newer one is already saved. `keys` lists all registrations."""

    record: ReservationRecord
    generation: int
    keys: tuple[tuple[Nexus, int], ...]


@dataclass(frozen=True, slots=True)
class AbortTasks:
    """Abort all other tasks of these nexuses on this unit, and wait for them to end."""

    nexuses: tuple[Nexus, ...]


@dataclass(frozen=True, slots=True)
class AwaitAborted:
    """Wait until every previously aborted task on this unit has ended.

    An initiator that sees that a key is gone can then rely on no further write under that key.
    """


MediumOperation = (
    ReadMedium
    | WriteMedium
    | FillMedium
    | CompareMedium
    | FlushMedium
    | UnmapMedium
    | SaveReservations
    | AbortTasks
    | AwaitAborted
)


class Failure(enum.Enum):
    """Failure modes of a medium."""

    FULL = "there is no space left for the blocks"
    UNREADABLE = "the blocks cannot be read"
    UNWRITABLE = "the blocks cannot be written"
    DIFFERENT = "the blocks differ from the expected data"
    GONE = "the unit's file was removed or replaced"
    UNSYNCED = "written data may be lost: the flush to stable storage failed"
    UNRECORDED = "the write or the reservation could not be recorded"


class MediumFailed(ClusterError):
    """An operation failed or its outcome is unknown. `failure` gives the cause."""

    def __init__(self, failure: Failure, message: str, block: int | None = None) -> None:
        super().__init__(message)
        self.failure = failure
        self.block = block
