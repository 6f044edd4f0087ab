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
    SetHolds,
    SetLease,
    SetThrottle,
)
from agent.config import AgentConfig
from agent.events import Event, HeartbeatReceived, MessageReceived, Tick, WitnessEvent
from agent.forecast import sampling
from agent.membership.authority import check_authority, leader_timeout_s
from agent.membership.heartbeat import Heartbeats
from agent.membership.lease import NEVER, NO_LEASE
from agent.membership.pong_delta import as_delta
from agent.membership.restart_wait import RestartWait, evicted_record, is_brand_new
from agent.membership.timeout import FreezeAwareTimeout
from agent.membership.views import Verdict, Views
from agent.memory import image_cache
from agent.migration import memory_map
from agent.migration.attempts import Attempts
from agent.migration.context import DeadlinePassed, LeaderConnected, NodeContext
from agent.storage.events import DiskEvent
from agent.storage.machine import Storage
from agent.storage.reports import Report, with_header
from agent.validation.actions import RunMeasurement
from agent.vm import live_changes, power, save, storage_move_dispatch
from agent.vm.checkpoints.events import CheckpointGivenUp, CheckpointsChanged, FreezeEnded
from agent.vm.checkpoints.jobs import CheckpointJobs
from agent.vm.export import Transfers
from agent.vm.export_events import FileCopyProgress, FilesCopied, StepsRan
from agent.vm.registry import Outcome, Started, Stopped, VmRegistry
from agent.vm.save_events import StateNotWritten, StateWritten
from agent.vm.spec_events import SpecApplied
from agent.vm.storage_loss import StorageLoss
from agent.witness.db_copy import DbCopyWriter
from agent.witness.retirement import WitnessRetirement
from agent.witness.voter import WitnessVoter
from protocol.disks import DiskId, witness_disk
from protocol.installation import Installation
from protocol.messages import (
    AgentQuery,
    Arbitrate,
    CancelTransfer,
    ChangeInstallation,
    Decided,
    DropCheckpoints,
    DropState,
    Evicted,
    FailVm,
    Heartbeat,
    Hello,
    HelloRejected,
    InstallationChanged,
    Migrate,
    MoveStorage,
    PauseVm,
    Ping,
    Pong,
    ProbeIsos,
    ProbeWitness,
    ProposeView,
    ReadRecording,
    ReadWitnessCopy,
    ReconfigureVm,
    RecordWrites,
    Reserve,
    RetireWitness,
    RunCheckpointJob,
    RunDiskJob,
    SampleWrites,
    SaveVm,
    ShutDownVm,
    StartVm,
    StopVm,
    StorageDecided,
    ToAgent,
    TransferFiles,
    ViewAcked,
    VmStarted,
    VmStopped,
    Welcome,
    WitnessChanged,
    WitnessRetired,
    WitnessStatus,
    WriteWitnessCopy,
)
from protocol.messages.memory_maps import is_map_query
from protocol.messages.validations import InventorySection, Topic
from protocol.names import (
    ClusterId,
    Hold,
    Incarnation,
    NetworkName,
    Term,
    View,
    ViewNumber,
    VmName,
    WitnessState,
    boot_of,
)

FOREVER = float("inf")
NO_CLUSTER = ClusterId("")
UNSOLICITED_SEQ = 0
"""The `seq` of a `Pong` that answers no ping. It is a full report."""

LOST_IN_STALL = "Quorum was lost while this node did not run: turning off all guests."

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
        self.heartbeats.greets_peers = record.follows_full_stop
        wait_s = max(record.timing.grant_expiry_s, record.outlast_s)
        waits_until_s = NEVER if record.follows_full_stop else now + wait_s
        self.views = Views(config.node, incarnation, record.view, waits_until_s)
        cluster = self._cluster_id()
        self.witness_voter = WitnessVoter(
            config.node, incarnation, cluster, record.votes, record.timing
        )
        if record.follows_full_stop:
            self.witness_voter.ended = frozenset(boot_of(member) for _, member in record.members)
        self._retirement = WitnessRetirement(config.node)
        self.db_copy_writer = DbCopyWriter(incarnation)
        self.storage = Storage(incarnation, config.has_local_storage)
        self.vms = VmRegistry()
        self._storage_loss = StorageLoss(self.storage, self.vms)
        self.transfers = Transfers()
        self.checkpoints = CheckpointJobs(self.vms)
        self.attempts = Attempts(
            self.vms, config.memory_bytes, config.limits, self._attempt_context
        )
        self._started_s = now
        self._is_brand_new = is_brand_new(record)
        self._restart_wait = RestartWait(record, now)
        self._leader_term: Term | None = None
        """The term of the leader that welcomed this agent on the current link."""
        self._leader_timeout = FreezeAwareTimeout(now)
        self._grace_since_s = now
        self._lapsed_in_stall_s = NEVER
        """When this process last came out of a stall during which its lease had ended."""
        self._quorum_pending_s = 0.0
        """Replaces a QuorumGraceTime of 0, because a lease can expire although quorum holds."""
        self._keep_s = 0.0
        """The latest `Ping.keep_s`: 0 unless the cluster has compute resiliency."""
        self._is_connected = False
        self.no_carrier: tuple[NetworkName, ...] = ()
        self._reported_witness: WitnessStatus | None = None
        self._last_pong: Pong | None = None
        self._published_lease_s = NO_LEASE
        self._lease_gap_s = 0.0
        self._has_ended = False

    # ---- Entry points

    def inherit(self, ended: Rejoin) -> None:
        """Take over the paused guests of the previous incarnation. Call it before `handle`."""
        self._keep_s = ended.keep_s
        for guest in ended.kept:
            self.vms.inherit(guest)

    def handle(self, event: Event, now: float) -> list[Action]:
        """Apply an event and return the resulting actions. All state changes go through here."""
        if self._has_ended:
            return []
        if self.heartbeats.discount_stall(now):
            self._on_stall(now)
        if type(event) is HeartbeatReceived:
            return self._on_heartbeat(event, now)
        if type(event) is events.GuestObserved:  # comes for every VM on every ping
            return self._on_guest_observed(event, now)
        out = self._address_reports(self._dispatch(event, now))
        if not self.vms.has_guests:
            self._grace_since_s = now
        self._report_witness(out, now)
        self._publish_lease(out, now)
        return out

    def wake_at(self) -> float:
        """Return the time at which the next `Tick` is due, or infinity."""
        if self._has_ended:
            return FOREVER
        return min(
            self.heartbeats.next_send_s,
            self.views.ready_s,
            self._witness_poll_s(),
            self._leader_deadline_s(),
            self._turn_off_deadline_s(),
            self._restart_wait.expires_at_s,
            self.attempts.next_deadline_s() if self.attempts.sides else FOREVER,
        )

    def _on_heartbeat(self, event: HeartbeatReceived, now: float) -> list[Action]:
        message = event.message
        if isinstance(message, Heartbeat):
            may_grant = self.views.may_grant(message.incarnation, now)
            network, waited_s = event.network, event.waited_s
            answers = self.heartbeats.on_heartbeat(network, message, may_grant, now, waited_s)
            if not message.hears_peer and self._has_lost_quorum_in_stall(now):
                return self._address_reports(self._end_incarnation(LOST_IN_STALL))
            return [*answers]
        if not self.heartbeats.on_answer(event.network, message, now):
            return []
        return [self._extend_lease(now)]

    def _dispatch(self, event: Event, now: float) -> Outcome:
        match event:
            case Tick():
                return self._on_tick(now)
            case MessageReceived(message):
                return self._on_message(message, now)
            case events.LinkUp():
                self._forget_leader()
                self._is_connected = True
                self._reported_witness = self.witness_voter.status(now)
                return [SendToCoordinator(self._hello(now))]
            case events.LinkDown():
                self._forget_leader()
                self.db_copy_writer.on_link_lost()
                self._is_connected = False
                return []
            case events.CarrierChanged(no_carrier):
                self.no_carrier = no_carrier
                return []
            case events.WitnessRead() | events.WitnessWritten() | events.WitnessFailed():
                if self._retirement.awaits(event):
                    return self._on_retirement_result(event, now)
                return self._on_witness_event(event, now) + self._start_retirement(now)
            case events.DbCopyStored() | events.DbCopyFetched() | events.DbCopyFailed():
                return [*self.db_copy_writer.on_result(event, now)]
            case events.VmCreated(vm):
                return self.vms.on_created(vm)
            case events.VmFailed():
                return self.attempts.on_vm_failed(event, now)
            case events.VmDestroyed(vm):
                return [*self.vms.on_destroyed(vm), *self.attempts.feed_vm(vm, event, now)]
            case events.ReserveFailed(attempt, reason):
                side = self.attempts.sides.get(attempt)
                reports = [] if side is None else self.vms.on_failed(side.order.vm, reason)
                return [*reports, *self.attempts.feed(attempt, event, now)]
            case events.GuestPaused(vm) | events.GuestIoDrained(vm):
                self.vms.on_paused(event)
                return [
                    *save.on_guest_paused(self.vms, event),
                    *self.checkpoints.on_pause(event),
                    *self.attempts.feed_vm(vm, event, now),
                    *self._report_pause_change(vm, now),
                ]
            case events.PauseFailed(vm):
                return [
                    *save.on_pause_failed(self.vms, event),
                    *self.checkpoints.on_pause(event),
                    *self.attempts.on_pause_failed(event, now),
                ]
            case FileCopyProgress() | FilesCopied() | StepsRan():
                return [*self.transfers.on_event(event)]
            case SpecApplied():
                return live_changes.on_applied(self.vms, event)
            case FreezeEnded():
                return self.checkpoints.on_freeze_ended(event)
            case CheckpointGivenUp():
                return self.checkpoints.on_given_up(event)
            case CheckpointsChanged():
                return self.checkpoints.on_changed(event)
            case StateWritten() | StateNotWritten():
                return save.on_event(self.vms, event)
            case (
                events.VmDiskStalled()
                | events.VmDiskRecovered()
                | events.VmDiskLost()
                | events.VmDiskRequestRejected()
            ):
                # An isolated node is fenced from its disks, which must not end the guests it keeps.
                is_kept = self._keep_s > 0 and now >= self.heartbeats.lease_end_s
                will_reopen = is_kept or self.attempts.has_attempt(event.vm)
                changes = self.vms.on_disk_event(event, will_reopen)
                has_recovered = changes and isinstance(event, events.VmDiskRecovered)
                return [*changes, *self._report_now(now)] if has_recovered else changes
            case events.MirrorProgressed() | events.MirrorSynced() | events.MirrorFailed():
                return storage_move_dispatch.on_event(self.vms, event)
            case events.GuestResumed(vm):
                self.vms.on_resumed(event)
                # Sample the guest now, so that the next report is not stale.
                return [
                    ObserveGuests(),
                    *self.attempts.feed_vm(vm, event, now),
                    *self._report_pause_change(vm, now),
                ]
            case events.GuestObserved() | image_cache.ImageCacheChanged():
                return self.vms.on_observed(event)
            case events.QueryAnswered(answer):
                return [SendToCoordinator(answer)]
            case HeartbeatReceived():
                return [*self._on_heartbeat(event, now)]
            case _ if isinstance(event, DiskEvent):
                out: Outcome = [*self.storage.on_event(event)]
                return out + self._storage_loss.update(self.record.timing, now)
            case _:
                return self.attempts.feed(event.attempt, event, now)

    def _on_tick(self, now: float) -> Outcome:
        """Handle all due timers.

        Expiry is checked before anything is sent, as the process may have been suspended.
        """
        timing = self.record.timing
        self._quorum_pending_s = 0.0 if timing.grace_s else self._time_to_confirm_loss_s(now)
        if now >= self._turn_off_deadline_s():
            # Turning the guest off is safe even if the source has requested a commit: the target
            # runs it only after the commit, which this does not affect, and the coordinator sees
            # that this incarnation is gone.
            no_quorum = f"No quorum for {self._grace_s:g} s: turning off all guests."
            return self._end_incarnation(no_quorum)
        out: Outcome = [*self._adopt_view_if_ready(now), *self.heartbeats.send_due(now)]
        out += self._persist(self._restart_wait.drop_if_expired(self.record, now))
        if now >= self._witness_poll_s():
            out += self.witness_voter.poll(now, self.heartbeats.snapshot(now))
            self.heartbeats.hold_witness(self.witness_voter.usable_until_s, now)
        out += self._check_leader_timeout(now)
        out += self._storage_loss.update(timing, now)
        for attempt in self.attempts.overdue(now):
            out += self.attempts.feed(attempt, DeadlinePassed(), now)
        if self.attempts.sides:
            out += self.attempts.on_routes(self.heartbeats.routes(now), now)
        return out

    # ---- Coordinator messages

    def _on_message(self, message: ToAgent, now: float) -> Outcome:
        match message:
            case HelloRejected(reason):
                return [Log("warning", reason), CloseLink(reason)]
        if refused := check_authority(message, self.record, self.incarnation, self._leader_term):
            note = Log("warning", refused.reason)
            return self._disconnect(refused.reason) if refused.disconnect else [note]
        self._leader_timeout.since_s = now
        match message:
            case Welcome():
                return self._on_welcome(message, now)
            case ProposeView(term=term, view=view):
                return self._on_view_proposed(term, view, now)
            case Ping(seq=seq):
                self._keep_s = message.keep_s
                self.witness_voter.set_resource_failed(message.witness_failed, now)
                pong = SendToCoordinator(self._pong(seq, now, message.accepts_delta))
                again = self._resend_storage_reports() if seq % REPORT_EVERY_PINGS == 0 else []
                return [pong, *([ObserveGuests()] if self.vms.vms else []), *again]
            case StartVm(vm=vm, epoch=epoch, spec=spec):
                resumed = self.vms.resume_kept(vm, epoch, message.kept_epoch)
                started = resumed or self.attempts.start(vm, epoch, spec, now)
                return [*started, *self._report_pause_change(vm, now)]
            case StopVm(vm=vm, epoch=epoch):
                return self.attempts.stop(vm, epoch, now)
            case TransferFiles() | CancelTransfer() | RunDiskJob():
                return [*self.transfers.on_order(message)]
            case RunCheckpointJob():
                return self.checkpoints.on_order(message, self.attempts.is_migrating(message.vm))
            case DropCheckpoints():
                return self.checkpoints.on_drop(message)
            case SaveVm() | DropState():
                return save.on_order(self.vms, message, self.attempts.is_migrating(message.vm))
            case ReconfigureVm():
                return live_changes.on_order(self.vms, message)
            case PauseVm() | ShutDownVm():
                return power.on_order(self.vms, message, self.attempts.is_migrating(message.vm))
            case Reserve():
                return self.attempts.reserve(message, now)
            case Migrate():
                return self.attempts.migrate(message, now)
            case Decided():
                out = self.attempts.on_decision(message, now)
                return [*out, *storage_move_dispatch.drop_outdated(self.vms, message.vm)]
            case _ if isinstance(message, AgentQuery):
                return self._answer_query(message)
            case Arbitrate(cluster=cluster, votes=votes):
                self.witness_voter.request_acquire(votes, cluster, now, message.leaving)
                return []
            case RetireWitness():
                self._retirement.on_order(message, now)
                return self._start_retirement(now)
            case WriteWitnessCopy() | ReadWitnessCopy():
                return [*self.db_copy_writer.on_message(message, self.witness_voter, now)]
            case Evicted(cluster=cluster):
                reason = f"Node {self.config.node} was evicted from cluster {cluster}."
                return [*self._persist(evicted_record(self.record)), *self._end_incarnation(reason)]
            case FailVm(vm=vm) if self.attempts.is_migrating(vm):
                return [Log("warning", f"Ignoring the order to fail {vm}: it is being migrated.")]
            case FailVm(vm=vm, epoch=epoch):
                return self.attempts.stop(vm, epoch, now, "The coordinator marked it as failed.")
            case MoveStorage() | StorageDecided():
                return storage_move_dispatch.on_order(self.vms, message)
            case _:
                return [*self.storage.on_order(message)]

    def _on_welcome(self, welcome: Welcome, now: float) -> Outcome:
        """Accept a leader. The same leader may repeat `Welcome` to change only the timing."""
        record = self._restart_wait.apply_timing(self.record, welcome.timing, now)
        record = replace(record, cluster=welcome.cluster, highest_term=welcome.term)
        # A node with no cluster on record may have lost its state folder after granting leases
        # under this timing.
        if now < self.views.waits_until_s or self.record.cluster is None:
            self.views.extend_restart_wait(self._started_s + welcome.timing.grant_expiry_s)
        if welcome.timing != self.record.timing and self.views.adopted is not None:
            view = self.views.adopted
            self.heartbeats.adopt_view(view, welcome.cluster, welcome.timing, now)
        self.witness_voter.timing = welcome.timing
        out = self._persist(record)
        if welcome.term != self._leader_term:
            self._forget_leader()
            self._leader_term = welcome.term
            out += self.attempts.feed_all(LeaderConnected(), now)
            out += self._resend_storage_reports()
        return out

    def _resend_storage_reports(self) -> Outcome:
        return [*self.storage.on_welcome(), *storage_move_dispatch.repeat_reports(self.vms)]

    def _leader_deadline_s(self) -> float:
        """Return when the leader times out, or infinity if no leader has welcomed this agent."""
        if self._leader_term is None:
            return FOREVER
        return self._leader_timeout.since_s + leader_timeout_s(self.record.timing)

    def _check_leader_timeout(self, now: float) -> Outcome:
        if not self._leader_timeout.has_expired(
            self._leader_deadline_s(), now, self.record.timing.delay_s
        ):
            return []
        silent_s = leader_timeout_s(self.record.timing)
        return self._disconnect(
            f"No message from the leader of term {self._leader_term} for {silent_s:g} s."
        )

    def _disconnect(self, reason: str) -> Outcome:
        self._forget_leader()
        return [Log("warning", reason), CloseLink(reason)]

    def _forget_leader(self) -> None:
        self._leader_term = None
        self.views.drop_pending()

    @property
    def has_leader(self) -> bool:
        return self._leader_term is not None

    # ---- Views and lease

    def _on_view_proposed(self, term: Term, view: View, now: float) -> Outcome:
        verdict = self.views.propose(term, view, self.heartbeats.grants, self._is_brand_new)
        match verdict:
            case Verdict.PENDING:
                return self._adopt_view_if_ready(now)
            case Verdict.ADOPTED:
                return [SendToCoordinator(self._view_acked())]
            case Verdict.LEFT_OUT | Verdict.NOT_IN_YET:
                # A leader sends a view only to its members and to those it removed. So this
                # incarnation was in a committed view, even if it was never notified of that.
                reason = f"View {view.number} excludes {self.incarnation}."
                return self._end_incarnation(reason, keeps_guests=self._keep_s > 0)
            case Verdict.DIFFERS:
                return [
                    Log("error", f"View {view.number} differs from the one that was acknowledged.")
                ]
            case Verdict.OLD:
                return []

    def _adopt_view_if_ready(self, now: float) -> Outcome:
        view = self.views.adopt_if_ready(now)
        if view is None:
            return []
        self.heartbeats.grants.drop_expired(now)
        self.witness_voter.adopt_view(view, self._cluster_id(), now)
        self.heartbeats.witness_held_until_s = self.witness_voter.usable_until_s
        self.heartbeats.adopt_view(view, self._cluster_id(), self.record.timing, now)
        if self._has_lost_quorum_in_stall(now):
            return self._end_incarnation(LOST_IN_STALL)
        record = replace(
            self.record,
            view=view.number,
            votes=view.votes,
            members=tuple((member.node, member.incarnation) for member in view.members),
            follows_full_stop=False,  # grants begin with the first view
        )
        names = ", ".join(member.node for member in view.members)
        note = Log("info", f"Adopted view {view.number}: {names}.")
        actions = [*self._persist(record), *self.storage.adopt_view(view), note]
        return [*actions, SendToCoordinator(self._view_acked()), *self.attempts.on_view(view, now)]

    def _turn_off_deadline_s(self) -> float:
        """Return when guests that are paused for lack of a lease are turned off.

        A node without guests has no such deadline and waits for quorum indefinitely.
        """
        if not self.vms.has_guests:
            return FOREVER
        return max(self.heartbeats.lease_end_s, self._grace_since_s) + self._grace_s

    @property
    def _grace_s(self) -> float:
        return max(self.record.timing.grace_s, self._quorum_pending_s, self._keep_s)

    def _time_to_confirm_loss_s(self, now: float) -> float:
        """Return how long after the end of its lease the node knows that it has no quorum.

        Grants under new votes take a heartbeat. If the nodes that it hears have quorum with the
        witness, one of them may still acquire that.
        """
        timing = self.record.timing
        arbitration_s = timing.witness_hold_s + timing.arbitration_max_s
        return arbitration_s if self._reaches_quorum(now) else timing.delay_s

    def _reaches_quorum(self, now: float) -> bool:
        view = self.views.adopted
        if view is None:
            return False
        nodes = {self.config.node, *self.heartbeats.snapshot(now).reachable}
        votes = sum(count for node, count in view.votes.votes if node in nodes)
        witness = self.witness_voter.status(now)
        # A stall also times out the connection to a witness that works.
        is_excused = self.heartbeats.lease_end_s <= self._lapsed_in_stall_s
        if witness is not None and (is_excused or witness.state is not WitnessState.UNREACHABLE):
            votes += view.votes.witness_votes
        return votes >= view.votes.needed

    def _on_stall(self, now: float) -> None:
        """Restart a grace period that would end before the peers have had time to answer."""
        if self.heartbeats.next_send_s < self.heartbeats.lease_end_s <= now:
            self._lapsed_in_stall_s = now
        if self._turn_off_deadline_s() < now + self.record.timing.grant_s:
            self._grace_since_s = now

    def _has_lost_quorum_in_stall(self, now: float) -> bool:
        """Return whether this node hung while the peers that it needs ran and gave it up.

        Peers that stalled with it keep its routes up. The others have timed them out or restarted.
        """
        timing = self.record.timing
        if timing.grace_s or self._keep_s or not self.vms.has_guests:
            return False
        is_resuming = now < self._lapsed_in_stall_s + timing.grant_s
        return is_resuming and not self._reaches_quorum(now)

    def _end_incarnation(self, reason: str, keeps_guests: bool = False) -> Outcome:
        self._has_ended = True
        guests = self.vms.guests_to_keep() if keeps_guests else []
        kept = tuple(guest for guest in guests if not self.attempts.is_receiving(guest.vm))
        out: Outcome = [SetLease(NO_LEASE), Log("warning", reason)]
        for guest in kept:
            out += [SetHolds(guest.vm, guest.epoch, guest.holds), SetThrottle(guest.vm, 0.0)]
        return [*out, Rejoin(reason, kept, self._keep_s if kept else 0.0)]

    def _publish_lease(self, out: list[Action], now: float) -> None:
        if self.heartbeats.lease_end_s > self._published_lease_s and not self._has_ended:
            out.append(self._extend_lease(now))

    def _extend_lease(self, now: float) -> SetLease:
        end_s = self.heartbeats.lease_end_s
        if NO_LEASE < self._published_lease_s < now and self.vms.has_guests:
            self._lease_gap_s += min(now, end_s) - self._published_lease_s
        self._published_lease_s = end_s
        return SetLease(end_s)

    def _persist(self, record: NodeRecord) -> Outcome:
        if record == self.record:
            return []
        self.record = record
        return [Persist(record)]

    # ---- Witness

    def _witness_poll_s(self) -> float:
        """The I/O layer runs one operation at a time, so voter and retirement take turns."""
        return FOREVER if self._retirement.in_flight else self.witness_voter.next_s

    def _start_retirement(self, now: float) -> Outcome:
        return [] if self.witness_voter.is_busy else [*self._retirement.start_if_due(now)]

    def _on_retirement_result(self, event: WitnessEvent, now: float) -> Outcome:
        step = self._retirement.on_result(event, self.record.timing, now)
        if isinstance(step, WitnessRetired):
            return [SendToCoordinator(step)]
        return [] if step is None else [step]

    def _on_witness_event(self, event: WitnessEvent, now: float) -> Outcome:
        view, reason = self.views.adopted, ""
        has_acknowledged = view is None or self.witness_voter.has_acknowledged(view)
        match event:
            case events.WitnessRead():
                reason = self.witness_voter.on_read(event, now)
            case events.WitnessFailed():
                reason = self.witness_voter.on_failed(event, now)
            case events.WitnessWritten():
                self.witness_voter.on_written(event, now)
        self.heartbeats.hold_witness(self.witness_voter.usable_until_s, now)
        if reason:
            return [Log("warning", f"The witness cannot be used: {reason}.")]
        if view is not None and not has_acknowledged and self.witness_voter.has_acknowledged(view):
            return [SendToCoordinator(self._view_acked())] if self._leader_term is not None else []
        return []

    def _report_witness(self, out: list[Action], now: float) -> None:
        """Report a changed witness status to the connected coordinator, even before its
        `Welcome`.
        """
        status = self.witness_voter.status(now)
        if (
            self._has_ended
            or not self._is_connected
            or status is None
            or status == self._reported_witness
        ):
            return
        self._reported_witness = status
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
            self.vms.reports(now < self.heartbeats.lease_end_s, self.attempts.awaited_sources()),
            self.attempts.reports(),
            self.witness_voter.status(now),
            self.config.prevents_quorum,
            self.config.switches,
            self.config.certificate,
            self.config.processor,
            self._installation(),
            self.config.linux_problem,
            has_local_storage=self.config.has_local_storage,
            machine_types=self.config.machine_types,
            follows_full_stop=self.record.follows_full_stop,
        )

    def _on_guest_observed(self, event: events.GuestObserved, now: float) -> list[Action]:
        """Report a guest that has become ready at once, because its clients wait for that."""
        becomes_ready = self.vms.becomes_ready(event)
        self.vms.on_observed(event)
        return self._report_now(now) if becomes_ready else []

    def _report_pause_change(self, vm: VmName, now: float) -> list[Action]:
        """Guests that stop or resume together would otherwise be up to a ping apart."""
        return self._report_now(now) if power.take_pause_change(self.vms, vm) else []

    def _report_now(self, now: float) -> list[Action]:
        """Send a Pong without a Ping, so that no read shows the last one's state for longer."""
        last = self._last_pong
        if last is None or last.term != self.record.highest_term:
            return []
        return [SendToCoordinator(self._pong(UNSOLICITED_SEQ, now))]

    def _pong(self, seq: int, now: float, accepts_delta: bool = False) -> Pong:
        lease_s = max(0.0, self.heartbeats.lease_end_s - now)
        pong = Pong(
            self._cluster_id(),
            self.record.highest_term,
            self.incarnation,
            seq,
            self.views.number if self.views.adopted is not None else ViewNumber(0),
            lease_s,
            self.heartbeats.routes(now),
            self.vms.reports(lease_s > 0.0, self.attempts.awaited_sources()),
            self.witness_voter.status(now),
            self.vms.cached_images,
            no_carrier=self.no_carrier,
            lease_gap_s=self._lease_gap_s if lease_s else 0.0,
            linux_tracking=self.config.linux_tracking,
        )
        self._lease_gap_s -= pong.lease_gap_s
        previous, self._last_pong = self._last_pong, pong
        return as_delta(pong, previous if accepts_delta else None)

    def _view_acked(self) -> ViewAcked:
        view = self.views.adopted
        assert view is not None, "only an adopted view is acknowledged"
        with_witness = self.witness_voter.has_acknowledged(view)
        term = self.record.highest_term
        return ViewAcked(self._cluster_id(), term, self.incarnation, view.number, with_witness)

    def _witness_changed(self, status: WitnessStatus) -> WitnessChanged:
        return WitnessChanged(
            self._cluster_id(), self.record.highest_term, self.incarnation, status
        )

    def _vm_report(self, report: Started | Stopped) -> VmStarted | VmStopped:
        """Build the coordinator message for a VM that started or stopped."""
        cluster, term, incarnation = self._cluster_id(), self.record.highest_term, self.incarnation
        match report:
            case Started(vm, epoch):
                return VmStarted(cluster, term, incarnation, vm, epoch)
            case Stopped(vm, epoch, reason, saved, has_run, powered_off, cause):
                return VmStopped(
                    cluster,
                    term,
                    incarnation,
                    vm,
                    epoch,
                    reason,
                    saved=saved,
                    has_run=has_run,
                    powered_off=powered_off,
                    cause=cause,
                )

    def _attempt_context(self, vm: VmName) -> NodeContext:
        """Return the node state that the migration state machines need."""
        local_vm = self.vms.vms.get(vm)
        return NodeContext(
            self._cluster_id(),
            self.record.highest_term,
            self.incarnation,
            self.has_leader,
            Hold.NONE if local_vm is None else local_vm.holds,
            0 if local_vm is None else local_vm.spec.pages,
            self.config.limits,
            self.config.policies,
            local_vm is not None and bool(local_vm.spec.volumes),
            local_vm is not None and local_vm.spec.has_device_state,
            disk_full="" if local_vm is None else local_vm.disk_full,
        )

    def _address_reports(self, outcome: Outcome) -> list[Action]:
        """Turn VM and disk reports into messages stamped with the cluster, term and incarnation."""
        out: list[Action] = []
        for item in outcome:
            match item:
                case Started() | Stopped():
                    out.append(SendToCoordinator(self._vm_report(item)))
                case _ if isinstance(item, Report):
                    term = self.record.highest_term
                    out.append(
                        SendToCoordinator(
                            with_header(item, self._cluster_id(), term, self.incarnation)
                        )
                    )
                case _:
                    out.append(item)
        return out

    # ---- Queries, which are answered even if the node is in no cluster

    def _answer_query(self, query: AgentQuery) -> Outcome:
        match query:
            case SampleWrites() if is_map_query(query.request):
                return [memory_map.on_query(query, self.attempts)]
            case SampleWrites():
                is_migrating = self.attempts.is_migrating(query.vm)
                return sampling.on_order(query, self.vms, self.config, is_migrating)
            case RecordWrites():
                return sampling.on_record(query, self.vms, self.attempts.is_migrating(query.vm))
            case ProbeIsos() | ProbeWitness() | ReadRecording():
                return [query]
            case ChangeInstallation():
                return self._change_installation(query)
        seen = tuple(
            disk_state.seen
            for disk_state in self.storage.disks.values()
            if disk_state.seen is not None
        )
        return [RunMeasurement(query, self.config.node, self._services(), seen, self._used_disks())]

    def _change_installation(self, order: ChangeInstallation) -> Outcome:
        """Change the installation and persist it before replying.

        A cluster member ignores a request to remove the clustering feature.
        """
        before = self._installation()
        keeps_clustering = self.record.cluster is not None and order.clustering is False
        after = before.with_changes(
            None if keeps_clustering else order.clustering,
            dict(order.management),
            order.personality,
        )
        reports = SendToCoordinator(
            InstallationChanged(
                cluster=order.cluster,
                term=order.term,
                incarnation=order.incarnation,
                request=order.request,
                installation=after,
            )
        )
        if after == before:
            return [reports]
        self.record = replace(self.record, installation=after)
        return [Persist(self.record), reports]

    def _used_disks(self) -> frozenset[DiskId]:
        """Return the cluster's disks, including the witness disk."""
        used = {disk for disk, disk_state in self.storage.disks.items() if disk_state.is_used}
        votes = self.record.votes
        if votes is not None and votes.witness is not None:
            used |= {disk for disk in (witness_disk(votes.witness.path),) if disk is not None}
        return frozenset(used)

    def _services(self) -> InventorySection:
        """List this node's ports and its dirty page tracking method."""
        endpoint = self.config.endpoint
        rows = [
            ("heartbeats", f"UDP port {endpoint.heartbeat_port}"),
            ("migrations", f"TCP port {endpoint.migration_port}"),
        ]
        if endpoint.csv_port:
            rows.append(("volumes", f"TCP port {endpoint.csv_port}"))
        return InventorySection(Topic.SERVICES, (*rows, ("dirty pages", self.config.tracker)))
