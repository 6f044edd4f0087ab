"""Actions that `AgentCore` returns. The I/O layer executes them in the order returned."""

from dataclasses import dataclass

from agent.config import Limits
from agent.migration.postcopy.events import LoseVm, PostcopyAction
from agent.migration.reconnect_events import AwaitSource, Reconnect
from agent.policies import PolicyRegistry
from agent.storage.events import DiskAction
from agent.validation.actions import RunMeasurement
from agent.vm.checkpoints.events import CheckpointAction
from agent.vm.export_events import TransferAction
from agent.vm.save_events import SaveAction
from agent.vm.spec_events import ApplySpec, RenameGuest
from agent.witness.db_copy_record import DatabaseCopy
from agent.witness.record import WitnessRecord
from protocol import messages
from protocol.installation import Installation
from protocol.messages import (
    FromAgent,
    HeartbeatMessage,
    MigrationMessage,
    ProbeIsos,
    ProbeWitness,
    RecordingOrder,
)
from protocol.migration_options import MigrationOptions
from protocol.names import (
    AttemptId,
    ClusterId,
    Epoch,
    Hold,
    Incarnation,
    Member,
    NetworkName,
    NodeName,
    Term,
    Timing,
    Verify,
    ViewNumber,
    VmName,
    VmSpec,
    VoteConfig,
    Witness,
)


@dataclass(frozen=True, slots=True)
class NodeRecord:
    """The node's persistent state: its cluster, the newest term and view seen, and its
    installation.
    """

    cluster: ClusterId | None = None
    highest_term: Term = Term(0)
    view: ViewNumber = ViewNumber(0)
    votes: VoteConfig | None = None
    timing: Timing = Timing()
    outlast_s: float = 0.0
    """How long the next incarnation must wait for this one's lease grants to expire, if that is
    longer than `timing` implies because they were granted under slower timing settings
    (`agent.membership.restart_wait`).
    """

    installation: Installation | None = None
    """None: unchanged since the node's first start."""

    members: tuple[tuple[NodeName, Incarnation], ...] = ()
    """Those of `view`. No other incarnation holds a lease grant of this node."""

    follows_full_stop: bool = False
    """All nodes were seen to be off at once, and this one has granted no lease since."""


@dataclass(frozen=True, slots=True)
class Persist:
    """Write and fsync `record` before starting any later action."""

    record: NodeRecord


@dataclass(frozen=True, slots=True)
class SendToCoordinator:
    """Send a message to the coordinator.

    It is dropped if the link is down; the core gets `LinkDown`.
    """

    message: FromAgent


@dataclass(frozen=True, slots=True)
class CloseLink:
    """Close the coordinator link. The I/O layer reconnects to the next address."""

    reason: str


@dataclass(frozen=True, slots=True)
class SendHeartbeat:
    """Send one heartbeat datagram to a peer's `address` and `port` on `network`."""

    network: NetworkName
    address: str
    port: int
    message: HeartbeatMessage


@dataclass(frozen=True, slots=True)
class ReadWitness:
    """Read the witness asynchronously.

    Completes with `WitnessRead` or `WitnessFailed`, which carry the same `started_at`.
    """

    witness: Witness
    started_at: float


@dataclass(frozen=True, slots=True)
class WriteWitness:
    """Compare-and-swap: write `record` as `version` + 1 if `version` is still the newest.

    Completes with `WitnessWritten` or `WitnessFailed`, which carry the same `begun_at`. The write
    may still take effect after `WitnessFailed`.
    """

    witness: Witness
    version: int
    record: WitnessRecord
    started_at: float


@dataclass(frozen=True, slots=True)
class StoreDbCopy:
    """Store a copy of the cluster database next to the witness record, asynchronously.

    Completes with `DbCopyStored` or `DbCopyFailed`.
    """

    witness: Witness
    copy: DatabaseCopy
    started_at: float


@dataclass(frozen=True, slots=True)
class FetchDbCopy:
    """Read the newest database copy asynchronously.

    Completes with `DbCopyFetched` or `DbCopyFailed`.
    """

    witness: Witness
    started_at: float


@dataclass(frozen=True, slots=True)
class SetLease:
    """Let all workers run guests until `end_s` on CLOCK_BOOTTIME.

    The value never decreases, except to 0, which revokes the lease.
    """

    end_s: float


@dataclass(frozen=True, slots=True)
class CreateVm:
    """Allocate and fill the VM's memory and start a worker with the pause reasons `holds`.

    Completes with `VmCreated` or `VmFailed`.
    """

    vm: VmName
    epoch: Epoch
    spec: VmSpec
    holds: Hold


@dataclass(frozen=True, slots=True)
class ResumeKept:
    """Open the disks of a kept guest at `epoch`, then replace its pause reasons with `holds`.

    Completes with `VmCreated` or `VmFailed`.
    """

    vm: VmName
    epoch: Epoch
    holds: Hold


@dataclass(frozen=True, slots=True)
class SetHolds:
    """Set the VM's pause reasons.

    Setting the first one yields `GuestPaused`. Clearing the last one yields `GuestResumed` as soon
    as the lease is valid.
    """

    vm: VmName
    epoch: Epoch
    holds: Hold


@dataclass(frozen=True, slots=True)
class PressPowerButton:
    """Ask a Linux guest to shut down. If it does, `VmFailed` follows with `powered_off`."""

    vm: VmName


@dataclass(frozen=True, slots=True)
class SetThrottle:
    """Take this fraction of CPU time from the guest; 0 removes the throttle."""

    vm: VmName
    share: float


@dataclass(frozen=True, slots=True)
class DestroyVm:
    """Stop the worker and free the memory. Completes with `VmDestroyed`.

    `moved`: the VM now runs on another node, so its memory image may be cached for its return.
    `checks_memory`: hash the memory before it is freed.
    """

    vm: VmName
    moved: bool = False
    checks_memory: bool = False


@dataclass(frozen=True, slots=True)
class SampleWrites:
    """Sample a guest's writes and predict a migration from them. Completes with `QueryAnswered`."""

    order: messages.SampleWrites
    limits: Limits
    policies: PolicyRegistry


@dataclass(frozen=True, slots=True)
class MapMemory:
    """Compute the memory map of an outgoing migration. Completes with `QueryAnswered`."""

    attempt: AttemptId
    query: messages.SampleWrites


@dataclass(frozen=True, slots=True)
class ObserveGuests:
    """Sample the guests. Each that may have changed has a `GuestObserved` before this returns."""


@dataclass(frozen=True, slots=True)
class Connect:
    """Open all streams to `target`, trying `networks` in order (S4).

    Completes with `Connected` or `PeerLost`.
    """

    cluster: ClusterId
    attempt: AttemptId
    vm: VmName
    epoch: Epoch
    source_incarnation: Incarnation
    target: Member
    networks: tuple[NetworkName, ...]
    token: str
    options: MigrationOptions
    certificate: bytes = b""
    """The target's certificate. With encryption, the token goes only to a peer that presents it."""


@dataclass(frozen=True, slots=True)
class SendRound:
    """Write-protect memory and send the pages dirtied since the last round (all pages in round 0).

    `rate_bytes_per_s` limits all streams together; 0 means no limit. With `defers_all`, round 0
    sends nothing and leaves all its pages dirty. Completes with `RoundSent` or `PeerLost`.
    """

    attempt: AttemptId
    round: int
    rate_bytes_per_s: int = 0
    defers_all: bool = False


@dataclass(frozen=True, slots=True)
class BeginLastPages:
    """Begin the last round while the paused guest's devices are saved and may still write.

    It has no completion of its own: `SendLastPages` follows, scans again, and ends the round.
    """

    attempt: AttemptId
    round: int
    rate_bytes_per_s: int = 0


@dataclass(frozen=True, slots=True)
class SendLastPages:
    """Send the paused guest's remaining dirty pages (S9), then compute the digest if `verify` is
    set.

    Completes with `LastPagesSent` or `PeerLost`.
    """

    attempt: AttemptId
    round: int
    verify: Verify
    rate_bytes_per_s: int = 0


@dataclass(frozen=True, slots=True)
class SendToPeer:
    """Send a message to the migration peer on the control stream."""

    attempt: AttemptId
    message: MigrationMessage


@dataclass(frozen=True, slots=True)
class Reserve:
    """Reserve the VM on the target (S3).

    Populate memory, start a worker that is paused for the attempt, and expect a source that
    presents `token`. The VM's configuration is written under `next_epoch`, the epoch that a commit
    assigns.
    """

    cluster: ClusterId
    attempt: AttemptId
    vm: VmName
    epoch: Epoch
    next_epoch: Epoch
    spec: VmSpec
    source_incarnation: Incarnation
    target_incarnation: Incarnation
    token: str
    certificate: bytes = b""
    """The source's certificate; empty if the migration is not encrypted."""

    checks_memory: bool = False
    """Hash the pages as they arrive, for `RoundArrived` and `PostcopyDone`."""


@dataclass(frozen=True, slots=True)
class DigestMemory:
    """Compute the digest of this side's memory.

    In post-copy it excludes the pages that the target will be missing, and follows `SendLatePages`
    or `LatePagesArrived`. Completes with `MemoryDigested`, or on the source also with `PeerLost`.
    """

    attempt: AttemptId
    verify: Verify


@dataclass(frozen=True, slots=True)
class LoadDeviceState:
    """Begin to load the device state from the last pages. `OpenStorage` waits for the result."""

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class OpenStorage:
    """Open the VM's disks on the target (S10). Completes with `StorageReady` or `StorageFailed`."""

    attempt: AttemptId
    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class CloseStorage:
    """Close the VM's disks that were opened for `attempt`, or that this node no longer owns."""

    vm: VmName
    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class MirrorStorage:
    """Create the VM's files at the location in `spec`, mirror all writes and copy the existing
    data.

    Reports `MirrorProgressed` after each step. Completes with `MirrorSynced` or `MirrorFailed`.
    """

    vm: VmName
    epoch: Epoch
    move: int
    spec: VmSpec


@dataclass(frozen=True, slots=True)
class AbortMirror:
    """Abandon the files that `move` created: writes no longer wait for them."""

    vm: VmName
    move: int


@dataclass(frozen=True, slots=True)
class SwitchStorage:
    """Switch the VM to the files that `move` created: writes no longer wait for the old ones."""

    vm: VmName
    move: int
    spec: VmSpec


@dataclass(frozen=True, slots=True)
class CloseAttempt:
    """Close the attempt's connections and drop its state.

    On a target that aborted, `DestroyVm` follows.
    """

    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class Announce:
    """Announce the VM on the network so that clients reach it on this node (S13)."""

    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class KeptGuest:
    """A paused guest that an incarnation leaves to its successor."""

    vm: VmName
    epoch: Epoch
    spec: VmSpec
    holds: Hold


@dataclass(frozen=True, slots=True)
class Rejoin:
    """End this incarnation: close all attempts and disks, and start a new incarnation.

    All VMs are destroyed except `kept`, which `AgentCore.inherit` gives to the new incarnation.
    """

    reason: str
    kept: tuple[KeptGuest, ...] = ()
    keep_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Log:
    """Write a line to the agent's log."""

    level: str
    text: str
    vm: VmName | None = None
    node: NodeName | None = None


Action = (
    Persist
    | SendToCoordinator
    | CloseLink
    | SendHeartbeat
    | ReadWitness
    | WriteWitness
    | StoreDbCopy
    | FetchDbCopy
    | SetLease
    | CreateVm
    | ResumeKept
    | SetHolds
    | SetThrottle
    | PressPowerButton
    | DestroyVm
    | ObserveGuests
    | SampleWrites
    | MapMemory
    | RunMeasurement
    | ProbeIsos
    | ProbeWitness
    | RecordingOrder
    | Connect
    | Reconnect
    | AwaitSource
    | SendRound
    | BeginLastPages
    | SendLastPages
    | SendToPeer
    | Reserve
    | DigestMemory
    | LoadDeviceState
    | OpenStorage
    | CloseStorage
    | MirrorStorage
    | AbortMirror
    | SwitchStorage
    | CloseAttempt
    | Announce
    | Rejoin
    | Log
    | PostcopyAction
    | SaveAction
    | CheckpointAction
    | ApplySpec
    | RenameGuest
    | TransferAction
    | LoseVm
    | DiskAction
)
