"""Control link messages from an agent to the coordinator."""

from dataclasses import dataclass, field

from protocol.installation import DEFAULT_INSTALLATION, Installation
from protocol.messages.header import Header
from protocol.messages.power import GuestReport
from protocol.names import (
    QEMU_MACHINE,
    AttemptId,
    ClusterId,
    Decision,
    Endpoint,
    Epoch,
    Hold,
    Incarnation,
    LinuxTracking,
    NetworkName,
    NodeName,
    Step,
    Term,
    ViewNumber,
    VmName,
    VoteConfig,
    WitnessState,
)
from protocol.processors import DEFAULT_PROCESSOR, Processor
from protocol.thread_load import ThreadLoad


@dataclass(frozen=True, slots=True)
class VmReport:
    """The state of one VM. Its guest runs only while `holds` is empty and the lease is valid."""

    vm: VmName
    epoch: Epoch
    running: bool
    holds: Hold
    steps: int = 0
    dirty_bytes_per_s: float | None = None
    guest: GuestReport | None = field(default=None, metadata={"optional": True})
    disk_full: str = field(default="", metadata={"optional": True})
    """Why the guest is paused, if it is for lack of disk space."""

    lost_volume: str = field(default="", metadata={"optional": True})
    """The shared volume for which the guest is paused, because the node cannot use it."""

    awaited_source: str = field(default="", metadata={"optional": True})
    """In a post-copy, the node from which the guest has long been waiting for a page."""


@dataclass(frozen=True, slots=True)
class CachedImage:
    """The cached memory image of a VM that has left the node. Evicted when VMs need the memory."""

    vm: VmName
    memory_bytes: int


@dataclass(frozen=True, slots=True)
class AttemptReport:
    """A migration attempt that the agent takes part in.

    `commit_requested` is true once the source has requested the commit and can no longer abort by
    itself.
    """

    attempt: AttemptId
    vm: VmName
    epoch: Epoch
    is_source: bool
    step: Step
    commit_requested: bool


@dataclass(frozen=True, slots=True)
class WitnessStatus:
    """A node's view of the witness of vote configuration `index`.

    `newest_index` and `newest_view` are the values stored on the witness (0: none). If `is_former`
    is set, the status is that of the previous witness, which the node has yet to release.
    """

    index: int
    state: WitnessState
    newest_index: int = 0
    newest_view: ViewNumber = ViewNumber(0)
    is_former: bool = False


@dataclass(frozen=True, slots=True)
class RouteReport:
    """Whether heartbeats to and from `node` get through on `network`."""

    node: NodeName
    network: NetworkName
    up: bool


@dataclass(frozen=True, slots=True)
class Hello:
    """An agent's first message: its identity, the newest term and view it knows, and its VMs."""

    node: NodeName
    incarnation: Incarnation
    cluster: ClusterId | None
    highest_term: Term
    view: ViewNumber
    votes: VoteConfig | None
    endpoint: Endpoint
    memory_bytes: int
    tracker: str
    vms: tuple[VmReport, ...] = ()
    attempts: tuple[AttemptReport, ...] = ()
    witness: WitnessStatus | None = None
    prevents_quorum: bool = False
    """The node may join a running cluster but never helps to form one."""

    switches: tuple[str, ...] = ()
    """The names of the node's virtual switches."""

    certificate: bytes = b""
    """This incarnation's TLS certificate in DER; empty if the agent does not support encryption."""

    processor: Processor = DEFAULT_PROCESSOR
    installation: Installation = DEFAULT_INSTALLATION
    linux_problem: str | None = None
    """What the node lacks to run Linux guests; empty if nothing, None if it was not probed."""

    has_local_storage: bool = False
    """Whether VMs can have files on the node's drive C:. A simulated node has no such drive."""

    machine_types: tuple[str, ...] = (QEMU_MACHINE,)
    """Those of its QEMU, the preferred one first."""

    follows_full_stop: bool = False
    """All nodes have been off at the same time since this one acknowledged `view`."""


@dataclass(frozen=True, slots=True)
class PongDelta:
    """Marks a `Pong` that has only what changed since the one that answered ping `base_seq`.

    Its `vms` are the new and changed reports. Its `routes` and `cached_images` are complete if
    the flags here say that they changed, and empty otherwise.
    """

    base_seq: int
    removed_vms: tuple[VmName, ...] = ()
    routes_changed: bool = False
    images_changed: bool = False


@dataclass(frozen=True, slots=True)
class Pong(Header):
    """The reply to ping `seq` in `term`, with a status report. `lease_s` is the time left."""

    seq: int
    view: ViewNumber
    lease_s: float
    routes: tuple[RouteReport, ...]
    vms: tuple[VmReport, ...]
    witness: WitnessStatus | None = None
    cached_images: tuple[CachedImage, ...] = ()
    delta: PongDelta | None = None
    no_carrier: tuple[NetworkName, ...] = ()
    lease_gap_s: float = 0.0
    """The length of the guests' pauses for lack of a lease that ended since the last report."""

    linux_tracking: LinuxTracking = LinuxTracking.KERNEL


@dataclass(frozen=True, slots=True)
class ViewAcked(Header):
    """The sender has adopted the view, and all its lease grants to non-members have expired.

    `with_witness` acknowledges the view for the witness too, whose vote the sender holds.
    """

    view: ViewNumber
    with_witness: bool = False


@dataclass(frozen=True, slots=True)
class RoutesReported:
    """The routes of a member that waits for a `Welcome`, and so sends no `Pong`. Only displayed."""

    incarnation: Incarnation
    routes: tuple[RouteReport, ...]


@dataclass(frozen=True, slots=True)
class WitnessChanged(Header):
    """The witness state has changed since the last report. Also sent before a `Welcome`."""

    witness: WitnessStatus


@dataclass(frozen=True, slots=True)
class WitnessRetired(Header):
    """The former witness has recorded `view` and the votes `index`, and has no holder."""

    index: int
    view: ViewNumber


@dataclass(frozen=True, slots=True)
class WitnessCopyWritten(Header):
    """The database copy of `revision` is on the disk witness, unless `reason` is set."""

    revision: int
    reason: str = ""


@dataclass(frozen=True, slots=True)
class WitnessCopyPart(Header):
    """One part of the newest database copy on the disk witness, stored in `copy_term`.

    If `parts` is 0, no copy is available and `reason` says why.
    """

    copy_term: Term
    revision: int
    part: int
    parts: int
    content: bytes
    reason: str = ""


@dataclass(frozen=True, slots=True)
class VmStarted(Header):
    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class VmStopped(Header):
    """The VM does not run on this node and never will at this epoch.

    `reason` is empty if the stop was requested. `saved` is true if its memory was saved completely.
    """

    vm: VmName
    epoch: Epoch
    reason: str = ""
    saved: bool = False
    has_run: bool = False
    """In the answer to a start: the guest has already run and ended at this epoch."""

    powered_off: bool = False
    """The guest has turned itself off, which is no failure. `reason` is then `POWERED_OFF`."""

    cause: str = ""
    """A code of `protocol.failure_causes`, if one applies."""


@dataclass(frozen=True, slots=True)
class VmNotSaved(Header):
    """Saving the VM's memory failed, and its guest keeps running."""

    vm: VmName
    epoch: Epoch
    reason: str


@dataclass(frozen=True, slots=True)
class VmRestored(Header):
    """The saved memory has been restored. The guest stays paused until it is told to resume."""

    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class Reserved(Header):
    """The target is ready (S3): memory is populated, a worker is waiting and it is listening."""

    attempt: AttemptId
    vm: VmName
    epoch: Epoch


LONG_ROUND_TRIP_S = 0.005
"""From this round trip on, a migration round begins before the previous one is acknowledged."""


@dataclass(frozen=True, slots=True)
class RoundRecord:
    """Statistics of one migration round.

    - `pages`: includes `zero_pages`, `compressed_pages` (compressed), `delta_pages` (delta-encoded)
      and `cached_pages` (cached on the target). Data that was sent twice counts twice.
    - `seconds`: from the first page until the target confirmed the last, less `overlap_s`.
    - `dirty_pages_at_end`: pages that the guest wrote during the round.
    - `deferred_pages`: pages deferred to the next round because they were written again.
    - `cpu_s`: CPU time of the sender threads.
    - `throttle`: fraction of CPU time taken from the guest.
    - `resumed`: number of reconnects, the last of them over the network `resumed_over`.
    - `stalled_s`: time during which the transfer was stalled; not included in `seconds`.
    - `faulted_pages`: in post-copy, pages that the guest faulted on, with `median_wait_s` and
      `p99_wait_s`.
    - `nic_bytes`: all bytes sent through the NIC during the round; None if unknown.
    - `compared_pages`: if dirty pages are found by comparison, the pages that the round's scan
      compared, in `compare_s`. That is not included in `seconds`.
    - `resent_bytes`: the part of `wire_bytes` that had to be sent again, because it changed in a
      buffer or its connection broke.
    - `load`: of the threads of the source, the target and a lab's relay; None if not measured.
    - `round_trip_s`: between source and target, as measured when they connected; None if unknown.
    - `guest_wait_s`: in post-copy, for how long the guest waited for any page; None if unknown.
    - `overlap_s`: the part of the wait for its acknowledgement in which the source had gone on.
    """

    round: int
    pages: int
    zero_pages: int
    wire_bytes: int
    seconds: float
    dirty_pages_at_end: int
    compressed_pages: int = 0
    delta_pages: int = 0
    cached_pages: int = 0
    deferred_pages: int = 0
    cpu_s: float = 0.0
    throttle: float = 0.0
    resumed: int = 0
    stalled_s: float = 0.0
    resumed_over: NetworkName | None = None
    faulted_pages: int = 0
    median_wait_s: float = 0.0
    p99_wait_s: float = 0.0
    nic_bytes: int | None = None
    compared_pages: int = field(default=0, metadata={"optional": True})
    compare_s: float = field(default=0.0, metadata={"optional": True})
    resent_bytes: int = field(default=0, metadata={"optional": True})
    round_trip_s: float | None = field(default=None, metadata={"optional": True})
    guest_wait_s: float | None = field(default=None, metadata={"optional": True})
    overlap_s: float = field(default=0.0, metadata={"optional": True})
    load: ThreadLoad | None = field(default=None, metadata={"optional": True})

    @property
    def sending_s(self) -> float:
        """The round's duration without the round trip of its acknowledgement."""
        waited_s = (self.round_trip_s or 0.0) - self.overlap_s
        # If the round trip is most of the round, a small error in it would multiply the rate.
        return max(self.seconds - waited_s, self.seconds / 2)


@dataclass(frozen=True, slots=True)
class BlackoutPart:
    """A named component of the blackout."""

    name: str
    seconds: float


@dataclass(frozen=True, slots=True)
class Progress(Header):
    """The source has reached `step`.

    `round` is the round that just ended, if any. `parts` is the blackout breakdown known so far
    while post-copy is still fetching pages, and `fetched_share` how many of those it has.
    """

    attempt: AttemptId
    step: Step
    network: NetworkName
    pages_total: int
    pages_sent: int
    round: RoundRecord | None
    reason: str = ""
    parts: tuple[BlackoutPart, ...] = ()
    fetched_share: float = 0.0


@dataclass(frozen=True, slots=True)
class CommitRequest(Header):
    """The source asks the coordinator to commit: the prepare vote of the two-phase commit.

    From now on the source keeps the guest paused and waits for the decision. Statistics follow in
    `Ended`, so that they do not prolong the blackout.
    """

    attempt: AttemptId
    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class AttemptAbandoned(Header):
    """One side abandoned the attempt before the commit request. The guest stays on the source."""

    attempt: AttemptId
    vm: VmName
    epoch: Epoch
    is_source: bool
    step: Step
    reason: str
    cause: str = ""
    """A code of `protocol.failure_causes`, if one applies."""


@dataclass(frozen=True, slots=True)
class Ended(Header):
    """One side has applied the decision and cleaned up. `parts` is its share of the blackout.

    The source also reports the result of memory verification, its rounds, why pre-copy stopped, and
    how long the guest kept running after pre-copy while no coordinator was available. The target
    sets `stop_reason` only if it lost the guest after the commit. Its only round is that of a
    post-copy, as it measured it and without a number.
    """

    attempt: AttemptId
    is_source: bool
    decision: Decision
    parts: tuple[BlackoutPart, ...]
    verified: bool | None = None
    rounds: tuple[RoundRecord, ...] = ()
    stop_reason: str = ""
    waited_s: float = 0.0
    digest: bytes = b""
    """The digest of all the memory that this side handed over or received, if that was ordered."""

    stopped_at_limit: bool = False
    """From the source: pre-copy ended at a limit instead of converging."""

    prepared_s: float | None = field(default=None, compare=False)
    """From the target of a commit: the time from its last confirmation until it heard of that."""
