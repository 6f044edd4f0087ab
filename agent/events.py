"""Events that the I/O layer passes to `AgentCore.handle`."""

from dataclasses import dataclass

from agent.actions import FetchDbCopy, StoreDbCopy
from agent.memory.image_cache import ImageCacheChanged
from agent.migration.postcopy.events import PostcopyEvent
from agent.migration.reconnect_events import ReconnectEvent
from agent.storage.events import DiskEvent
from agent.vm.checkpoints.events import CheckpointGivenUp, CheckpointsChanged, FreezeEnded
from agent.vm.export_events import TransferEvent
from agent.vm.save_events import SaveEvent
from agent.vm.spec_events import SpecApplied
from agent.witness.db_copy_record import DatabaseCopy
from agent.witness.record import WitnessRecord
from protocol.messages import AgentReply, HeartbeatMessage, MigrationMessage, RoundRecord, ToAgent
from protocol.messages.power import GuestReport
from protocol.names import AttemptId, Epoch, NetworkName, VmName


@dataclass(frozen=True, slots=True)
class Tick:
    """The time returned by `AgentCore.wake_at` has been reached."""


@dataclass(frozen=True, slots=True)
class LinkUp:
    """The control link to a coordinator is connected."""


@dataclass(frozen=True, slots=True)
class LinkDown:
    """The control link was lost. The last messages sent may or may not have arrived."""

    reason: str


@dataclass(frozen=True, slots=True)
class CarrierChanged:
    """The node's adapters on the networks `no_carrier` have no link. All others have a link."""

    no_carrier: tuple[NetworkName, ...]


@dataclass(frozen=True, slots=True)
class MessageReceived:
    """A message from the coordinator."""

    message: ToAgent


@dataclass(frozen=True, slots=True)
class HeartbeatReceived:
    """A heartbeat or heartbeat reply arrived on `network`."""

    network: NetworkName
    message: HeartbeatMessage
    waited_s: float = 0.0
    """How long the message may have been left unread on purpose."""


# ---- Witness; `begun_at` identifies the action that the event completes


@dataclass(frozen=True, slots=True)
class WitnessRead:
    """The witness's newest version and record; 0 and None if it was never written."""

    version: int
    record: WitnessRecord | None
    started_at: float


@dataclass(frozen=True, slots=True)
class WitnessWritten:
    """Result of a compare-and-swap on `version`. `ok` is False if another node wrote first."""

    version: int
    ok: bool
    started_at: float


@dataclass(frozen=True, slots=True)
class WitnessFailed:
    """A witness read or write failed or timed out. A write may still take effect."""

    reason: str
    started_at: float


# ---- Database copy on the witness; `order` is the action that the event completes


@dataclass(frozen=True, slots=True)
class DbCopyStored:
    """This database copy, or a newer one, is on the disk."""

    order: StoreDbCopy


@dataclass(frozen=True, slots=True)
class DbCopyFetched:
    """The newest database copy on the disk, if there is one."""

    order: FetchDbCopy
    copy: DatabaseCopy | None


@dataclass(frozen=True, slots=True)
class DbCopyFailed:
    """Storing or reading a copy failed or timed out. A store may still take effect."""

    order: StoreDbCopy | FetchDbCopy
    reason: str


# ---- VMs


@dataclass(frozen=True, slots=True)
class VmCreated:
    """The memory is allocated and filled, and the worker is waiting with its initial pause
    reasons.
    """

    vm: VmName


@dataclass(frozen=True, slots=True)
class VmFailed:
    """The VM could not be created, or its worker exited. Its resources have been freed."""

    vm: VmName
    reason: str
    powered_off: bool = False
    """The worker exited because its guest had turned itself off."""

    cause: str = ""


@dataclass(frozen=True, slots=True)
class GuestPaused:
    """The guest paused at an instruction boundary after `steps` steps, `pause_s` after the request.

    If `unanswered` disk requests are still in flight, `GuestIoDrained` follows. Until then this
    event is repeated for as long as requests complete.
    """

    vm: VmName
    steps: int
    pause_s: float
    unanswered: int = 0


@dataclass(frozen=True, slots=True)
class GuestIoDrained:
    """All disk requests of the paused guest have completed, and their results are in its memory."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class PauseFailed:
    """The held guest's state is not in its memory, so it can be neither migrated nor saved.

    It comes instead of `GuestPaused` or `GuestIoDrained`. The guest is intact and can resume.
    """

    vm: VmName
    reason: str


@dataclass(frozen=True, slots=True)
class VmDiskStalled:
    """A request to the VM's disk failed and will be retried until it succeeds."""

    vm: VmName
    reason: str
    is_full: bool = False


@dataclass(frozen=True, slots=True)
class VmDiskRecovered:
    """The VM's disk is responding again."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class VmDiskLost:
    """A request to the VM's disk failed, and none can succeed until the VM or the node restarts."""

    vm: VmName
    reason: str


@dataclass(frozen=True, slots=True)
class VmDiskRequestRejected:
    """A disk request under `epoch` was rejected because the guest is paused for a migration.

    Only the first such request of an attempt is reported.
    """

    vm: VmName
    epoch: Epoch
    operation: str


@dataclass(frozen=True, slots=True)
class MirrorProgressed:
    """Progress of a storage migration. The first one says that the target paths were free."""

    vm: VmName
    move: int
    copied_bytes: int
    total_bytes: int


@dataclass(frozen=True, slots=True)
class MirrorSynced:
    """The new location has all data and the configuration on stable storage."""

    vm: VmName
    move: int


@dataclass(frozen=True, slots=True)
class MirrorFailed:
    """The new location cannot be created or rejected a write. The guest waits for that write."""

    vm: VmName
    move: int
    reason: str


@dataclass(frozen=True, slots=True)
class GuestResumed:
    """The guest is running again; its first step began `ago_s` before this event."""

    vm: VmName
    ago_s: float = 0.0
    steps: int = 0


@dataclass(frozen=True, slots=True)
class VmDestroyed:
    """The worker has exited and the memory is released."""

    vm: VmName
    digest: bytes = b""
    """The digest of the memory, if `DestroyVm` asked for it."""


@dataclass(frozen=True, slots=True)
class GuestObserved:
    """A sample of a running or paused guest, for reports."""

    vm: VmName
    running: bool
    steps: int
    dirty_bytes_per_s: float | None
    guest: GuestReport | None = None


# ---- Migration, source


@dataclass(frozen=True, slots=True)
class Connected:
    """All streams to the target are connected on `network` and have completed the handshake."""

    attempt: AttemptId
    network: NetworkName
    in_use_pages: int | None = None
    """The pages that the first round has to send; None for all."""


@dataclass(frozen=True, slots=True)
class RoundProgressed:
    """`record` has what the current round has sent so far, but no count of dirty pages."""

    attempt: AttemptId
    record: RoundRecord


@dataclass(frozen=True, slots=True)
class RoundSent:
    """A round has been acknowledged or, on a long link, has probably left the link.

    In that case `record` has an estimate of its time, and the whole round trip as `overlap_s`.
    """

    attempt: AttemptId
    record: RoundRecord
    waited_s: float = 0.0
    """How long ago the estimated end was, apart from `compare_s`. A busy node scans late."""


@dataclass(frozen=True, slots=True)
class LastPagesSent:
    """The paused guest's last pages were sent (S9). `digest` is empty without verification."""

    attempt: AttemptId
    record: RoundRecord
    digest: bytes
    verify_s: float


@dataclass(frozen=True, slots=True)
class PeerMessageReceived:
    """The migration peer sent `message` on the control stream."""

    attempt: AttemptId
    message: MigrationMessage


@dataclass(frozen=True, slots=True)
class PeerLost:
    """The peer could not be reached on any network, or the connection failed for good."""

    attempt: AttemptId
    reason: str
    cause: str = ""
    """A code of `protocol.failure_causes`, if one applies."""


@dataclass(frozen=True, slots=True)
class SourceFailed:
    """Some of the source's own work for the attempt failed, e.g. for lack of memory or threads."""

    attempt: AttemptId
    reason: str


# ---- Migration, target


@dataclass(frozen=True, slots=True)
class ReserveDone:
    """The reservation (S3) is complete: memory is populated and a paused worker is waiting."""

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class ReserveFailed:
    """The reservation (S3) failed and was rolled back."""

    attempt: AttemptId
    reason: str


@dataclass(frozen=True, slots=True)
class HashesProgressed:
    """The connecting source has been sent more of the cached image's hashes."""

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class SourceConnected:
    """All streams from the source are connected, and each presented the attempt's token."""

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class RoundArrived:
    """All pages of `round` have arrived on all streams and are in memory."""

    attempt: AttemptId
    round: int
    pages: int
    digest: bytes = b""
    """The digest of the memory so far, if `Reserve` asked for it."""


@dataclass(frozen=True, slots=True)
class MemoryDigested:
    """The digest of this side's memory."""

    attempt: AttemptId
    digest: bytes
    verify_s: float


@dataclass(frozen=True, slots=True)
class StorageReady:
    """The VM's disks are open on this node (S10)."""

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class StorageFailed:
    """The VM's disks could not be opened on this node (S10)."""

    attempt: AttemptId
    reason: str


@dataclass(frozen=True, slots=True)
class QueryAnswered:
    """The reply to a query, whether it succeeded or failed."""

    answer: AgentReply


VmDiskEvent = VmDiskStalled | VmDiskRecovered | VmDiskLost | VmDiskRequestRejected
MirrorEvent = MirrorProgressed | MirrorSynced | MirrorFailed
VmEvent = (
    VmCreated
    | VmFailed
    | GuestPaused
    | GuestIoDrained
    | PauseFailed
    | GuestResumed
    | VmDestroyed
    | GuestObserved
    | ImageCacheChanged
    | QueryAnswered
    | VmDiskEvent
    | MirrorEvent
    | SaveEvent
    | CheckpointGivenUp
    | CheckpointsChanged
    | FreezeEnded
    | SpecApplied
    | TransferEvent
)
SourceEvent = (
    Connected
    | RoundProgressed
    | RoundSent
    | LastPagesSent
    | PeerMessageReceived
    | PeerLost
    | SourceFailed
)
TargetEvent = (
    ReserveDone
    | ReserveFailed
    | HashesProgressed
    | SourceConnected
    | RoundArrived
    | MemoryDigested
    | StorageReady
    | StorageFailed
    | PeerMessageReceived
    | PeerLost
)
WitnessEvent = WitnessRead | WitnessWritten | WitnessFailed
DbCopyEvent = DbCopyStored | DbCopyFetched | DbCopyFailed
Event = (
    Tick
    | CarrierChanged
    | LinkUp
    | LinkDown
    | MessageReceived
    | HeartbeatReceived
    | WitnessEvent
    | DbCopyEvent
    | VmEvent
    | SourceEvent
    | TargetEvent
    | PostcopyEvent
    | ReconnectEvent
    | DiskEvent
)
