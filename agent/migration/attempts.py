"""The migration attempts on this node.

These are the active ones, up to the limit that the coordinator sets, and locally aborted ones that
await its decision.
"""

import collections
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from agent.actions import Action, DestroyVm, ObserveGuests, SendToCoordinator, SetHolds
from agent.config import Limits
from agent.events import GuestResumed, PauseFailed, RoundArrived, VmFailed
from agent.migration import source, source_states, target, target_states
from agent.migration.context import LeaderConnected, NodeContext, VmLost, build_ended, build_gave_up
from agent.migration.postcopy.events import LoseVm, PeerLeft, Superseded
from agent.migration.postcopy.target import is_guest_stalled
from agent.migration.precopy import network_to_leave
from agent.migration.reconnect_events import ConnectionBroken
from agent.vm.registry import Outcome, Phase, VmRegistry
from protocol.messages import AttemptReport, Decided, Ended, Migrate, Reserve, RouteReport
from protocol.names import AttemptId, Decision, Epoch, Hold, NetworkName, Step, View, VmName, VmSpec

ENDED_MAX = 64
"""How many finished attempts are remembered for repeated orders.

The coordinator asks for one at a time.
"""


@dataclass(slots=True)
class SourceSide:
    """An attempt in which this node is the source."""

    order: Migrate
    state: source_states.State
    up_networks: frozenset[NetworkName] = frozenset()
    """The networks on which heartbeats reached the target when last checked."""


@dataclass(slots=True)
class TargetSide:
    """An attempt in which this node is the target."""

    order: Reserve
    state: target_states.State
    arrived_digest: bytes = b""


Side = SourceSide | TargetSide

BlackoutState = (
    source_states.Pausing
    | source_states.Draining
    | source_states.SendingLastPages
    | source_states.Digesting
    | source_states.AwaitingStateAck
    | source_states.OpeningStorage
    | source_states.AwaitingDecision
    | target_states.AwaitingLastPages
    | target_states.OpeningDisksEarly
    | target_states.OpeningDisks
    | target_states.Prepared
    | target_states.Resuming
)
"""The states in which a paused guest waits for this side or for the decision.

A post-copy target enters some of them just before the pause. `Receiving` has its own flag for this.
"""


@dataclass(frozen=True, slots=True)
class FinishedAttempt:
    """The result of a finished attempt. `epoch` is the VM's epoch before the migration."""

    vm: VmName
    epoch: Epoch
    report: Ended

    def matches(self, decided: Decided) -> bool:
        same = (self.vm, self.epoch + 1, self.report.decision)
        return same == (decided.vm, decided.epoch, decided.decision)


SideEvent = source_states.Event | target_states.Event


@dataclass(frozen=True, slots=True)
class TransitionRecord:
    """One state transition of an attempt, kept for diagnosing assertion failures."""

    at_s: float
    attempt: AttemptId
    before: str
    event: str
    after: str

    def __str__(self) -> str:
        return (
            f"{self.at_s:10.3f}  attempt {self.attempt}: {self.before} + {self.event} -> "
            f"{self.after}"
        )


class Attempts:
    """Routes events to each attempt's state machine and applies its actions to the VM registry."""

    def __init__(
        self,
        vms: VmRegistry,
        memory_bytes: int,
        limits: Limits,
        context: Callable[[VmName], NodeContext],
    ) -> None:
        self.sides: dict[AttemptId, Side] = {}
        self.history: collections.deque[TransitionRecord] = collections.deque(maxlen=256)
        self._ended: dict[AttemptId, FinishedAttempt] = {}
        self._vms = vms
        self._memory_bytes = memory_bytes
        self._limits = limits
        self._get_context = context

    # ---- Coordinator orders

    def reserve(self, order: Reserve, now: float) -> Outcome:
        """Start an attempt as the target (S3).

        If that is impossible the attempt is aborted locally, and the failure is reported until the
        coordinator aborts it too.
        """
        if self._is_known(order):
            return self._resend_report(order.attempt, now)
        context = self._get_context(order.vm)
        if reason := self._check_reserve(order):
            report = build_gave_up(order, context, Step.RESERVE, reason)
            self.sides[order.attempt] = TargetSide(
                order, target_states.AbortedLocally(report, cleared=True)
            )
            return [SendToCoordinator(report)]
        self._vms.reserve(order.vm, order.epoch, order.spec, order.is_paused)
        state, actions = target.begin(order, context)
        self.sides[order.attempt] = TargetSide(order, state)
        return list(actions)

    def migrate(self, order: Migrate, now: float) -> Outcome:
        """Start an attempt as the source (S4). Failures are handled as in `reserve`."""
        if self._is_known(order):
            return self._resend_report(order.attempt, now)
        context = self._get_context(order.vm)
        if reason := self._check_migrate(order) or context.policies.why_not(order.policy):
            report = build_gave_up(order, context, Step.CONNECT, reason)
            # This attempt must not pause or resume a VM that is absent or belongs to another
            # attempt.
            lost = order.vm not in self._vms.vms or self.is_migrating(order.vm)
            self.sides[order.attempt] = SourceSide(
                order, source_states.AbortedLocally(report, lost)
            )
            return [SendToCoordinator(report)]
        self._vms.note_epoch(order.vm, order.epoch)
        state, actions = source.begin(order, context)
        self.sides[order.attempt] = SourceSide(order, state)
        return list(actions)

    def on_decision(self, decided: Decided, now: float) -> Outcome:
        """Apply the coordinator's decision.

        One for an unknown or finished attempt is acknowledged.
        """
        self._vms.carry_end_forward(decided.vm, decided.epoch)
        if decided.attempt in self.sides:
            return self.feed(decided.attempt, decided, now)
        known = self._ended.get(decided.attempt)
        if known is not None and known.matches(decided):
            return self._resend_report(decided.attempt, now)
        vm = self._vms.vms.get(decided.vm)
        is_source = vm is not None and vm.phase is Phase.HERE
        context = self._get_context(decided.vm)
        keeps_vm = is_source == (decided.decision is Decision.ABORTED)
        ended = build_ended(decided, context, keeps_vm)
        self._remember(FinishedAttempt(decided.vm, Epoch(decided.epoch - 1), ended))
        if (
            vm is None
            or not ended.is_source
            or decided.epoch <= vm.epoch
            or self.is_migrating(vm.vm)
        ):
            return [SendToCoordinator(ended)]
        return [
            *self._apply_to_vms([SetHolds(vm.vm, decided.epoch, vm.holds)]),
            SendToCoordinator(ended),
        ]

    def _check_reserve(self, order: Reserve) -> str | None:
        if self._vms.is_stale(order.vm, order.epoch):
            return f"Epoch {order.epoch} of {order.vm} is stale: this node has seen a newer one."
        if busy := self._blocking_attempt(order.max_concurrent):
            return f"This node is busy with attempt {busy}; try again when it has ended."
        if order.vm in self._vms.vms:
            return (
                f"This node still has an instance of {order.vm}; try again when it has been "
                "removed."
            )
        # Only the coordinator knows how much more a VM with dynamic memory is assigned.
        free = self._memory_bytes - sum(vm.spec.least_memory_bytes for vm in self._vms.vms.values())
        if (needed := order.spec.least_memory_bytes) > free:
            return f"{order.vm} needs {needed} bytes of memory, but this node has only {free} free."
        return None

    def _check_migrate(self, order: Migrate) -> str | None:
        vm = self._vms.vms.get(order.vm)
        if self._vms.is_stale(order.vm, order.epoch):
            return f"Epoch {order.epoch} of {order.vm} is stale: this node has seen a newer one."
        if busy := self._blocking_attempt(order.max_concurrent):
            return f"This node is busy with attempt {busy}; try again when it has ended."
        if self.is_migrating(order.vm):
            return f"Another attempt is migrating {order.vm}; try again when it has ended."
        if vm is not None and vm.saving:
            return f"{order.vm} is being saved; wait for that, start it again and then migrate it."
        if vm is None or vm.phase is not Phase.HERE or vm.epoch != order.epoch:
            return f"This node has no instance of {order.vm} at epoch {order.epoch} to migrate."
        if vm.disk_full:
            return source.describe_full_disk(order.vm, vm.disk_full)
        return None

    def _blocking_attempt(self, slots: int) -> AttemptId | None:
        """Return the oldest active attempt if all migration slots are in use, otherwise None."""
        active = [attempt for attempt, side in self.sides.items() if _is_active(side)]
        return active[0] if len(active) >= max(slots, 1) else None

    def is_migrating(self, vm: VmName) -> bool:
        """Return whether the VM belongs to an attempt that has not been aborted locally."""
        return any(side.order.vm == vm and _is_active(side) for side in self.sides.values())

    def has_attempt(self, vm: VmName) -> bool:
        """Return whether the VM belongs to an attempt, even one that was aborted locally.

        The target may have opened the disks at the next epoch. They then refuse the source until
        the coordinator's abort gives it that epoch, which takes as long as there is no leader.
        """
        return any(side.order.vm == vm for side in self.sides.values())

    def is_receiving(self, vm: VmName) -> bool:
        """Return whether the VM is migrating to this node, and so may lack pages."""
        sides = (side for side in self.sides.values() if isinstance(side, TargetSide))
        return any(side.order.vm == vm and _is_active(side) for side in sides)

    def awaited_sources(self) -> dict[VmName, str]:
        """Return the source of each post-copy whose guest has long been waiting for a page."""
        return {
            side.order.vm: side.order.source.node
            for side in self.sides.values()
            if isinstance(side, TargetSide) and is_guest_stalled(side.state)
        }

    @property
    def in_blackout(self) -> bool:
        """Whether a guest is paused for one of the attempts, or is about to be."""
        return any(_in_blackout(side) for side in self.sides.values())

    # ---- Events

    def feed(self, attempt: AttemptId, event: SideEvent, now: float) -> Outcome:
        """Pass an event to one attempt. Events for a finished attempt are ignored."""
        side = self.sides.get(attempt)
        if side is None:
            return []
        context, before = self._get_context(side.order.vm), side.state
        actions: Iterable[Action]
        try:
            match side:
                case SourceSide(order, state):
                    assert isinstance(event, source_states.Event)
                    side.state, actions = source.step(state, event, order, context, now)
                case TargetSide(order, target_state):
                    assert isinstance(event, target_states.Event)
                    if order.checks_memory:
                        if isinstance(event, RoundArrived):
                            side.arrived_digest = event.digest
                        context = replace(context, arrived_digest=side.arrived_digest)
                    side.state, actions = target.step(target_state, event, order, context, now)
        except AssertionError as bug:
            bug.add_note("\n".join(map(str, self.history)))
            raise
        self._record_transition(now, attempt, before, event, side.state)
        if isinstance(side.state, source_states.Done | target_states.Done):
            del self.sides[attempt]
            self._remember(FinishedAttempt(side.order.vm, side.order.epoch, side.state.ended))
        out = self._apply_to_vms(actions)
        if isinstance(side.state, target_states.Resuming) and any(map(_stays_paused, out)):
            out += [ObserveGuests(), *self.feed(attempt, GuestResumed(side.order.vm), now)]
        return out

    def feed_vm(self, vm: VmName, event: SideEvent, now: float) -> Outcome:
        """Pass a VM's event to every open attempt for that VM."""
        attempts = [attempt for attempt, side in self.sides.items() if side.order.vm == vm]
        return [action for attempt in attempts for action in self.feed(attempt, event, now)]

    def start(self, vm: VmName, epoch: Epoch, spec: VmSpec, now: float) -> Outcome:
        """Start a VM on this node, and stop serving post-copy pages of its older epochs."""
        superseded = [
            attempt
            for attempt, side in self.sides.items()
            if side.order.vm == vm and epoch > side.order.epoch + 1
        ]
        out = [action for each in superseded for action in self.feed(each, Superseded(), now)]
        return [*out, *self._vms.start(vm, epoch, spec, self.is_migrating(vm))]

    def stop(self, vm: VmName, epoch: Epoch, now: float, failure: str = "") -> Outcome:
        """Stop a VM on this node and notify its attempts."""
        out = self._vms.stop(vm, epoch, failure)
        if any(isinstance(action, DestroyVm) for action in out):
            reason = f"{vm} is being stopped at epoch {epoch}."
            out += self.feed_vm(vm, VmLost(reason), now)
        return out

    def on_vm_failed(self, event: VmFailed, now: float) -> Outcome:
        if self._vms.is_leaving(event.vm):
            return []  # already being destroyed; VmDestroyed follows
        reports = self._vms.on_failed(
            event.vm, event.reason, powered_off=event.powered_off, cause=event.cause
        )
        return [*reports, *self.feed_vm(event.vm, VmLost(event.reason), now)]

    def on_pause_failed(self, event: PauseFailed, now: float) -> Outcome:
        """Notify the attempts that move the VM away. An incoming guest is never paused."""
        attempts = [
            attempt
            for attempt, side in self.sides.items()
            if isinstance(side, SourceSide) and side.order.vm == event.vm
        ]
        return [action for attempt in attempts for action in self.feed(attempt, event, now)]

    def on_view(self, view: View, now: float) -> Outcome:
        """Notify the attempts whose peer is not in the new view."""
        out: Outcome = []
        members = {member.incarnation for member in view.members}
        for attempt, side in list(self.sides.items()):
            peer = side.order.target if isinstance(side, SourceSide) else side.order.source
            if peer.incarnation not in members:
                reason = f"node {peer.node} was removed from the cluster."
                out += self.feed(attempt, PeerLeft(reason), now)
        return out

    def on_routes(self, routes: Sequence[RouteReport], now: float) -> Outcome:
        """Make each pre-copy leave its network when the heartbeats to its target fail there."""
        out: Outcome = []
        for attempt, side in list(self.sides.items()):
            if not isinstance(side, SourceSide):
                continue
            peer = side.order.target.node
            to_peer = [route for route in routes if route.node == peer]
            down = {route.network for route in to_peer if not route.up}
            network = network_to_leave(side.state, side.order, down & side.up_networks, down)
            side.up_networks = frozenset(route.network for route in to_peer if route.up)
            if network is not None and self._limits.resume_grace_s > 0:
                reason = f"{peer} missed its heartbeats on network {network}"
                out += self.feed(attempt, ConnectionBroken(attempt, reason), now)
        return out

    def feed_all(self, event: SideEvent, now: float) -> Outcome:
        return [action for attempt in list(self.sides) for action in self.feed(attempt, event, now)]

    def _resend_report(self, attempt: AttemptId, now: float) -> Outcome:
        if attempt in self.sides:
            return self.feed(attempt, LeaderConnected(), now)
        ended = self._ended[attempt].report
        return [SendToCoordinator(replace(ended, term=self._get_context(VmName("")).term))]

    def _is_known(self, order: Reserve | Migrate) -> bool:
        """Return whether this attempt has already started on this node.

        A finished attempt is never ordered again in a later term. If that appears to happen, the
        store was restored from a backup and has reused the id.
        """
        if order.attempt in self.sides:
            return True
        ended = self._ended.get(order.attempt)
        if ended is not None and ended.report.term < order.term:
            del self._ended[order.attempt]
        return order.attempt in self._ended

    def _apply_to_vms(self, actions: Iterable[Action]) -> Outcome:
        out: Outcome = []
        for action in actions:
            if isinstance(action, LoseVm):
                out += self._vms.fail(action.vm, action.epoch, action.reason)
                continue
            out.append(action)
            if isinstance(action, SetHolds | DestroyVm):
                out += self._vms.apply_migration_action(action)
        return out

    def _remember(self, ended: FinishedAttempt) -> None:
        self._ended[ended.report.attempt] = ended
        if len(self._ended) > ENDED_MAX:
            del self._ended[next(iter(self._ended))]

    def _record_transition(
        self, now: float, attempt: AttemptId, before: object, event: object, state: object
    ) -> None:
        self.history.append(
            TransitionRecord(
                at_s=now,
                attempt=attempt,
                before=type(before).__name__,
                event=type(event).__name__,
                after=type(state).__name__,
            )
        )

    # ---- Deadlines and reports

    def next_deadline_s(self) -> float:
        return min((self._deadline_s(side) for side in self.sides.values()), default=float("inf"))

    def overdue(self, now: float) -> list[AttemptId]:
        return [attempt for attempt, side in self.sides.items() if self._deadline_s(side) <= now]

    def _deadline_s(self, side: Side) -> float:
        match side:
            case SourceSide(state=state):
                return source_states.deadline_s(state, self._limits)
            case TargetSide(state=target_state):
                return target_states.deadline_s(target_state, self._limits)

    def reports(self) -> tuple[AttemptReport, ...]:
        return tuple(
            AttemptReport(
                attempt,
                side.order.vm,
                side.order.epoch,
                isinstance(side, SourceSide),
                _current_step(side),
                isinstance(side.state, source_states.AfterCommitRequest),
            )
            for attempt, side in sorted(self.sides.items())
        )


def _stays_paused(action: object) -> bool:
    """Return whether a migration releases a guest that a user has paused: it will not resume."""
    return isinstance(action, SetHolds) and action.holds is Hold.SUSPEND


def _in_blackout(side: Side) -> bool:
    if isinstance(side.state, target_states.Receiving):
        return side.state.in_blackout
    return isinstance(side.state, BlackoutState)


def _is_active(side: Side) -> bool:
    return not isinstance(side.state, source_states.AbortedLocally | target_states.AbortedLocally)


def _current_step(side: Side) -> Step:
    match side:
        case SourceSide(state=state):
            return source_states.current_step(state)
        case TargetSide(state=target_state):
            return target_states.current_step(target_state)
