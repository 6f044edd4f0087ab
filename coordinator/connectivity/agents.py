"""The connected agents and their latest reports."""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from coordinator.connectivity.disk_io import ReportedIo
from coordinator.connectivity.join_probe import JoinProbe
from coordinator.eventlog import disk_pauses
from coordinator.eventlog.entries import LogEntry
from coordinator.events import LinkId
from coordinator.store.changes import ChangeLog
from protocol.installation import DEFAULT_INSTALLATION, Installation
from protocol.messages import (
    AttemptReport,
    DiskReport,
    Hello,
    Pong,
    RouteReport,
    VmReport,
    Welcome,
    WitnessStatus,
)
from protocol.messages.isos import IsoReport
from protocol.messages.rejections import RejectedPeer
from protocol.names import (
    AttemptId,
    ClusterId,
    Epoch,
    Hold,
    Incarnation,
    LinuxTracking,
    Member,
    NetworkName,
    NodeName,
    Term,
    Timing,
    ViewNumber,
    VmName,
    WitnessState,
)


@dataclass(slots=True)
class Agent:
    """One connected agent, from its Hello until its link closes."""

    link: LinkId
    hello: Hello
    heard_at: float
    vms: dict[VmName, VmReport]
    attempts: dict[AttemptId, AttemptReport]
    welcomed: bool = False
    has_reported: bool = False
    acked: ViewNumber = ViewNumber(0)
    """The newest view that the agent acknowledged in this term."""

    acked_with_witness: ViewNumber = ViewNumber(0)
    """The newest view that the agent recorded in the witness while holding it."""

    no_carrier: tuple[NetworkName, ...] = ()
    """The networks on which the node's adapter has no link."""

    linux_tracking: LinuxTracking = LinuxTracking.KERNEL

    witness: WitnessStatus | None = None
    """The witness status that the agent last reported."""

    witness_available_at: float = float("-inf")
    """When it last reported that it holds the witness, or that nobody does."""

    view: ViewNumber = ViewNumber(0)
    """The agent's active view at its last report."""

    lease_s: float = 0.0
    has_reported_lease: bool = False
    no_lease_since: float | None = None
    is_in_minority: bool = False
    """It reached no quorum when the view committed, and has had no lease since."""

    rejected: tuple[RejectedPeer, ...] = ()
    routes: tuple[RouteReport, ...] = ()
    early_routes: tuple[RouteReport, ...] = ()
    """The routes that the agent reported while it waited for a Welcome.

    The routes are only displayed.
    """

    early_routes_at: float = float("-inf")
    peer_networks: dict[NodeName, set[NetworkName]] = field(default_factory=dict)
    """For each peer, the networks on which the agent reports a working two-way route."""

    reachable_peers: frozenset[NodeName] = frozenset()
    join_probe: JoinProbe | None = None
    """Set while the agent waits to join the view."""

    queued_starts: dict[VmName, Epoch] = field(default_factory=dict)
    start_requests: dict[VmName, tuple[Epoch, float]] = field(default_factory=dict)
    """The epoch and time of the last start command for each VM."""

    orphans: dict[AttemptId, AttemptReport] = field(default_factory=dict)
    """Attempts in the agent's Hello that have no open row. The agent must clean them up."""

    online: dict[VmName, Epoch] = field(default_factory=dict)
    """VMs that the agent reported as started."""

    stopped: dict[VmName, Epoch] = field(default_factory=dict)
    """The latest epoch at which the agent reported each VM as stopped. The row follows later."""

    revisions: dict[VmName, tuple[Epoch, int]] = field(default_factory=dict)
    """The epoch and revision of each VM's specification that the agent last confirmed."""

    isos: dict[str, IsoReport] = field(default_factory=dict)
    """The latest report on each ISO file that it was asked about."""

    aborted_epochs: dict[VmName, range] = field(default_factory=dict)
    """The epochs of each VM's latest consecutive aborted migrations.

    An abort raises the epoch without restarting the guest, so an older report still applies.
    """

    cached_images: dict[VmName, int] = field(default_factory=dict)
    """Bytes of cached memory images of departed VMs. The cache is evicted to make room for VMs."""

    installation: Installation = DEFAULT_INSTALLATION
    """The node's installation, as last requested or reported."""

    storage: DiskReport | None = None
    """The agent's latest report on disks and volumes."""

    disk_io: ReportedIo = field(default_factory=ReportedIo)
    vm_changes: ChangeLog[VmName] = field(default_factory=ChangeLog)
    """The log that all agents share, `Agents.vm_changes`."""

    unverified: set[VmName] = field(default_factory=set)
    """The VMs whose reports are new or were not found to match their rows."""

    disk_entries: list[LogEntry] = field(default_factory=list)
    """Events, not yet logged, of VMs that their storage has stalled, paused or resumed."""

    pong_seq: int | None = None
    """The last Pong that was applied, on which a delta builds. None if a full one is needed."""

    _stopped_reports: dict[VmName, VmReport] = field(default_factory=dict)
    """Reports that a stop removed from `vms`, although they were in the last Pong."""

    @property
    def node(self) -> NodeName:
        return self.hello.node

    @property
    def incarnation(self) -> Incarnation:
        return self.hello.incarnation

    def welcome(self, cluster: ClusterId, term: Term, timing: Timing) -> Welcome:
        return Welcome(cluster, term, self.incarnation, timing)

    def as_member(self) -> Member:
        return Member(self.hello.node, self.hello.incarnation, self.hello.endpoint)

    def has_vm(self, vm: VmName, epoch: Epoch) -> bool:
        report = self.vms.get(vm)
        return report is not None and report.epoch == epoch

    def last_report(self, vm: VmName) -> VmReport | None:
        """Return the VM's latest report, also if the VM has just stopped."""
        return self.vms.get(vm) or self._stopped_reports.get(vm)

    def is_online(self, vm: VmName, epoch: Epoch) -> bool:
        """Return whether the guest has started, as opposed to still allocating its memory."""
        if self.online.get(vm) == epoch:
            return True
        report = self.vms.get(vm)
        aborted = self.aborted_epochs.get(vm)
        if aborted and epoch == aborted.stop:
            if self.online.get(vm, aborted.stop) in aborted:
                return True  # it started or arrived here, perhaps after the last report
            if report is not None and report.epoch in aborted:
                return self.is_online(vm, report.epoch)
        if report is None or report.epoch != epoch or self.is_operator_paused(vm, epoch):
            return False
        is_paused = Hold.SUSPEND in report.holds or bool(report.lost_volume)
        return report.running or report.steps > 0 or is_paused

    def is_operator_paused(self, vm: VmName, epoch: Epoch) -> bool:
        """Return whether the guest is paused for a save, or restored but not yet resumed."""
        report = self.vms.get(vm)
        return report is not None and report.epoch == epoch and Hold.OPERATOR in report.holds

    def set_start_queued(self, vm: VmName, epoch: Epoch | None) -> None:
        """Record the epoch at which the VM waits for a start slot, or None if it does not."""
        if self.queued_starts.pop(vm, None) != epoch:
            self.vm_changes.record(vm)
        if epoch is not None:
            self.queued_starts[vm] = epoch

    def on_vm_started(self, vm: VmName, epoch: Epoch) -> None:
        self.online[vm] = epoch
        self.stopped.pop(vm, None)
        self.vm_changes.record(vm)

    def on_vm_renamed(self, old_name: VmName, vm: VmName, epoch: Epoch) -> None:
        """Carry the guest's report over, so that the VM shows no gap until the next Pong."""
        self.on_vm_started(vm, epoch)
        self.online.pop(old_name, None)
        self.revisions.pop(old_name, None)
        self.disk_io.rename(old_name, vm)
        if (report := self.vms.pop(old_name, None)) is not None:
            self.vms[vm] = replace(report, vm=vm, epoch=epoch)
            self.pong_seq = None  # `vms` is no longer the base of the agent's deltas

    def on_migration_aborted(self, vm: VmName, epoch: Epoch) -> None:
        earlier = self.aborted_epochs.get(vm)
        first = earlier.start if earlier and earlier.start <= epoch <= earlier.stop else epoch
        self.aborted_epochs[vm] = range(first, epoch + 1)
        self.vm_changes.record(vm)

    def on_vm_stopped(self, vm: VmName, epoch: Epoch) -> None:
        self.revisions.pop(vm, None)
        self.stopped[vm] = epoch
        self.vm_changes.record(vm)
        self.set_start_queued(vm, None)
        if (aborted := self.aborted_epochs.get(vm)) and epoch >= aborted.start:
            del self.aborted_epochs[vm]
        report = self.vms.get(vm)
        if report is not None and report.epoch <= epoch:
            self._stopped_reports[vm] = self.vms.pop(vm)
        if vm not in self.vms:
            self.disk_io.forget(vm)

    def can_apply(self, pong: Pong) -> bool:
        """Return False for a delta to a Pong that was lost or ignored, and request a full one."""
        if pong.delta is not None and pong.delta.base_seq != self.pong_seq:
            self.pong_seq = None
            return False
        return True

    def _apply_vm_reports(self, pong: Pong) -> None:
        reports = {report.vm: report for report in pong.vms}
        if pong.delta is None:
            removed = [vm for vm in self.vms if vm not in reports]
        else:
            reports, removed = self._stopped_reports | reports, list(pong.delta.removed_vms)
        self._stopped_reports.clear()
        for vm in removed:
            reports.pop(vm, None)
            if self.vms.pop(vm, None) is not None:
                self.vm_changes.record(vm)
        for vm, report in reports.items():
            before = self.vms.get(vm)
            if before != report:
                self.vms[vm] = report
                self.vm_changes.record(vm)
            if before is None or before.epoch != report.epoch:
                self.unverified.add(vm)
            if bool(before and before.disk_full) != bool(report.disk_full):
                self.disk_entries.append(disk_pauses.disk_space_entry(self.node, report))
            if bool(before and before.lost_volume) != bool(report.lost_volume):
                self.disk_entries.append(disk_pauses.storage_loss_entry(self.node, report))

    def on_witness_status(self, status: WitnessStatus | None, now: float) -> None:
        self.witness = status
        if status is None or status.state is WitnessState.UNREACHABLE:
            self.witness_available_at = float("-inf")
        elif status.state in (WitnessState.HELD, WitnessState.NEWER, WitnessState.FREE):
            self.witness_available_at = now

    def on_pong(self, pong: Pong, now: float) -> bool:
        """Apply a Pong that passed `can_apply`.

        Return whether it is the first or changes routes, witness or lease state.
        """
        first = not self.has_reported
        self.has_reported = True
        self.heard_at, self.pong_seq = now, pong.seq
        self._apply_vm_reports(pong)
        had_lease = self.no_lease_since is None
        self.lease_s = pong.lease_s
        self.no_carrier = pong.no_carrier
        self.linux_tracking = pong.linux_tracking
        if pong.delta is None or pong.delta.images_changed:
            self.cached_images = {image.vm: image.memory_bytes for image in pong.cached_images}
        if pong.view and not self.view:
            self.no_lease_since = None  # it could not have had a lease without a view
        self.view = pong.view
        witness_changed = self.witness != pong.witness
        self.on_witness_status(pong.witness, now)
        if pong.lease_s > 0:
            self.has_reported_lease = True
            self.is_in_minority = False
            self.no_lease_since = None
        elif self.no_lease_since is None:
            self.no_lease_since = now
        if (pong.delta is not None and not pong.delta.routes_changed) or pong.routes == self.routes:
            return witness_changed or first or had_lease is not (self.no_lease_since is None)
        self.routes = pong.routes
        self.peer_networks = {}
        for route in pong.routes:
            if route.up:
                self.peer_networks.setdefault(route.node, set()).add(route.network)
        self.reachable_peers = frozenset(self.peer_networks)
        return True


class Agents:
    """All connected agents, indexed by link and by node. A node's latest Hello wins."""

    def __init__(self) -> None:
        self._by_link: dict[LinkId, Agent] = {}
        self._by_node: dict[NodeName, Agent] = {}
        self._disconnected: dict[NodeName, Agent] = {}
        """Each node's most recently disconnected agent."""

        self.vm_changes: ChangeLog[VmName] = ChangeLog()
        """The VMs whose entry in the `vms` or `online` of a connected agent changed."""

    def __iter__(self) -> Iterator[Agent]:
        """Iterate in name order, so that behaviour does not depend on connection order."""
        return iter(list(self._by_node.values()))

    def register(self, link: LinkId, hello: Hello, now: float) -> LinkId | None:
        """Register the agent on `link`. Return the node's previous link if this one replaces it."""
        vms = {report.vm: report for report in hello.vms}
        attempts = {report.attempt: report for report in hello.attempts}
        earlier = self._by_node.get(hello.node)
        self._by_link.pop(link, None)
        agent = Agent(link, hello, now, vms, attempts, witness=hello.witness, unverified=set(vms))
        agent.installation, agent.vm_changes = hello.installation, self.vm_changes
        self._by_link[link] = self._by_node[hello.node] = agent
        self._by_node = dict(sorted(self._by_node.items()))
        if earlier is None or earlier.link == link:
            return None
        self._disconnected[hello.node] = earlier
        self._by_link.pop(earlier.link, None)
        return earlier.link

    def forget(self, link: LinkId) -> Agent | None:
        agent = self._by_link.pop(link, None)
        if agent is not None and self._by_node.get(agent.node) is agent:
            self._disconnected[agent.node] = self._by_node.pop(agent.node)
        return agent

    def forget_all(self) -> tuple[LinkId, ...]:
        links = tuple(sorted(self._by_link))
        self._by_link.clear()
        self._by_node.clear()
        return links

    def by_link(self, link: LinkId) -> Agent | None:
        return self._by_link.get(link)

    def by_node(self, node: NodeName | None) -> Agent | None:
        return None if node is None else self._by_node.get(node)

    def by_incarnation(
        self, node: NodeName | None, incarnation: Incarnation | None
    ) -> Agent | None:
        """Return the agent of `node` if that incarnation is connected and welcomed."""
        agent = self.by_node(node)
        if agent is None or not agent.welcomed or agent.incarnation != incarnation:
            return None
        return agent

    def last_known(self, node: NodeName, incarnation: Incarnation | None) -> Agent | None:
        """Return the incarnation's agent, even if its link has since closed."""
        for agent in (self._by_node.get(node), self._disconnected.get(node)):
            if agent is not None and agent.incarnation == incarnation:
                return agent
        return None

    def last_heard(self, node: NodeName, incarnation: Incarnation) -> float | None:
        """Return when the incarnation last reported, even if its link has since closed."""
        agent = self.last_known(node, incarnation)
        return None if agent is None else agent.heard_at

    def heard_at(self) -> dict[NodeName, float]:
        return {agent.node: agent.heard_at for agent in self if agent.welcomed}
