"""Messages between the source and the target of a live migration, over TCP."""

from dataclasses import dataclass

from protocol.names import (
    AttemptId,
    ClusterId,
    Epoch,
    Incarnation,
    VmName,
)
from protocol.thread_load import ThreadLoad


@dataclass(frozen=True, slots=True)
class StreamHello:
    """The handshake: the first frame on each migration connection.

    Stream 0 is the control stream; streams 1 to n carry pages. `generation` is the connection
    generation, which counts the source's reconnects. After a reconnect the rest of `round` follows.
    """

    cluster: ClusterId
    attempt: AttemptId
    vm: VmName
    epoch: Epoch
    source_incarnation: Incarnation
    target_incarnation: Incarnation
    token: str
    stream: int
    streams: int
    generation: int
    wants_cached_pages: bool = False
    round: int = 0


@dataclass(frozen=True, slots=True)
class StreamAccepted:
    """The target accepts the connection.

    In connection generation `generation` this stream delivered `rounds` complete rounds and
    `batches` batches of the next one, all of which are in the target's memory.
    """

    attempt: AttemptId
    stream: int
    has_cached_pages: bool = False
    generation: int = 0
    rounds: int = 0
    batches: int = 0


@dataclass(frozen=True, slots=True)
class RoundEnded:
    """The source has sent all pages of `round` on the data streams."""

    attempt: AttemptId
    round: int
    pages: int


@dataclass(frozen=True, slots=True)
class RoundReceived:
    """All pages of `round` are in the target's memory.

    `load` is that of the target's threads until round 0 had arrived.
    """

    attempt: AttemptId
    round: int
    pages: int
    load: ThreadLoad | None = None


@dataclass(frozen=True, slots=True)
class StopDecided:
    """Pre-copy switchover is next (S7): the guest will be paused during the following round."""

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class DeviceState:
    """The VM's non-memory state, sent with the last pages (S9).

    `digest` is the expected memory digest, or empty without verification. `with_storage` also
    requests the storage handover (S10), and `StorageOpened` then answers both.
    """

    attempt: AttemptId
    vm: VmName
    epoch: Epoch
    round: int
    steps: int
    digest: bytes
    with_storage: bool = False


@dataclass(frozen=True, slots=True)
class StateReceived:
    """The target has all state and needs nothing more. `digest` is computed from its own pages."""

    attempt: AttemptId
    digest: bytes
    verify_s: float


@dataclass(frozen=True, slots=True)
class OpenStorage:
    """Open the VM's disks on the target (S10). The source keeps its handles until the decision."""

    attempt: AttemptId
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class StorageOpened:
    attempt: AttemptId


UNKNOWN_ATTEMPT = "unknown attempt"
"""The code in `Abandoned.reason` with which a target refuses an attempt that it does not have.

Released agents send and compare exactly this. It has no field of its own, because a migration's
link never learns whether its peer could read one.
"""


@dataclass(frozen=True, slots=True)
class Abandoned:
    """The sender has abandoned the attempt. This is not a commit decision."""

    attempt: AttemptId
    reason: str
