"""Events that the coordinator core handles."""

from dataclasses import dataclass
from typing import NewType

from coordinator.requests import Request
from coordinator.store.control_plane import ControlPlane
from coordinator.store.interface import Result, Row
from coordinator.store.neighbours import Neighbours
from protocol.messages import FromAgent

LinkId = NewType("LinkId", int)
"""Identifies one agent connection. Never reused within a coordinator process."""

RequestId = NewType("RequestId", int)
"""Identifies one operator request."""

WorkId = NewType("WorkId", int)
"""Correlates a store operation with its result."""


@dataclass(frozen=True, slots=True)
class Tick:
    """A timer fired."""


@dataclass(frozen=True, slots=True)
class LinkClosed:
    """An agent connection closed. The last messages sent may or may not have arrived."""

    link: LinkId
    reason: str


@dataclass(frozen=True, slots=True)
class AgentMessage:
    """The agent on `link` sent `message`."""

    link: LinkId
    message: FromAgent


@dataclass(frozen=True, slots=True)
class TermTaken:
    """The store granted `term`. Writes under older terms are now rejected."""

    work: WorkId
    term: int


@dataclass(frozen=True, slots=True)
class TxnCompleted:
    """The result of a transaction."""

    work: WorkId
    result: Result


@dataclass(frozen=True, slots=True)
class RowsRead:
    """The rows under a prefix, read linearizably."""

    work: WorkId
    rows: tuple[Row, ...]


@dataclass(frozen=True, slots=True)
class OldAttemptsChanged:
    """Rows of closed attempts that the cache lacks, or (without a value) that retention deletes."""

    rows: tuple[Row, ...]


@dataclass(frozen=True, slots=True)
class StoreFailed:
    """A read or a term acquisition failed."""

    work: WorkId
    reason: str
    is_full: bool = False


@dataclass(frozen=True, slots=True)
class DiskSpaceMeasured:
    """The free space on the disk of the coordinator's state folder."""

    folder: str
    free_bytes: int


@dataclass(frozen=True, slots=True)
class RequestReceived:
    """An operator's request. The core responds with an `Answer` action with the same id."""

    request: RequestId
    body: Request


@dataclass(frozen=True, slots=True)
class NeighboursUpdated:
    """An update of the resources held by this coordinator's other clusters."""

    neighbours: Neighbours


@dataclass(frozen=True, slots=True)
class ControlPlaneObserved:
    """The state of another coordinator or of an etcd member has changed."""

    control_plane: ControlPlane


@dataclass(frozen=True, slots=True)
class WallClockStepped:
    """The wall clock has jumped by `step_s`, which is negative if it was set back."""

    step_s: float


Event = (
    Tick
    | WallClockStepped
    | LinkClosed
    | AgentMessage
    | TermTaken
    | TxnCompleted
    | RowsRead
    | OldAttemptsChanged
    | StoreFailed
    | DiskSpaceMeasured
    | RequestReceived
    | NeighboursUpdated
    | ControlPlaneObserved
)
