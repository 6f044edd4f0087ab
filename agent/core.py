"""The agent's state machine.

`AgentCore.handle(event, now)` updates the state and returns the actions to execute. It performs no
I/O.
"""

from dataclasses import replace

from agent import events
from agent.actions import (
    Action,
    CloseLink,
    Log,
    NodeRecord,
    ObserveGuests,
    Persist,
    Rejoin,
    SendToCoordinator,
    SetLease,
)
from agent.config import AgentConfig
from agent.events import BeatReceived, Event, MessageReceived, Tick, WitnessEvent
from agent.forecast import sampling
from agent.membership.authority import refusal, silence_max_s
from agent.membership.heartbeat import Heartbeats
from agent.membership.lease import NO_LEASE
from agent.membership.restart_wait import Pledges, forgotten, is_brand_new
from agent.membership.timeout import Patience
from agent.membership.views import Verdict, Views
from agent.memory import image_cache
from agent.migration.attempts import Attempts
from agent.migration.context import DeadlinePassed, LeaderHeard, NodeContext
from agent.storage.events import DiskEvent
from agent.storage.machine import Storage
from agent.storage.reports import Said
from agent.validation.actions import TakeMeasure
from agent.vm import save, storage_move_dispatch
from agent.vm.export import Transfers
from agent.vm.export_events import FilesCopied, FilesCopying
from agent.vm.registry import Outcome, Started, Stopped, Vms
from agent.vm.save_events import StateNotWritten, StateWritten
from agent.witness.db_copy import Shelf
from agent.witness.voter import Carrier
from protocol.disks import DiskId, witness_disk
from protocol.installation import Installation
from protocol.messages import (
    Arbitrate,
    CancelTransfer,
    ChangeInstallation,
    Decided,
    DropState,
    Evicted,
    FailVm,
    Heartbeat,
    Hello,
    InstallationChanged,
    KeepCopy,
    Migrate,
    MoveStorage,
    Ping,
    Pong,
    ProposeView,
    Question,
    Reserve,
    SampleWrites,
    SaveVm,
    StartVm,
    StopVm,
    StorageDecided,
    ToAgent,
    TransferFiles,
    TurnedAway,
    ViewAcked,
    VmStarted,
    VmStopped,
    WantCopy,
    Welcome,
    WitnessChanged,
    WitnessStatus,
)
from protocol.messages.validations import Listing, Topic
from protocol.names import ClusterId, Hold, Incarnation, Term, View, ViewNumber, VmName

FOREVER = float("inf")
NO_CLUSTER = ClusterId("")
REPORT_EVERY_PINGS = 5
"""Disk status is reported on every change and repeated at this interval, in case a report was
lost.
"""


class AgentCore:
    """The state of one incarnation of a node.

    Pass each event to `handle` and execute the returned actions in order. After `Rejoin` it ignores
    all further events.
    """

    def __init__(
        self, config: AgentConfig, record: NodeRecord, incarnation: Incarnation, now: float
    ) -> None:
        self.config = config
        self.record = record
        self.incarnation = incarnation
        networks = [network for network, _ in config.endpoint.addresses]
        self.heartbeats = Heartbeats(config.node, incarnation, networks)
        waits_s = max(record.timing.outlast_s, record.outlast_s)
        self.views = Views(config.node, incarnation, record.view, now + waits_s)
        cluster = self._cluster_id()
        self.carrier = Carrier(config.node, incarnation, cluster, record.votes, record.timing)
        self.shelf = Shelf(incarnation)
        self.storage = Storage(incarnation)
        self.vms = Vms()
        self.transfers = Transfers(set(), {})
        self.attempts = Attempts(
            self.vms, config.memory_bytes, config.limits, self._attempt_context
        )
        self._born_s = now
        self._is_brand_new = is_brand_new(record)
        self._pledges = Pledges(record, now)
        self._leader: Term | None = None
        """The term of the leader that welcomed this agent on the current link."""
        self._silence = Patience(now)
        self._grace = Patience(now)
        self._is_linked = False
        self._witness_told: WitnessStatus | None = None
        self._lease_told_s = NO_LEASE
        self._is_over = False

    # ---- Entry points

    def handle(self, event: Event, now: float) -> list[Action]:
        """Apply an event and return the resulting actions. All state changes go through here."""
        if self._is_over:
            return []
        if type(event) is BeatReceived:
            return self._beat_received(event, now)
        out = self._address_reports(self._handle(event, now))
        if not self.vms.has_guests:
            self._grace.since_s = now
        self._put_witness(out, now)
        self._put_lease(out)
        return out

    def wake_at(self) -> float:
        """Return the time at which the next `Tick` is due, or infinity."""
        if self._is_over:
            return FOREVER
        return min(
            self.heartbeats.next_send_s,
            self.views.ready_s,
            self.carrier.next_s,
            self._silent_s(),
            self._off_s(),
            self._pledges.drop_s,
            self.attempts.next_deadline_s() if self.attempts.sides else FOREVER,
        )

    def _beat_received(self, event: BeatReceived, now: float) -> list[Action]:
        message = event.message
        if isinstance(message, Heartbeat):
            may_support = self.views.may_support(message.incarnation, now)
            return [*self.heartbeats.hear(event.network, message, may_support, now)]
        if not self.heartbeats.hear_answer(event.network, message, now):
            return []
        self._lease_told_s = self.heartbeats.lease_end_s
        return [SetLease(self._lease_told_s)]

    def _handle(self, event: Event, now: float) -> Outcome:
        match event:
            case Tick():
                return self._time_passed(now)
            case MessageReceived(message):
                return self._told(message, now)
            case events.LinkUp():
                self._lose_leader()
                self._is_linked = True
                self._witness_told = self.carrier.status(now)
                return [SendToCoordinator(self._hello(now))]
            case events.LinkDown():
                self._lose_leader()
                self.shelf.link_lost()
                self._is_linked = False
                return []
            case events.WitnessRead() | events.WitnessWritten() | events.WitnessFailed():
                return self._witness_answered(event, now)
            case events.CopyStored() | events.CopyFetched() | events.CopyFailed():
                return [*self.shelf.answered(event, now)]
            case events.VmCreated(vm):
                return self.vms.created(vm)
            case events.VmFailed(vm, reason):
                return self.attempts.vm_failed(vm, reason, now)
            case events.VmDestroyed(vm):
                return [*self.vms.destroyed(vm), *self.attempts.feed_vm(vm, event, now)]
            case events.ReserveFailed(attempt, reason):
                side = self.attempts.sides.get(attempt)
                told = [] if side is None else self.vms.failed(side.order.vm, reason)
                return [*told, *self.attempts.feed(attempt, event, now)]
            case events.GuestPaused(vm) | events.GuestSettled(vm):
                self.vms.paused(event)
                return [*save.stands(self.vms, event), *self.attempts.feed_vm(vm, event, now)]
            case FilesCopying() | FilesCopied():
                return [*self.transfers.happened(event)]
            case StateWritten() | StateNotWritten():
                return save.happened(self.vms, event)
            case events.DiskStuck() | events.DiskFlows() | events.DiskGone() | events.DiskRefused():
                return self.vms.disk_turned(event, self.attempts.moves(event.vm))
            case events.StorageCopied() | events.StorageStands() | events.MirrorFailed():
                return storage_move_dispatch.happened(self.vms, event)
            case events.GuestResumed(vm):
                self.vms.resumed(event)
                # Sample the guest now, so that the next report is not stale.
                return [ObserveGuests(), *self.attempts.feed_vm(vm, event, now)]
            case events.GuestObserved() | image_cache.ImagesKept():
                return self.vms.observed(event)
            case events.Answered(answer):
                return [SendToCoordinator(answer)]
            case BeatReceived():
                return [*self._beat_received(event, now)]
            case _ if isinstance(event, DiskEvent):
                return [*self.storage.happened(event)]
            case _:
                return self.attempts.feed(event.attempt, event, now)

    def _time_passed(self, now: float) -> Outcome:
        """Handle all due timers.

        Expiry is checked before anything is sent, as the process may have been suspended.
        """
        timing = self.record.timing
        if self._grace.is_over(self._off_s(), now, timing.delay_s):
            # Turning the guest off is safe even if the source has requested a commit: the target
            # runs it only after the commit, which this does not affect, and the coordinator sees
            # that this incarnation is gone.
            no_quorum = f"No quorum for {timing.grace_s:g} s: turning off all guests."
            return self._leave(no_quorum)
        out: Outcome = [*self._adopt_ready(now), *self.heartbeats.send_due(now)]
        out += self._persist(self._pledges.dropped(self.record, now))
        if now >= self.carrier.next_s:
            out += self.carrier.due(now, self.heartbeats.around(now))
            self.heartbeats.carry(self.carrier.usable_until_s, now)
        out += self._leader_watched(now)
        for attempt in self.attempts.overdue(now):
            out += self.attempts.feed(attempt, DeadlinePassed(), now)
        return out

    # ---- Coordinator messages

    def _told(self, message: ToAgent, now: float) -> Outcome:
        match message:
            case TurnedAway(reason):
                return [Log("warning", reason), CloseLink(reason)]
        if refused := refusal(message, self.record, self.incarnation, self._leader):
            note = Log("warning", refused.reason)
            return self._hang_up(refused.reason) if refused.hangs_up else [note]
        self._silence.since_s = now
        match message:
            case Welcome():
                return self._welcomed(message, now)
            case ProposeView(term=term, view=view):
                return self._view_proposed(term, view, now)
            case Ping(seq=seq):
                pong = SendToCoordinator(self._pong(seq, now))
                again = self._storage_again() if seq % REPORT_EVERY_PINGS == 0 else []
                return [pong, *([ObserveGuests()] if self.vms.vms else []), *again]
            case StartVm(vm=vm, epoch=epoch, spec=spec):
                return self.attempts.start(vm, epoch, spec, now)
            case StopVm(vm=vm, epoch=epoch):
                return self.attempts.stop(vm, epoch, now)
            case TransferFiles() | CancelTransfer():
                return [*self.transfers.told(message)]
            case SaveVm() | DropState():
                return save.told(self.vms, message, self.attempts.moves(message.vm))
            case Reserve():
                return self.attempts.reserve(message, now)
            case Migrate():
                return self.attempts.migrate(message, now)
            case Decided():
                return self.attempts.decided(message, now)
            case _ if isinstance(message, Question):
                return self._answer_query(message)
            case Arbitrate(cluster=cluster, votes=votes):
                self.carrier.ask(votes, cluster, now)
                return []
            case KeepCopy() | WantCopy():
                return [*self.shelf.told(message, self.carrier, now)]
            case Evicted(cluster=cluster):
                reason = f"Node {self.config.node} was evicted from cluster {cluster}."
                return [*self._persist(forgotten(self.record)), *self._leave(reason)]
            case FailVm(vm=vm) if self.attempts.moves(vm):
                return [Log("warning", f"Ignoring the order to fail {vm}: it is being migrated.")]
            case FailVm(vm=vm, epoch=epoch):
                return self.attempts.stop(vm, epoch, now, "The coordinator marked it as failed.")
            case MoveStorage() | StorageDecided():
                return storage_move_dispatch.told(self.vms, message)
            case _:
                return [*self.storage.told(message)]

    def _welcomed(self, welcome: Welcome, now: float) -> Outcome:
        """Accept a leader. The same leader may repeat `Welcome` to change only the timing."""
        record = self._pledges.retimed(self.record, welcome.timing, now)
        record = replace(record, cluster=welcome.cluster, highest_term=welcome.term)
        # A node with no cluster on record may have lost its state folder after granting leases
        # under this timing.
        if now < self.views.waits_until_s or self.record.cluster is None:
            self.views.wait_until(self._born_s + welcome.timing.outlast_s)
        if welcome.timing != self.record.timing and self.views.adopted is not None:
            view = self.views.adopted
            self.heartbeats.live_by(view, welcome.cluster, welcome.timing, now)
        self.carrier.timing = welcome.timing
        out = self._persist(record)
        if welcome.term != self._leader:
            self._lose_leader()
            self._leader = welcome.term
            out += self.attempts.feed_all(LeaderHeard(), now)
            out += self._storage_again()
        return out

    def _storage_again(self) -> Outcome:
        return [*self.storage.welcomed(), *storage_move_dispatch.again(self.vms)]

    def _silent_s(self) -> float:
        """Return when the leader times out, or infinity if no leader has welcomed this agent."""
        if self._leader is None:
            return FOREVER
        return self._silence.since_s + silence_max_s(self.record.timing)

    def _leader_watched(self, now: float) -> Outcome:
        if not self._silence.is_over(self._silent_s(), now, self.record.timing.delay_s):
            return []
        silent_s = silence_max_s(self.record.timing)
        return self._hang_up(
            f"No message from the leader of term {self._leader} for {silent_s:g} s."
        )

    def _hang_up(self, reason: str) -> Outcome:
        self._lose_leader()
        return [Log("warning", reason), CloseLink(reason)]

    def _lose_leader(self) -> None:
        self._leader = None
        self.views.drop_pending()

    @property
    def is_welcome(self) -> bool:
        return self._leader is not None

    # ---- Views and lease

    def _view_proposed(self, term: Term, view: View, now: float) -> Outcome:
        verdict = self.views.propose(term, view, self.heartbeats.promises, self._is_brand_new)
        match verdict:
            case Verdict.PENDING:
                return self._adopt_ready(now)
            case Verdict.ADOPTED:
                return [SendToCoordinator(self._view_acked())]
            case Verdict.LEFT_OUT | Verdict.NOT_IN_YET:
                # A leader sends a view only to its members and to those it removed. So this
                # incarnation was in a committed view, even if it was never notified of that.
                return self._leave(f"View {view.number} excludes {self.incarnation}.")
            case Verdict.DIFFERS:
                return [
                    Log("error", f"View {view.number} differs from the one that was acknowledged.")
                ]
            case Verdict.OLD:
                return []

    def _adopt_ready(self, now: float) -> Outcome:
        view = self.views.take_ready(now)
        if view is None:
            return []
        self.heartbeats.promises.forget_old(now)
        self.carrier.live_by(view, self._cluster_id(), now)
        self.heartbeats.carried_until_s = self.carrier.usable_until_s
        self.heartbeats.live_by(view, self._cluster_id(), self.record.timing, now)
        record = replace(self.record, view=view.number, votes=view.votes)
        names = ", ".join(member.node for member in view.members)
        note = Log("info", f"Adopted view {view.number}: {names}.")
        lived = [*self._persist(record), *self.storage.live_by(view), note]
        return [*lived, SendToCoordinator(self._view_acked()), *self.attempts.live_by(view, now)]

    def _off_s(self) -> float:
        """Return when guests that are paused for lack of a lease are turned off.

        A node without guests has no such deadline and waits for quorum indefinitely.
        """
        if not self.vms.has_guests:
            return FOREVER
        return max(self.heartbeats.lease_end_s, self._grace.since_s) + self.record.timing.grace_s

    def _leave(self, reason: str) -> Outcome:
        self._is_over = True
        return [SetLease(NO_LEASE), Log("warning", reason), Rejoin(reason)]

    def _put_lease(self, out: list[Action]) -> None:
        if self.heartbeats.lease_end_s > self._lease_told_s and not self._is_over:
            self._lease_told_s = self.heartbeats.lease_end_s
            out.append(SetLease(self._lease_told_s))

    def _persist(self, record: NodeRecord) -> Outcome:
        if record == self.record:
            return []
        self.record = record
        return [Persist(record)]

    # ---- Witness

    def _witness_answered(self, event: WitnessEvent, now: float) -> Outcome:
        view, reason = self.views.adopted, ""
        did_vouch = view is None or self.carrier.vouches_for(view)
        match event:
            case events.WitnessRead():
                reason = self.carrier.read(event, now)
            case events.WitnessFailed():
                reason = self.carrier.failed(event, now)
            case events.WitnessWritten():
                self.carrier.written(event, now)
        self.heartbeats.carry(self.carrier.usable_until_s, now)
        if reason:
            return [Log("warning", f"The witness cannot be used: {reason}.")]
        if view is not None and not did_vouch and self.carrier.vouches_for(view):
            return [SendToCoordinator(self._view_acked())] if self._leader is not None else []
        return []

    def _put_witness(self, out: list[Action], now: float) -> None:
        """Report a changed witness status to the connected coordinator, even before its
        `Welcome`.
        """
        status = self.carrier.status(now)
        if self._is_over or not self._is_linked or status is None or status == self._witness_told:
            return
        self._witness_told = status
        out.append(SendToCoordinator(self._witness_changed(status)))

    # ---- Reports to the coordinator

    def _cluster_id(self) -> ClusterId:
        return self.record.cluster or NO_CLUSTER

    def _installation(self) -> Installation:
        return self.record.installation or self.config.installation

    def _hello(self, now: float) -> Hello:
        return Hello(
            self.config.node,
            self.incarnation,
            self.record.cluster,
            self.record.highest_term,
            self.views.number,
            self.record.votes,
            self.config.endpoint,
            self.config.memory_bytes,
            self.config.tracker,
            self.vms.reports(now < self.heartbeats.lease_end_s),
            self.attempts.reports(),
            self.carrier.status(now),
            self.config.prevents_quorum,
            self.config.switches,
            self.config.certificate,
            self.config.processor,
            self._installation(),
        )

    def _pong(self, seq: int, now: float) -> Pong:
        lease_s = max(0.0, self.heartbeats.lease_end_s - now)
        return Pong(
            self._cluster_id(),
            self.record.highest_term,
            self.incarnation,
            seq,
            self.views.number if self.views.adopted is not None else ViewNumber(0),
            lease_s,
            self.heartbeats.routes(now),
            self.vms.reports(lease_s > 0.0),
            self.carrier.status(now),
            self.vms.kept,
        )

    def _view_acked(self) -> ViewAcked:
        view = self.views.adopted
        assert view is not None, "only an adopted view is acknowledged"
        with_witness = self.carrier.vouches_for(view)
        term = self.record.highest_term
        return ViewAcked(self._cluster_id(), term, self.incarnation, view.number, with_witness)

    def _witness_changed(self, status: WitnessStatus) -> WitnessChanged:
        return WitnessChanged(
            self._cluster_id(), self.record.highest_term, self.incarnation, status
        )

    def _vm_report(self, word: Started | Stopped) -> VmStarted | VmStopped:
        """Build the coordinator message for a VM that started or stopped."""
        cluster, term, incarnation = self._cluster_id(), self.record.highest_term, self.incarnation
        match word:
            case Started(vm, epoch):
                return VmStarted(cluster, term, incarnation, vm, epoch)
            case Stopped(vm, epoch, reason, saved):
                return VmStopped(cluster, term, incarnation, vm, epoch, reason, saved)

    def _attempt_context(self, vm: VmName) -> NodeContext:
        """Return the node state that the migration state machines need."""
        found = self.vms.vms.get(vm)
        return NodeContext(
            self._cluster_id(),
            self.record.highest_term,
            self.incarnation,
            self.is_welcome,
            Hold.NONE if found is None else found.holds,
            0 if found is None else found.spec.pages,
            self.config.limits,
            self.config.policies,
            found is not None and bool(found.spec.volumes),
        )

    def _address_reports(self, outcome: Outcome) -> list[Action]:
        """Turn VM and disk reports into messages stamped with the cluster, term and incarnation."""
        out: list[Action] = []
        for item in outcome:
            match item:
                case Started() | Stopped():
                    out.append(SendToCoordinator(self._vm_report(item)))
                case Said():
                    term = self.record.highest_term
                    out.append(
                        SendToCoordinator(
                            item.addressed(self._cluster_id(), term, self.incarnation)
                        )
                    )
                case _:
                    out.append(item)
        return out

    # ---- Queries, which are answered even if the node is in no cluster

    def _answer_query(self, question: Question) -> Outcome:
        match question:
            case SampleWrites():
                is_migrating = self.attempts.moves(question.vm)
                return sampling.told(question, self.vms, self.config, is_migrating)
            case ChangeInstallation():
                return self._set_up(question)
        seen = tuple(here.seen for here in self.storage.disks.values() if here.seen is not None)
        return [TakeMeasure(question, self.config.node, self._services(), seen, self._used_disks())]

    def _set_up(self, order: ChangeInstallation) -> Outcome:
        """Change the installation and persist it before replying.

        A cluster member ignores a request to remove the clustering feature.
        """
        before = self._installation()
        keeps_it = self.record.cluster is not None and order.clustering is False
        after = before.changed(None if keeps_it else order.clustering, dict(order.ways))
        who = (order.cluster, order.term, order.incarnation, order.request)
        told = SendToCoordinator(InstallationChanged(*who, after))
        if after == before:
            return [told]
        self.record = replace(self.record, installation=after)
        return [Persist(self.record), told]

    def _used_disks(self) -> frozenset[DiskId]:
        """Return the cluster's disks, including the witness disk."""
        used = {disk for disk, here in self.storage.disks.items() if here.is_used}
        votes = self.record.votes
        if votes is not None and votes.witness is not None:
            used |= {disk for disk in (witness_disk(votes.witness.path),) if disk is not None}
        return frozenset(used)

    def _services(self) -> Listing:
        """List this node's ports and its dirty page tracking method."""
        endpoint = self.config.endpoint
        rows = [
            ("heartbeats", f"UDP port {endpoint.heartbeat_port}"),
            ("migrations", f"TCP port {endpoint.migration_port}"),
        ]
        if endpoint.csv_port:
            rows.append(("volumes", f"TCP port {endpoint.csv_port}"))
        return Listing(Topic.SERVICES, (*rows, ("dirty pages", self.config.tracker)))
