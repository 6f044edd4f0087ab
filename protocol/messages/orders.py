"""Control link messages from the coordinator to an agent."""

from dataclasses import dataclass

from protocol.messages.header import Header
from protocol.migration_options import DEFAULT_MIGRATION_OPTIONS, MigrationOptions
from protocol.names import (
    AttemptId,
    ClusterId,
    Decision,
    Epoch,
    Incarnation,
    Member,
    NetworkName,
    Term,
    Timing,
    Verify,
    View,
    ViewNumber,
    VmName,
    VmSpec,
    VoteConfig,
    Witness,
)


@dataclass(frozen=True, slots=True)
class Welcome(Header):
    """The sender leads `cluster` in `term`. An unclustered node joins on receiving this."""

    timing: Timing


@dataclass(frozen=True, slots=True)
class HelloRejected:
    """The coordinator rejects the agent's `Hello`. `reason` is a full sentence."""

    reason: str


@dataclass(frozen=True, slots=True)
class ProposeView:
    cluster: ClusterId
    term: Term
    view: View


@dataclass(frozen=True, slots=True)
class Ping:
    """A leadership check. A leader resigns if no quorum answers within one lease period."""

    cluster: ClusterId
    term: Term
    seq: int
    keep_s: float = 0.0
    """With compute resiliency: how long a node without a lease keeps its paused guests."""

    witness_failed: bool = False
    """The witness's resource is Failed and waits for its retry, so no node may use the witness."""

    accepts_delta: bool = False
    """The leader has the agent's last `Pong`, so the next may be a delta."""


@dataclass(frozen=True, slots=True)
class Arbitrate(Header):
    """Acquire the witness of `votes` if it is free. The sender needs its vote to lead.

    Accepted before a `Welcome` too, since it confers no rights beyond holding the witness.
    """

    votes: VoteConfig
    leaving: tuple[Incarnation, ...] = ()
    """Holders that leave on purpose. The witness is taken from them without waiting."""


@dataclass(frozen=True, slots=True)
class RetireWitness(Header):
    """Record `view` and its `votes` in the `witness` that they replace, once nobody holds it."""

    witness: Witness
    votes: VoteConfig
    view: ViewNumber


@dataclass(frozen=True, slots=True)
class WriteWitnessCopy(Header):
    """One part of a database copy for the holder of the disk witness to store there.

    The copy holds all rows except the event log, as of `revision`.
    """

    revision: int
    part: int
    parts: int
    content: bytes


@dataclass(frozen=True, slots=True)
class ReadWitnessCopy(Header):
    """Request the database copy on the disk witness. Read-only, so accepted in any term."""


@dataclass(frozen=True, slots=True)
class Evicted(Header):
    """The node was evicted. It forgets the cluster and restarts unclustered."""


@dataclass(frozen=True, slots=True)
class FailVm(Header):
    """Simulate a VM failure (Test-ClusterResourceFailure): stop it and reply `VmStopped`."""

    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class StartVm(Header):
    """Start `vm`.

    If `spec` names a saved state, the agent restores it, keeps the guest paused and replies
    `VmRestored`. The guest resumes when the order is repeated without the saved state.
    """

    vm: VmName
    epoch: Epoch
    spec: VmSpec
    kept_epoch: Epoch = Epoch(0)
    """If not 0, resume the guest that the node has kept at this or a later epoch."""


@dataclass(frozen=True, slots=True)
class StopVm(Header):
    """Stop `vm` if it runs at `epoch` or older. The reply is `VmStopped` even if it does not."""

    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class SaveVm(Header):
    """Save the memory of `vm` at `epoch` to a file and stop it.

    The reply is `VmStopped`, or `VmNotSaved` if the guest keeps running.
    """

    vm: VmName
    epoch: Epoch


@dataclass(frozen=True, slots=True)
class DropState(Header):
    """Delete the saved state that `spec` names, if it exists."""

    vm: VmName
    spec: VmSpec


@dataclass(frozen=True, slots=True)
class Reserve(Header):
    """To the target: reserve memory (S3) and wait for a source that presents `token`.

    `max_concurrent` is the node's limit of concurrent migrations (1 in 2008 R2).
    `source_certificate` is the TLS certificate that the source must present; empty without
    encryption.
    """

    attempt: AttemptId
    vm: VmName
    epoch: Epoch
    spec: VmSpec
    source: Member
    token: str
    verify: Verify
    max_concurrent: int = 1
    source_certificate: bytes = b""
    is_paused: bool = False
    """The guest keeps the hold `SUSPEND` on the target."""

    checks_memory: bool = False
    """Report the digest of the memory in `Ended`."""


@dataclass(frozen=True, slots=True)
class Migrate(Header):
    """To the source: connect to the target (S4) and migrate, trying `networks` in order.

    `rates` are per-network limits in bytes per second. `max_concurrent` is as in `Reserve`. An
    encrypted migration sends nothing without `target_certificate`.
    """

    attempt: AttemptId
    vm: VmName
    epoch: Epoch
    target: Member
    networks: tuple[NetworkName, ...]
    token: str
    verify: Verify
    policy: str
    options: MigrationOptions = DEFAULT_MIGRATION_OPTIONS
    rates: tuple[tuple[NetworkName, int], ...] = ()
    max_concurrent: int = 1
    target_certificate: bytes = b""
    checks_memory: bool = False
    """Report the digest of the memory in `Ended`."""

    def rate_on(self, network: NetworkName) -> int:
        """Return the rate limit for all streams together on `network`, or 0 for none."""
        limits = (self.options.rate_bytes_per_s, dict(self.rates).get(network, 0))
        return min((limit for limit in limits if limit), default=0)


@dataclass(frozen=True, slots=True)
class Decided(Header):
    """The decision stored in the attempt's row.

    `epoch` is the VM's epoch from now on, on the source if aborted or on the target if committed.
    """

    attempt: AttemptId
    vm: VmName
    epoch: Epoch
    decision: Decision
    reason: str
