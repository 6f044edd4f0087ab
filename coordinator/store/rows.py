"""The main row types (cluster, view, node, VM, attempt, counter) and their stored form."""

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, Self

from coordinator.store.checkpoint_rows import NO_CHECKPOINTS, Checkpoints
from coordinator.store.core_rows import CoreGroupRow
from coordinator.store.dropped_members import DroppedMembers
from coordinator.store.move_rows import StorageMove
from coordinator.store.prediction_row import Prediction
from coordinator.store.rule_rows import Reservation, Waiting
from coordinator.store.serialization import (
    Data,
    StoredSpec,
    has_fields_stored_once,
    with_fields_of,
    without_fields_of,
)
from coordinator.store.transfer_rows import Transfer
from coordinator.store.vhd_rows import DetachedVhdRow, Mount
from protocol.checkpoints.tree import Tree
from protocol.messages import RoundRecord
from protocol.migration_options import DEFAULT_MIGRATION_OPTIONS, MigrationOptions
from protocol.names import (
    AttemptId,
    ClusterId,
    Decision,
    Epoch,
    Incarnation,
    NetworkName,
    NodeName,
    Outcome,
    Priority,
    ResourceState,
    Step,
    Term,
    Timing,
    Verify,
    View,
    VmName,
)
from protocol.records import (
    Always,
    Checked,
    Form,
    Inline,
    Key,
    Mandatory,
    Record,
    SortedPairs,
    form_of,
)
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.setting import Value
from protocol.vm_settings.switches import DEFAULT_NETWORK, HostNetwork
from protocol.vm_settings.table import DEFAULT_SETTINGS, StoredSettings
from protocol.windows.personalities import Personality

CLUSTER = "cluster"
VIEW = "view"
COUNTER = "counter"
ATTEMPTS = "attempt/"
EVENTS = "event/"


def node_key(node: NodeName) -> str:
    return f"node/{node}"


def vm_key(vm: VmName) -> str:
    return f"vm/{vm}"


def attempt_key(attempt: AttemptId) -> str:
    return f"{ATTEMPTS}{attempt:09d}"


def event_key(index: int) -> str:
    return f"{EVENTS}{index:012d}"


@dataclass(frozen=True, slots=True)
class ClusterRow(Record):
    """The cluster's identity, timing and explicitly set properties (by their Windows names).

    `longest_s` is the longest that a lease grant could last under any timing this cluster has had.
    A node that has not connected since may still use that timing.
    """

    id: ClusterId
    name: str
    timing: Timing
    personality: Always[Personality] = Personality.R2008
    formed_as: Personality | None = None
    """The cluster's first personality, if its functional level has been updated since."""

    properties: Always[SortedPairs[int | str]] = ()
    longest_s: Always[float] = 0.0
    quorum_lost: bool = False
    """Event 1177 was logged, and no member has reported a lease since."""

    address: str = ""
    """The static address of `Cluster IP Address`. If empty, one is derived from the networks."""

    witness_number: int = 1
    """The lowest number for a witness disk that was not a clustered disk before."""

    stopped: bool = False
    """An operator stopped the cluster. `started` lists the nodes that were started since."""

    started: tuple[NodeName, ...] = ()
    started_at: float | None = None
    """When an operator last started the stopped cluster."""

    absent_at_start: tuple[Incarnation, ...] = ()
    """The members' incarnations that were not connected then. They may have ended meanwhile."""

    keeps_offline: bool = False
    """The cluster started with IgnorePersistentState; not all groups are marked offline yet."""

    cluster_group: CoreGroupRow = field(default_factory=CoreGroupRow)
    available_storage: CoreGroupRow = field(default_factory=CoreGroupRow)
    strict: bool = False
    """The cluster was formed in a strict lab."""


@dataclass(frozen=True, slots=True)
class ViewRow(Record):
    """The newest view, and the newest committed view (`held`), which may be the same.

    `changed` marks a view that changes the votes. `left` lists removed incarnations, newest last;
    they can never rejoin.
    """

    view: Inline[View]
    is_committed: Annotated[bool, Key("held")] = field(init=False, compare=False, repr=False)
    held: Annotated[View | None, Key("held_view")]
    term: Term
    changed: Mandatory[bool] = False
    dropped: Mandatory[Inline[DroppedMembers]] = ()
    left: Mandatory[tuple[Incarnation, ...]] = ()
    cold_at: Always[float | None] = None
    """Time of the last cold start: a view was committed only by incarnations that were not in the
    previous one.
    """

    incarnations: dict[NodeName, Incarnation] = field(init=False, compare=False, repr=False)
    held_incarnations: dict[NodeName, Incarnation] = field(init=False, compare=False, repr=False)
    """The members of `view` and of `held` by node. Derived, and not stored."""

    def __post_init__(self) -> None:
        is_committed = self.held is not None and self.held.number == self.view.number
        object.__setattr__(self, "is_committed", is_committed)
        for name, view in (("incarnations", self.view), ("held_incarnations", self.held)):
            members = () if view is None else view.members
            object.__setattr__(self, name, {m.node: m.incarnation for m in members})


@dataclass(frozen=True, slots=True)
class Drain(Record):
    """A node's latest drain, kept until the node is resumed and any failback has ended.

    `groups` has the VMIds, or a core group's name, of the groups that the node owned
    when the drain began. `failure` says which VMs could not leave. `failback` is the mode of a
    failback in progress.
    """

    groups: tuple[str, ...] = ()
    target: NodeName | None = None
    force: bool = False
    failure: str = ""
    failback: str = ""
    stops: Incarnation | None = None
    """The incarnation that is shutting down. Its cluster service stops when the drain has ended."""

    was_paused: bool = False
    """With `stops`: the node was paused before, and stays so."""

    cancelled: tuple[VmName, ...] = ()
    """The VMs whose migration an operator has cancelled during this drain or failback."""


@dataclass(frozen=True, slots=True)
class NodeRow(Record):
    """A configured node. Its vote counts whether it is up or down.

    `id` is assigned on joining and kept until eviction. `weight` is the NodeWeight, 0 or 1.
    `stopped` means that an operator stopped its cluster service, so it is Down until started.
    """

    name: NodeName
    memory_bytes: int
    paused: Always[bool] = False
    draining: Always[bool] = False
    joined_at: Always[float] = 0.0
    id: Always[int] = 0
    weight: Always[int] = 1
    stopped: Always[bool] = False
    migration_rate_bytes_per_s: Always[int] = 0
    """Combined limit for all of the node's migrations. 0 means no limit."""

    validation: Always[str] = ""
    """Report of the last validation before the node joined, or empty if there was none."""

    approval: Always[str] = ""
    """Result of that validation."""

    vm_path: Always[str] = ""
    vhd_path: Always[str] = ""
    """Hyper-V's default folders for VMs and virtual disks, as Windows paths. Empty if never set."""

    network: Checked[HostNetwork] = DEFAULT_NETWORK
    settings: SortedPairs[Value] = ()
    """The Hyper-V settings that differ from their defaults."""

    personality: Personality | None = None
    """The node's release of Windows Server. None: the release with which the cluster was formed."""

    drain: Drain | None = None
    failback_result: str = ""
    """Completed or Failed, once the failback of the latest resume has ended."""

    isolated: Incarnation | None = None
    """The incarnation that dropped out of the view, for as long as the node keeps its VMs."""

    dropouts: tuple[float, ...] = ()
    """The steady times at which the node recently dropped out.

    Enough of these dropouts quarantine the node.
    """

    quarantined_until: float | None = None
    is_unread: bool = False
    """The node's drive has not been listed since the node rejoined, or since a restore."""

    powering_off: Incarnation | None = None
    """The incarnation that stops its VMs for a shutdown, but stays a member to the end."""

    @property
    def is_quarantined(self) -> bool:
        return self.quarantined_until is not None

    @property
    def drain_status(self) -> str:
        if self.draining:
            return "InProgress"
        if self.drain is None or not self.paused:
            return "NotInitiated"
        return "Failed" if self.drain.failure else "Completed"

    @property
    def host_settings(self) -> dict[str, Value | None]:
        stored = dict(self.settings)
        return {name: stored.get(name, setting.default) for name, setting in HOST_SETTINGS.items()}


class VmPhase(enum.Enum):
    """A VM's state according to its row alone. What users see also depends on its owner's reports.

    The usual cycle is OFF, UNPLACED, ASSIGNED, STOPPING, OFF. A start skips UNPLACED if a node is
    ready. A crash, a lost owner or a quick migration leads from ASSIGNED back to UNPLACED.
    """

    OFF = enum.auto()
    """No node has the VM, and none should. It may have a saved state."""

    UNPLACED = enum.auto()
    """The VM should run, and no node has it yet."""

    ASSIGNED = enum.auto()
    """The VM should be on, and its owner has it. The guest may be starting, running or paused."""

    STOPPING = enum.auto()
    """The VM should be off, and its owner has not confirmed the stop."""

    FAILED = enum.auto()
    """No node has the VM, and none is given it until a retry or an operator clears `failed`."""


_ON_OR_OFF = Form(write=lambda is_on: "on" if is_on else "off", read=lambda wish: wish == "on")
_CHANGED_SETTINGS = Form(write=StoredSettings.changed, read=StoredSettings.read)


@dataclass(frozen=True, slots=True)
class Rollback(Record):
    """What a VM had before a hot plug. `detached` is the row of a disk that was attached by it."""

    spec: StoredSpec
    settings: Annotated[StoredSettings, _CHANGED_SETTINGS]
    detached: DetachedVhdRow | None = None


@dataclass(frozen=True, slots=True)
class HotPlug(Record):
    """A change to a live VM's disks, memory size or name that its owner has not confirmed."""

    rollback: Rollback | None = None
    """None if the change cannot fail on the node."""

    old_name: VmName | None = None
    """The name under which the guest may still run. No other VM may take it meanwhile."""

    job: int | None = None
    """The disk job that makes the change. Otherwise `ReconfigureVm` does."""


@dataclass(frozen=True, slots=True)
class VmRow(Record):
    """A VM with its desired state and owner. `phase` sums up `on`, `live` and `failed`."""

    name: VmName
    spec: StoredSpec
    owner: NodeName
    owner_incarnation: Mandatory[Incarnation | None] = None
    """Never None while `live`. Otherwise the value gives that incarnation no claim on the VM."""

    epoch: Mandatory[Epoch] = Epoch(0)
    """Increases with every assignment, which fences the earlier owners."""

    on: Mandatory[Annotated[bool, Key("wish"), _ON_OR_OFF]] = False
    """The desired state. A failure leaves it true, so that the VM can be retried."""

    live: Mandatory[bool] = False
    """Whether `owner_incarnation` may be running the VM, so that no other node may be given it.

    True from the transaction that assigns the VM (`assign_owner`) until the one that releases it
    (`release_vm`): the owner has stopped the VM, or a view without the owner is committed.
    """

    attempt: Mandatory[AttemptId | None] = None
    """The VM's migration, until that attempt is closed."""

    failed: Mandatory[str] = ""
    """Why the VM is no longer restarted. An assignment clears it.

    A live VM has it only if its disks were found missing while its guest could not be running.
    """

    waiting: Mandatory[str] = ""
    """Why the VM is not placed, or why its stop is overdue. Assignment and release clear it."""

    move: Always[StorageMove | None] = None
    """The latest storage migration, kept after it ends."""

    saves: Always[bool | None] = None
    """Whether the VM's memory is saved when it stops. None defers to its OfflineAction."""

    transfer: Always[Transfer | None] = None
    """The latest export or import."""

    clustered: bool = True
    """Whether the VM is a cluster group. If not, the VM runs only on `owner`."""

    settings: Inline[Annotated[StoredSettings, _CHANGED_SETTINGS]] = DEFAULT_SETTINGS
    checkpoints: Checked[Checkpoints] = NO_CHECKPOINTS
    paused: bool = False
    """A user has paused the guest. True only while the VM is live."""

    resumes_paused: bool = False
    """The pending start from a saved state leaves the guest paused."""

    shutdown_s: float = 0.0
    """If `saves` is False: how long the guest has to shut down, or 0 to turn the guest off."""

    shutdown_failure: str = ""
    """Why the guest was turned off although it was to shut down.

    The next start clears the reason.
    """

    assigned_bytes: int = 0
    """The dynamic memory that the guest has, or had when it was saved.

    0: the VM's startup memory.
    """

    unmonitored_at: float | None = None
    """Steady time since which the VM, still live, has awaited its isolated owner's return."""

    kept_epoch: Epoch = Epoch(0)
    """A guest that the VM's owner has kept at this or a later epoch is current.

    0: no kept guest is.
    """

    configuration: ResourceState = ResourceState.ONLINE
    """The state of the VM's configuration resource.

    Offline only while `on` is false, and Failed only while `failed` is set. Otherwise the row
    resets the field to Online, so set Offline in the same step that clears `on`, or later.
    """

    waiting_status: Waiting | None = None
    """The kind of reason in `waiting`, if it has a flag. None whenever `waiting` is empty."""

    reservation: Reservation = Reservation.HELD
    checkpoint_clock_steps: tuple[tuple[int, float], ...] = ()
    """For a checkpoint's id, the sum of the wall clock's steps until its creation, if any.

    The tree cannot have this, because it travels to other clusters and releases.
    """

    created_at: float | None = None
    started_at: float | None = None
    """Steady time of the VM's last start.

    A live migration keeps this time. None in older rows.
    """

    revision: Annotated[int, Key("spec_revision")] = 0
    """The number of changes to `spec` that were made while the VM was live."""

    hot_plug: HotPlug | None = None
    """None unless the VM is live: its next start follows the row anyway."""

    mounts: tuple[Mount, ...] = ()
    """The mounts of its disks, which keep it from starting."""

    is_ready: bool | None = None
    """Whether the ports of its Linux guest listen, in this boot. None if the guest does not say."""

    carried_steps: int | None = 0
    """The guest's `steps` as last reported before it was saved or migrated, and 0 after a boot.

    It stands in until the next report. None for the memory of a checkpoint or an import.
    """

    arrived_epoch: Epoch = Epoch(0)
    """Its epoch when it last started or migrated. Its owner's older reports are of another stay."""

    powered_off_epoch: Epoch | None = None
    """Its epoch when its guest last powered itself off without being asked to."""

    seen_boot: tuple[NodeName, Incarnation] | None = None
    """Its node and `boot_of` that, up to which its start action is done. The boot may be empty.

    None unless the VM `has_start_action`.
    """

    starts_at: float | None = None
    """The steady time at which its start delay ends. None unless the VM is off until then."""

    def __post_init__(self) -> None:
        """Reset the fields whose condition has ended, so that no plan has to remember them."""
        if self.seen_boot is not None and not self.has_start_action:
            object.__setattr__(self, "seen_boot", None)
        if self.starts_at is not None and (self.on or self.clustered):
            object.__setattr__(self, "starts_at", None)
        if self.hot_plug is not None and not self.live:
            object.__setattr__(self, "hot_plug", None)
        if self.is_ready is not None and not self.live:
            object.__setattr__(self, "is_ready", None)
        if self.waiting_status is not None and not self.waiting:
            object.__setattr__(self, "waiting_status", None)
        if self.configuration is not ResourceState.ONLINE:
            still_holds = self.failed if self.configuration is ResourceState.FAILED else not self.on
            if not still_holds:
                object.__setattr__(self, "configuration", ResourceState.ONLINE)

    @property
    def phase(self) -> VmPhase:
        if self.live:
            return VmPhase.ASSIGNED if self.on else VmPhase.STOPPING
        if self.failed:
            return VmPhase.FAILED
        return VmPhase.UNPLACED if self.on else VmPhase.OFF

    @property
    def should_run(self) -> bool:
        """Whether the cluster tries to keep the VM running, whether or not a node has it."""
        return self.on and not self.failed

    @property
    def is_started(self) -> bool:
        """Whether the VM is assigned to its owner and has not failed."""
        return self.live and self.should_run

    @property
    def has_start_action(self) -> bool:
        """Whether a start of its node does more than let the VM return to its desired state."""
        settings = self.settings
        is_set = settings.start_action in ("Nothing", "Start") or settings.start_delay_s > 0
        return is_set and not self.clustered

    @property
    def held_bytes(self) -> int:
        """`counted_bytes`, or 0 if it gave them up and must find room when it starts."""
        is_released = self.reservation in (Reservation.RELEASED, Reservation.PREEMPTED)
        return 0 if is_released and not self.live else self.counted_bytes

    @property
    def counted_bytes(self) -> int:
        """The memory that the VM takes on its node.

        A VM that is off has its startup memory set aside.
        """
        spec = self.spec
        if self.assigned_bytes and spec.follows_demand and (self.live or spec.saved is not None):
            return max(self.assigned_bytes, spec.least_memory_bytes)  # a checkpoint may use more
        return spec.memory_bytes

    @property
    def folder(self) -> VmName:
        """The name of its folder, which it keeps for life and shares with no other VM."""
        return self.spec.folder_of(self.name)

    @property
    def old_name(self) -> VmName | None:
        return None if self.hot_plug is None else self.hot_plug.old_name

    @property
    def is_off(self) -> bool:
        """Whether the VM neither runs nor is about to: its phase is OFF or FAILED."""
        return not self.live and not self.should_run

    @property
    def tree_to_send(self) -> Tree | None:
        """The checkpoint tree to include in an order, or None.

        A node normally reads the tree from the VM's folder. A VM without a home volume has no such
        file, so the coordinator sends the tree.
        """
        return None if self.spec.home or self.checkpoints.tree.is_empty else self.checkpoints.tree

    @property
    def is_moving_storage(self) -> bool:
        return self.move is not None and not self.move.is_closed

    @property
    def may_be_retried(self) -> bool:
        """Whether a resource of the group should be online: the VM, or a failed configuration."""
        return self.on or self.configuration is ResourceState.FAILED

    def data(self) -> dict[str, Any]:
        data: dict[str, Any] = form_of(VmRow).write(self)
        if has_fields_stored_once(self.spec) and "checkpoints" in data:
            data["checkpoints"], differences = without_fields_of(self.spec, data["checkpoints"])
            if differences:
                data["checkpoint_programs"] = differences
        return data

    @classmethod
    def read(cls, data: Mapping[str, Any]) -> Self:
        row: Self = form_of(cls).read(data)
        if has_fields_stored_once(row.spec) and "checkpoints" in data:
            differences = data.get("checkpoint_programs", {})
            whole = with_fields_of(row.spec, data["checkpoints"], differences)
            row = form_of(cls).read({**data, "checkpoints": whole})
        return row


@dataclass(frozen=True, slots=True)
class AttemptRow(Record):
    """One migration attempt. Exactly one compare-and-swap moves `decision` from open.

    `outcome` is set with the decision, and `ended_at` once both nodes have cleaned up or are gone.
    """

    id: AttemptId
    vm: VmName
    source: NodeName
    source_incarnation: Incarnation | None
    target: NodeName | None
    target_incarnation: Incarnation | None
    epoch: Epoch
    policy: str
    verify: Verify
    asked_at: float
    decision: Mandatory[Decision] = Decision.OPEN
    outcome: Mandatory[Outcome | None] = None
    reason: Mandatory[str] = ""
    ended_at: Mandatory[float | None] = None
    network: Mandatory[NetworkName | None] = None
    rounds: Mandatory[tuple[RoundRecord, ...]] = ()
    parts: Mandatory[tuple[tuple[str, float], ...]] = ()
    verified: Mandatory[bool | None] = None
    waited_s: Always[float] = 0.0
    """How long the guest kept running after pre-copy because no coordinator was reachable."""

    transfer_options: Always[MigrationOptions] = DEFAULT_MIGRATION_OPTIONS
    rates: Always[tuple[tuple[NetworkName, int], ...]] = ()
    """Per-network rate limits in bytes per second, as of the start of the attempt."""

    priority: Always[Priority | None] = None
    """Set if the attempt was allowed to queue. `queued_s` is how long it waited."""

    queued_s: Always[float] = 0.0
    predicted: Always[Prediction | None] = None
    because: Always[str] = ""
    """Why the attempt was started, if no operator requested it."""

    steps: Always[tuple[tuple[str, float], ...]] = ()
    """Seconds from the start of the attempt until the coordinator learned of each step."""

    refusal: str = ""
    """The API's error code, if the attempt was refused."""

    cause: str = ""
    """A code of `protocol.failure_causes`, if the attempt failed and one applies."""

    stopped_at_limit: bool = False
    """Pre-copy ended at a limit instead of converging."""

    memory_lost: str = ""
    """Why the guest was lost between the commit and the end of the attempt, if it was."""

    preferred_network: NetworkName | None = None
    """The network that the attempt would take if all networks worked."""

    unreached_bytes_per_s: float = 0.0
    """If the machine was the limit, the payload rate that the links left the attempt."""

    fallback: str = ""
    """A code of `protocol.failure_causes`, if the source could not do what the policy chose."""

    asked_clock_step_s: float = 0.0
    ended_clock_step_s: float = 0.0
    """`asked_at` and `ended_at` are in steady time. Adding these gives the wall clock's."""

    @property
    def blackout_s(self) -> float | None:
        """The sum of the blackout parts, or None if the source was lost before it reported."""
        parts = dict(self.parts)
        return sum(parts.values()) if "pause" in parts else None

    @property
    def final_outcome(self) -> Outcome | None:
        """The outcome that users see. A committed attempt can lose its guest until it ends."""
        if self.memory_lost:
            return Outcome.MEMORY_LOST
        is_at_risk = self.decision is Decision.COMMITTED and not self.closed
        return None if is_at_risk else self.outcome

    @property
    def is_postcopy(self) -> bool:
        """Whether the guest was handed over before all of its memory."""
        return Step.PULL.value in dict(self.steps)

    @property
    def total_s(self) -> float | None:
        return None if self.ended_at is None else max(0.0, self.ended_at - self.asked_at)

    @property
    def closed(self) -> bool:
        return self.ended_at is not None


@dataclass(frozen=True, slots=True)
class CounterRow(Record):
    """The latest event and attempt ids, and what continues the cluster's steady time.

    Every transaction of the core that writes anything rewrites this row, so its stamp identifies
    the last one.
    """

    events: Mandatory[int] = 0
    attempts: Mandatory[int] = 0
    epoch_floor: int = 0
    """The lowest epoch of a new VM or disk. It is above that of every tombstone deleted for age."""

    backlog: tuple[Data, ...] = ()
    """Events that did not fit into their transaction. Later transactions give them rows and ids."""

    clock_step_s: float = 0.0
    """The sum of the wall clock's steps. The wall clock minus this is the steady time."""

    set_back_s: float = 0.0
    """The sum of the steps backwards: by so much an event may be dated before an older one."""

    boot_id: str = ""
    steady_offset_s: float = 0.0
    """The steady time minus CLOCK_BOOTTIME of the boot `boot_id`."""
