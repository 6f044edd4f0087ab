"""The state that plans may read: rows, agent reports, time and term."""

from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

from coordinator.config import CoordinatorConfig
from coordinator.connectivity.agents import Agent, Agents
from coordinator.connectivity.copiers import Copiers
from coordinator.connectivity.regroup import Regroup
from coordinator.store.cache import StoreCache
from coordinator.store.control_plane import ControlPlane
from coordinator.store.group_properties import MEDIUM_PRIORITY
from coordinator.store.neighbours import Neighbours
from coordinator.store.rows import CounterRow, VmRow
from protocol.messages import WitnessRetired
from protocol.names import (
    Incarnation,
    NodeName,
    NodeState,
    ResourceState,
    Term,
    View,
    ViewNumber,
    VmName,
)
from protocol.timestamps import STEP_MIN_S

T = TypeVar("T")

LEAP_MAX = 1_000_000
"""How far a number reported by a node may exceed the store's own.

A store restored from a backup lags a little. A larger number was never issued, and adopting it
would soon make later numbers overflow.
"""

LEASE_WAIT_MIN_S = 1.0


@dataclass(slots=True)
class CoreState:
    """The core's current knowledge of the cluster."""

    config: CoordinatorConfig
    now: float
    cache: StoreCache = field(default_factory=StoreCache)
    agents: Agents = field(default_factory=Agents)
    term: Term = Term(0)
    leading_since: float = 0.0
    follows_full_stop: bool = False
    """All nodes had been off at the same time since the view that this leader found."""

    quiet_until: float = 0.0
    """End of the quiet period after a change of votes or timing. No view is proposed before it."""

    highest_view: ViewNumber = ViewNumber(0)
    """The highest view number that any agent reported. The next view exceeds it."""

    highest_index: int = 0
    """The highest vote configuration index that any agent reported."""

    without_db_copy: set[Incarnation] = field(default_factory=set)
    """Agents that could not supply a database copy for an empty store."""

    move_progress: dict[VmName, tuple[int, int, int]] = field(default_factory=dict)
    """Progress of storage migrations: (number, bytes copied, total bytes)."""

    transfer_progress: dict[VmName, tuple[int, int, int]] = field(default_factory=dict)
    """Progress of exports and imports, in the same form."""
    validating: dict[str, Any] | None = None
    """Status data of the validation that is running, or finished but not yet stored."""

    disk_unavailable_at: dict[str, float] = field(default_factory=dict)
    """When each disk was last seen awaiting a fence or an owner."""

    disk_unavailable_since: dict[str, float] = field(default_factory=dict)
    """Since when each disk that awaits one of them has done so."""

    online_at: dict[VmName, float] = field(default_factory=dict)
    """When this leader last saw each group of a set come online, in steady time."""

    clock_step_s: float = 0.0
    """The sum of the wall clock's steps, as this and all earlier leaders have seen them."""

    events_before_leading: int = 0
    """The id of the last event that an earlier leader logged."""

    copiers: Copiers = field(default_factory=Copiers)
    reconciled_volumes: set[str] = field(default_factory=set)
    """The disks whose files this leader has compared with the database."""

    rewritten_files: set[str] = field(default_factory=set)
    """The disks created or written since a place became unread, where they can have no child."""

    neighbours: Neighbours = field(default_factory=Neighbours)
    """Resources held by this coordinator's other clusters."""

    restore_wait: str = ""
    """Why a restore from the disk witness keeps this coordinator from leading, if it does."""

    control_plane: ControlPlane = field(default_factory=ControlPlane)

    is_mirror: bool = False
    """This is a follower's copy of the rows. Its agents are assumed, and have not reported."""

    out_of_space: dict[str, str] = field(default_factory=dict)
    """Cause and remedy for each thing that is full. `SpaceMonitor` maintains it."""

    witness_resource: ResourceState | None = None
    """Failed while the witness waits for its retry, and OnlinePending during the retry."""

    retired_witness: WitnessRetired | None = None
    """The latest report that a change of witness has the vote of the former one."""

    is_split: bool = False
    """This coordinator leads, but no member has a lease: too few of them reach each other."""

    resigned_at: float | None = None
    """When this coordinator stopped leading: -inf if it has not led yet, None while it leads."""

    began_at: float = float("-inf")
    """When this coordinator was started or elected."""

    regroup: Regroup = field(default_factory=Regroup)

    futile: set[Hashable] | None = None
    """Where plans may note work that led to nothing, so that similar plans skip it.

    The writer provides an empty set for each run of plans between which the state cannot change.
    """

    _memos: dict[str, tuple[object, Any]] = field(default_factory=dict)

    def memoized(self, name: str, inputs: object, compute: Callable[[], T]) -> T:
        """Return `compute()`, or its last result if `inputs` are equal to those of that call.

        `inputs` must hold all that the result depends on. Neither may be modified afterwards.
        """
        if name not in self._memos or self._memos[name][0] != inputs:
            self._memos[name] = inputs, compute()
        result: T = self._memos[name][1]
        return result

    def start_leading(self) -> None:
        """Reset the state for a new leader.

        The leader cannot know when the last vote change or forced quorum happened, so if the newest
        view has one it waits out a full quiet period. After a full stop, no lease is left of it.
        """
        self.leading_since, self.regroup, row = self.now, Regroup(), self.cache.view
        self.resigned_at = None
        self.events_before_leading = self.cache.counter.events
        is_new = row is not None and row.changed and (row.is_committed or row.view.votes.forced)
        self.follows_full_stop = (
            row is not None and row.is_committed and self._has_fully_stopped_since(row.view.number)
        )
        is_new = is_new and not self.follows_full_stop
        self.quiet_until = self.now + self.cache.quiet_period_s if is_new else 0.0

    def _has_fully_stopped_since(self, view: ViewNumber) -> bool:
        cluster = self.cache.cluster
        return cluster is not None and any(
            hello.follows_full_stop and hello.cluster == cluster.id and hello.view == view
            for hello in (agent.hello for agent in self.agents)
        )

    @property
    def wall(self) -> float:
        """The wall-clock time, for timestamps. It can step, so no duration comes from it."""
        return self.now + self.config.wall_offset_s

    @property
    def steady(self) -> float:
        """The wall-clock time without its steps, for periods that must outlast this leader."""
        return self.now + self.steady_offset_s

    @property
    def steady_offset_s(self) -> float:
        return self.config.wall_offset_s - self.clock_step_s

    def to_wall(self, deadline: float | None) -> float | None:
        """Return what the wall clock will show at a steady time, unless it steps again."""
        return None if deadline is None else deadline + self.clock_step_s

    def step_wall_clock(self, step_s: float) -> None:
        self.config = replace(self.config, wall_offset_s=self.config.wall_offset_s + step_s)
        self.clock_step_s += step_s

    def resume_steady_time(self, counter: CounterRow) -> None:
        """Continue the steady time of the leader that wrote `counter`.

        If that one had the same CLOCK_BOOTTIME, a step since its last write shows in the offset.
        After a reboot or on another machine, only the wall clock tells how much time has passed.
        """
        self.clock_step_s = counter.clock_step_s
        if counter.boot_id and counter.boot_id == self.config.boot_id:
            unseen_s = self.steady_offset_s - counter.steady_offset_s
            if abs(unseen_s) >= STEP_MIN_S:
                self.clock_step_s += unseen_s

    @property
    def committed_view(self) -> View | None:
        """The newest committed view."""
        return None if self.cache.view is None else self.cache.view.held

    def priority_of(self, vm: VmName) -> int:
        group = self.cache.groups.get(vm)
        return MEDIUM_PRIORITY if group is None else group.number("Priority")

    def by_priority(self, vms: Iterable[VmName]) -> list[VmName]:
        """Sort VMs in the order in which they start and move: by Priority, then by name."""
        return sorted(vms, key=lambda vm: (-self.priority_of(vm), vm))

    def committed_incarnation(self, node: NodeName) -> Incarnation | None:
        """Return the node's incarnation in the committed view, or None if it is no member."""
        return None if self.cache.view is None else self.cache.view.held_incarnations.get(node)

    def in_committed_view(self, node: NodeName | None, incarnation: Incarnation | None) -> bool:
        return (
            node is not None
            and incarnation is not None
            and self.committed_incarnation(node) == incarnation
        )

    def is_powering_off(self, node: NodeName) -> bool:
        """Return whether the node is shutting down without leaving the membership first."""
        row = self.cache.nodes.get(node)
        return row is not None and self.in_committed_view(node, row.powering_off)

    def stops_its_vms(self, node: NodeName) -> bool:
        """Return whether an operator has stopped the node's cluster service, or shuts it down."""
        row = self.cache.nodes.get(node)
        return row is not None and (row.stopped or self.in_committed_view(node, row.powering_off))

    def may_own(self, node: NodeName, incarnation: Incarnation) -> bool:
        """Return whether this incarnation may own VMs: it is in the committed and newest views."""
        row = self.cache.view
        return (
            row is not None
            and self.in_committed_view(node, incarnation)
            and row.incarnations.get(node) == incarnation
        )

    def is_silent(self, node: NodeName) -> bool:
        """Return whether the node has no control link, or has sent nothing for a lease period."""
        agent = self.agents.by_node(node)
        if agent is None or not agent.welcomed:
            return True
        return self.now - max(agent.heard_at, self.leading_since) > self.cache.timing.grant_s

    def guest_steps(self, vm: VmRow) -> int | None:
        """Return the steps of a VM's guest as last reported, or None if they are not known."""
        if not vm.live:
            return 0 if vm.spec.saved is None else vm.carried_steps
        owner = self.agents.last_known(vm.owner, vm.owner_incarnation)
        if owner is None or self.is_mirror:
            return None
        report = owner.last_report(vm.name)
        if report is None or report.epoch < vm.arrived_epoch:
            return vm.carried_steps
        # A guest that has arrived or is being restored has no count on its node until it resumes.
        if not (report.steps or report.running):
            return vm.carried_steps
        return max(report.steps, vm.carried_steps or 0)

    @property
    def lease_wait_s(self) -> float:
        """How long a node that has adopted a view may take to obtain a lease and report it."""
        return max(LEASE_WAIT_MIN_S, 3 * self.cache.timing.delay_s)

    @property
    def awaits_quorum(self) -> bool:
        """Whether quorum may be missing, so that no VM is placed until a node reports a lease.

        With a short grace time, a new leader cannot wait for the loss to be recorded: the nodes
        would turn their new guests off and restart before that, again and again.
        """
        if self.is_split or self.cache.cluster is None:
            return self.is_split
        may_be_lost = self.cache.cluster.quorum_lost or (
            self.term > 1 and self.cache.timing.grace_s < self.lease_wait_s
        )
        return may_be_lost and not any(agent.lease_s > 0 for agent in self.agents)

    @property
    def is_taking_over(self) -> bool:
        """Whether this coordinator is so new that a healthy node may not have found it yet."""
        cluster = self.cache.cluster
        if cluster is None or cluster.quorum_lost or self.resigned_at != float("-inf"):
            return False
        return self.now - self.began_at < self.cache.timing.grant_s

    def lacks_lease(self, agent: Agent) -> bool:
        """Return whether the agent is in a minority, or has had no lease for `lease_wait_s`."""
        if agent.is_in_minority:
            return True
        since = agent.no_lease_since
        return agent.view > 0 and since is not None and self.now - since > self.lease_wait_s

    def is_out_of_contact(self, node: NodeName, incarnation: Incarnation) -> bool:
        """Return whether the incarnation's last report is too old to say what runs on it.

        A leader waits two lease periods, in which a dead node is normally removed.
        """
        lease_s = self.cache.timing.grant_s
        if self.resigned_at is not None:
            return self.now - self.resigned_at >= lease_s
        if self.is_split and self.agents.by_incarnation(node, incarnation) is None:
            return True  # it has turned its guests off, and no view can say so
        heard_at = self.agents.last_heard(node, incarnation)
        if heard_at is None and self.cache.cluster is not None and self.cache.cluster.quorum_lost:
            return True
        return self.now - max(self.leading_since, heard_at or self.leading_since) > 2 * lease_s

    def is_node_lost(self, node: NodeName) -> bool:
        """Return whether a node is shown as Down because nothing is heard of it.

        A follower and a new leader cannot know that.
        """
        agent = self.agents.by_node(node)
        if self.resigned_at is not None:
            return agent is None and not self.is_mirror
        if agent is None and self.is_taking_over and self.committed_incarnation(node):
            return False
        if agent is None and self.node_state(node) is NodeState.DOWN:
            return True
        return self.is_silent(node) and not any(
            node in peer.reachable_peers and not self.is_silent(peer.node) for peer in self.agents
        )

    def last_heard(self, node: NodeName, incarnation: Incarnation) -> float | None:
        """Return the steady time of the incarnation's last report to this leader, if any."""
        heard_at = self.agents.last_heard(node, incarnation)
        return None if heard_at is None else heard_at + self.steady_offset_s

    def is_reachable_by_peers(self, node: NodeName) -> bool:
        """Return whether any other connected member receives the node's heartbeats."""
        committed = self.committed_view
        members = () if committed is None else committed.members
        for member in members:
            agent = self.agents.by_incarnation(member.node, member.incarnation)
            if agent is not None and member.node != node and node in agent.reachable_peers:
                return True
        return False

    def unreached_members(self, node: NodeName) -> list[NodeName]:
        """Return the members that a node which waits to join did not reach in its last probe."""
        agent, row = self.agents.by_node(node), self.cache.view
        if agent is None or agent.join_probe is None or row is None:
            return []
        return sorted(agent.join_probe.unreached.intersection(row.incarnations))

    def node_state(self, node: NodeName) -> NodeState:
        """Return the state of a configured node.

        A stopped or quarantined node counts as Paused until it leaves, so it accepts no groups. A
        new member stays Joining until its links to all other members are confirmed.
        """
        row = self.cache.nodes.get(node)
        agent = self.agents.by_node(node)
        incarnation = self.committed_incarnation(node)
        if incarnation is not None and (
            self.agents.by_incarnation(node, incarnation) is not None
            or self.is_reachable_by_peers(node)
        ):
            if row is not None and (row.paused or row.stopped or row.is_quarantined):
                return NodeState.PAUSED
            return NodeState.UP if self.regroup.is_confirmed(incarnation) else NodeState.JOINING
        is_kept_out = row is not None and (row.stopped or row.is_quarantined)
        if agent is not None and agent.welcomed and not is_kept_out:
            return NodeState.JOINING
        return NodeState.DOWN
