"""The migration attempts on this node.

These are the active ones, up to the limit that the coordinator sets, and locally aborted ones that
await its decision.
"""

import collections
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from agent.actions import Action, DestroyVm, SendToCoordinator, SetHolds
from agent.config import Limits
from agent.migration import source, source_states, target, target_states
from agent.migration.context import LeaderHeard, NodeContext, VmLost, carried_out, gave_up
from agent.migration.postcopy.events import LoseVm, PeerLeft, Superseded
from agent.vm.registry import Outcome, Phase, Vms
from protocol.messages import AttemptReport, Decided, Ended, Migrate, Reserve
from protocol.names import AttemptId, Decision, Epoch, Step, View, VmName, VmSpec

ENDED_MAX = 64
"""How many finished attempts are remembered for repeated orders.

The coordinator asks for one at a time.
"""


@dataclass(slots=True)
class SourceSide:
    """An attempt in which this node is the source."""

    order: Migrate
    state: source_states.State


@dataclass(slots=True)
class TargetSide:
    """An attempt in which this node is the target."""

    order: Reserve
    state: target_states.State


Side = SourceSide | TargetSide

Awaited = (
    source_states.Pausing
    | source_states.Draining
    | source_states.SendingLast
    | source_states.Digesting
    | source_states.AwaitingState
    | source_states.OpeningStorage
    | source_states.Deciding
    | target_states.Gathering
    | target_states.Preparing
    | target_states.Opening
    | target_states.Prepared
    | target_states.Resuming
)
"""The states in which a paused guest waits for this side or for the decision.

A post-copy target enters some of them just before the pause. `Receiving` has its own flag for this.
"""


@dataclass(frozen=True, slots=True)
class Memory:
    """The result of a finished attempt. `epoch` is the VM's epoch before the migration."""

    vm: VmName
    epoch: Epoch
    told: Ended

    def is_of(self, decided: Decided) -> bool:
        same = (self.vm, self.epoch + 1, self.told.decision)
        return same == (decided.vm, decided.epoch, decided.decision)


SideEvent = source_states.Event | target_states.Event


@dataclass(frozen=True, slots=True)
class Line:
    """One state transition of an attempt, kept for diagnosing assertion failures."""

    at_s: float
    attempt: AttemptId
    was: str
    event: str
    now: str

    def __str__(self) -> str:
        return f"{self.at_s:10.3f}  attempt {self.attempt}: {self.was} + {self.event} -> {self.now}"


class Attempts:
    """Routes events to each attempt's state machine and applies its actions to the VM registry."""

    def __init__(
        self, vms: Vms, memory_bytes: int, limits: Limits, context: Callable[[VmName], NodeContext]
    ) -> None:
        self.sides: dict[AttemptId, Side] = {}
        self.story: collections.deque[Line] = collections.deque(maxlen=256)
        self._ended: dict[AttemptId, Memory] = {}
        self._vms = vms
        self._memory_bytes = memory_bytes
        self._limits = limits
        self._here = context

    # ---- Coordinator orders

    def reserve(self, order: Reserve, now: float) -> Outcome:
        """Start an attempt as the target (S3).

        If that is impossible the attempt is aborted locally, and the failure is reported until the
        coordinator aborts it too.
        """
        if self._is_known(order):
            return self._told_again(order.attempt, now)
        context = self._here(order.vm)
        if reason := self._why_no_place(order):
            told = gave_up(order, context, Step.RESERVE, reason)
            self.sides[order.attempt] = TargetSide(order, target_states.GivenUp(told, cleared=True))
            return [SendToCoordinator(told)]
        self._vms.reserve(order.vm, order.epoch, order.spec)
        state, actions = target.begin(order, context)
        self.sides[order.attempt] = TargetSide(order, state)
        return list(actions)

    def migrate(self, order: Migrate, now: float) -> Outcome:
        """Start an attempt as the source (S4). Failures are handled as in `reserve`."""
        if self._is_known(order):
            return self._told_again(order.attempt, now)
        context = self._here(order.vm)
        if reason := self._why_no_start(order) or context.policies.why_not(order.policy):
            told = gave_up(order, context, Step.CONNECT, reason)
            # This attempt must not pause or resume a VM that is absent or belongs to another
            # attempt.
            lost = order.vm not in self._vms.vms or self.moves(order.vm)
            self.sides[order.attempt] = SourceSide(order, source_states.GivenUp(told, lost))
            return [SendToCoordinator(told)]
        self._vms.see(order.vm, order.epoch)
        state, actions = source.begin(order, context)
        self.sides[order.attempt] = SourceSide(order, state)
        return list(actions)

    def decided(self, decided: Decided, now: float) -> Outcome:
        """Apply the coordinator's decision.

        One for an unknown or finished attempt is acknowledged.
        """
        if decided.attempt in self.sides:
            return self.feed(decided.attempt, decided, now)
        known = self._ended.get(decided.attempt)
        if known is not None and known.is_of(decided):
            return self._told_again(decided.attempt, now)
        vm = self._vms.vms.get(decided.vm)
        is_source = vm is not None and vm.phase is Phase.HERE
        context = self._here(decided.vm)
        stays = is_source == (decided.decision is Decision.ABORTED)
        ended = carried_out(decided, context, stays)
        self._remember(Memory(decided.vm, Epoch(decided.epoch - 1), ended))
        if vm is None or not ended.is_source or decided.epoch <= vm.epoch or self.moves(vm.vm):
            return [SendToCoordinator(ended)]
        return [
            *self._carried([SetHolds(vm.vm, decided.epoch, vm.holds)]),
            SendToCoordinator(ended),
        ]

    def _why_no_place(self, order: Reserve) -> str | None:
        if self._vms.is_stale(order.vm, order.epoch):
            return f"Epoch {order.epoch} of {order.vm} is stale: this node has seen a newer one."
        if busy := self._busy(order.at_once):
            return f"This node is busy with attempt {busy}; try again when it has ended."
        if order.vm in self._vms.vms:
            return (
                f"This node still has an instance of {order.vm}; try again when it has been "
                "removed."
            )
        free = self._memory_bytes - sum(vm.spec.memory_bytes for vm in self._vms.vms.values())
        if order.spec.memory_bytes > free:
            return (
                f"{order.vm} needs {order.spec.memory_bytes} bytes of memory, but this node has "
                f"only {free} free."
            )
        return None

    def _why_no_start(self, order: Migrate) -> str | None:
        vm = self._vms.vms.get(order.vm)
        if self._vms.is_stale(order.vm, order.epoch):
            return f"Epoch {order.epoch} of {order.vm} is stale: this node has seen a newer one."
        if busy := self._busy(order.at_once):
            return f"This node is busy with attempt {busy}; try again when it has ended."
        if self.moves(order.vm):
            return f"Another attempt is migrating {order.vm}; try again when it has ended."
        if vm is not None and vm.saving:
            return f"{order.vm} is being saved; wait for that, start it again and then migrate it."
        if vm is None or vm.phase is not Phase.HERE or vm.epoch != order.epoch:
            return f"This node has no instance of {order.vm} at epoch {order.epoch} to migrate."
        return None

    def _busy(self, at_once: int) -> AttemptId | None:
        """Return the oldest active attempt if all migration slots are in use, otherwise None."""
        moving = [attempt for attempt, side in self.sides.items() if _is_moving(side)]
        return moving[0] if len(moving) >= max(at_once, 1) else None

    def moves(self, vm: VmName) -> bool:
        """Return whether the VM belongs to an attempt that has not been aborted locally."""
        return any(side.order.vm == vm and _is_moving(side) for side in self.sides.values())

    @property
    def are_awaited(self) -> bool:
        """Whether a guest is paused for one of the attempts, or is about to be."""
        return any(_is_awaited(side) for side in self.sides.values())

    # ---- Events

    def feed(self, attempt: AttemptId, event: SideEvent, now: float) -> Outcome:
        """Pass an event to one attempt. Events for a finished attempt are ignored."""
        side = self.sides.get(attempt)
        if side is None:
            return []
        context, was = self._here(side.order.vm), side.state
        actions: Iterable[Action]
        try:
            match side:
                case SourceSide(order, state):
                    assert isinstance(event, source_states.Event)
                    side.state, actions = source.step(state, event, order, context, now)
                case TargetSide(order, place):
                    assert isinstance(event, target_states.Event)
                    side.state, actions = target.step(place, event, order, context, now)
        except AssertionError as bug:
            bug.add_note("\n".join(map(str, self.story)))
            raise
        self._write_down(now, attempt, was, event, side.state)
        if isinstance(side.state, source_states.Done | target_states.Done):
            del self.sides[attempt]
            self._remember(Memory(side.order.vm, side.order.epoch, side.state.ended))
        return self._carried(actions)

    def feed_vm(self, vm: VmName, event: SideEvent, now: float) -> Outcome:
        """Pass a VM's event to every open attempt for that VM."""
        attempts = [attempt for attempt, side in self.sides.items() if side.order.vm == vm]
        return [action for attempt in attempts for action in self.feed(attempt, event, now)]

    def start(self, vm: VmName, epoch: Epoch, spec: VmSpec, now: float) -> Outcome:
        """Start a VM on this node, and stop serving post-copy pages of its older epochs."""
        over = [
            attempt
            for attempt, side in self.sides.items()
            if side.order.vm == vm and epoch > side.order.epoch + 1
        ]
        out = [action for each in over for action in self.feed(each, Superseded(), now)]
        return [*out, *self._vms.start(vm, epoch, spec, self.moves(vm))]

    def stop(self, vm: VmName, epoch: Epoch, now: float, failure: str = "") -> Outcome:
        """Stop a VM on this node and notify its attempts."""
        out = self._vms.stop(vm, epoch, failure)
        if any(isinstance(action, DestroyVm) for action in out):
            reason = f"{vm} is being stopped at epoch {epoch}."
            out += self.feed_vm(vm, VmLost(reason), now)
        return out

    def vm_failed(self, vm: VmName, reason: str, now: float) -> Outcome:
        if self._vms.is_leaving(vm):
            return []  # already being destroyed; VmDestroyed follows
        return [*self._vms.failed(vm, reason), *self.feed_vm(vm, VmLost(reason), now)]

    def live_by(self, view: View, now: float) -> Outcome:
        """Notify the attempts whose peer is not in the new view."""
        out: Outcome = []
        members = {member.incarnation for member in view.members}
        for attempt, side in list(self.sides.items()):
            peer = side.order.target if isinstance(side, SourceSide) else side.order.source
            if peer.incarnation not in members:
                reason = f"node {peer.node} was removed from the cluster."
                out += self.feed(attempt, PeerLeft(reason), now)
        return out

    def feed_all(self, event: SideEvent, now: float) -> Outcome:
        return [action for attempt in list(self.sides) for action in self.feed(attempt, event, now)]

    def _told_again(self, attempt: AttemptId, now: float) -> Outcome:
        if attempt in self.sides:
            return self.feed(attempt, LeaderHeard(), now)
        ended = self._ended[attempt].told
        return [SendToCoordinator(replace(ended, term=self._here(VmName("")).term))]

    def _is_known(self, order: Reserve | Migrate) -> bool:
        """Return whether this attempt has already started on this node.

        A finished attempt is never ordered again in a later term. If that appears to happen, the
        store was restored from a backup and has reused the id.
        """
        if order.attempt in self.sides:
            return True
        ended = self._ended.get(order.attempt)
        if ended is not None and ended.told.term < order.term:
            del self._ended[order.attempt]
        return order.attempt in self._ended

    def _carried(self, actions: Iterable[Action]) -> Outcome:
        out: Outcome = []
        for action in actions:
            if isinstance(action, LoseVm):
                out += self._vms.lose(action.vm, action.epoch, action.reason)
                continue
            out.append(action)
            if isinstance(action, SetHolds | DestroyVm):
                out += self._vms.carry(action)
        return out

    def _remember(self, ended: Memory) -> None:
        self._ended[ended.told.attempt] = ended
        if len(self._ended) > ENDED_MAX:
            del self._ended[next(iter(self._ended))]

    def _write_down(
        self, now: float, attempt: AttemptId, was: object, event: object, state: object
    ) -> None:
        names = (type(was).__name__, type(event).__name__, type(state).__name__)
        self.story.append(Line(now, attempt, *names))

    # ---- Deadlines and reports

    def next_deadline_s(self) -> float:
        return min((self._deadline_s(side) for side in self.sides.values()), default=float("inf"))

    def overdue(self, now: float) -> list[AttemptId]:
        return [attempt for attempt, side in self.sides.items() if self._deadline_s(side) <= now]

    def _deadline_s(self, side: Side) -> float:
        match side:
            case SourceSide(state=state):
                return source_states.deadline_s(state, self._limits)
            case TargetSide(state=place):
                return target_states.deadline_s(place, self._limits)

    def reports(self) -> tuple[AttemptReport, ...]:
        return tuple(
            AttemptReport(
                attempt,
                side.order.vm,
                side.order.epoch,
                isinstance(side, SourceSide),
                _step_of(side),
                isinstance(side.state, source_states.AfterConsent),
            )
            for attempt, side in sorted(self.sides.items())
        )


def _is_awaited(side: Side) -> bool:
    if isinstance(side.state, target_states.Receiving):
        return side.state.is_awaited
    return isinstance(side.state, Awaited)


def _is_moving(side: Side) -> bool:
    return not isinstance(side.state, source_states.GivenUp | target_states.GivenUp)


def _step_of(side: Side) -> Step:
    match side:
        case SourceSide(state=state):
            return source_states.step_of(state)
        case TargetSide(state=place):
            return target_states.step_of(place)
