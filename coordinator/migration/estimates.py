"""Requests to nodes to sample a guest's writes and predict its migration.

Each result goes to its consumer: an operator, an attempt's record or a drain forecast.
"""

from dataclasses import dataclass, field, replace

from coordinator import preconditions
from coordinator.connectivity.agents import Agent
from coordinator.events import RequestId
from coordinator.groups import processors, vm_checks
from coordinator.groups.placement import best_node
from coordinator.membership.pauses import still_on
from coordinator.migration import admission, options
from coordinator.migration.drain_forecast import DrainForecast
from coordinator.migration.history import rate_limit, way_ahead, written_before
from coordinator.migration.predictions import (
    curve_data,
    forecast_data,
    savings_data,
    spread_data,
)
from coordinator.migration.savings import savings
from coordinator.requests import Accepted, Declined, EstimateDrain, EstimateVm, Unknown
from coordinator.storage.vm import requirements
from coordinator.store.prediction_row import Prediction
from coordinator.store.rows import AttemptRow, VmRow, attempt_key
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, RequestPlan, WriteSet
from protocol.messages import SampleWrites, WayAhead, Window, WritesForecast
from protocol.migration_options import MigrationOptions
from protocol.names import AttemptId, NodeName, VmName

PATIENCE_S = 10.0
"""The time that a node may take in addition to the sampling windows."""

PASSES = 4
ATTEMPT_WINDOW_S = 1.0
DRAIN_WINDOW_S = 0.3
WINDOW_S_LEAST, WINDOW_S_MOST = 1.0, 5.0
"""Bounds of the default sampling window. Only an explicit request samples for longer."""


@dataclass(frozen=True, slots=True)
class Estimate(RequestPlan):
    """Validate an estimate request. The empty transaction only confirms leadership."""

    request: RequestId
    body: EstimateVm | EstimateDrain

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if core_state.cache.cluster is None:
            return Declined(409, "no-cluster", "There is no cluster yet: form one first.")
        body = self.body
        refusal = (
            check_drain(core_state, body.node)
            if isinstance(body, EstimateDrain)
            else check_vm(core_state, body)
        )
        return refusal or WriteSet()


@dataclass(frozen=True, slots=True)
class Foretell(InternalPlan):
    """Store a prediction that arrived after its attempt ended."""

    attempt: AttemptId
    predicted: Prediction

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.attempts.get(self.attempt)
        if row is None or row.predicted is not None:
            return None
        told = replace(row, predicted=self.predicted)
        return WriteSet(puts=((attempt_key(row.id), told.data()),))


@dataclass(frozen=True, slots=True)
class ForAttempt:
    attempt: AttemptId


@dataclass(frozen=True, slots=True)
class ForOperator:
    request: RequestId
    target: NodeName | None


@dataclass(frozen=True, slots=True)
class ForDrain:
    request: RequestId


@dataclass(frozen=True, slots=True)
class Asked:
    """A sampling request that the node has not answered yet."""

    why: ForAttempt | ForOperator | ForDrain
    vm: VmName
    node: NodeName
    way: WayAhead
    until: float


@dataclass(frozen=True, slots=True)
class Watched:
    """A VM's latest samples, and the id of the first attempt after them."""

    windows: tuple[Window, ...]
    since: int


@dataclass(slots=True)
class Estimates:
    """The pending sampling requests and the latest samples of each VM."""

    context: CoreContext
    asked: dict[int, Asked] = field(default_factory=dict)
    drains: dict[RequestId, DrainForecast] = field(default_factory=dict)
    watched: dict[VmName, Watched] = field(default_factory=dict)
    number: int = 0

    # ---- Requests

    def attempt_opened(self, row: AttemptRow) -> None:
        """Sample the guest while the target reserves memory, so that sampling adds no delay."""
        vm = self.context.state.cache.vms.get(row.vm)
        if not self.context.state.config.forecasts or vm is None:
            return
        way = self._way(vm, row.target, row.travel)
        policies = (row.policy or self.context.state.config.policy,)
        self._ask(ForAttempt(row.id), vm, way, policies, row.travel, ATTEMPT_WINDOW_S)

    def begin(self, plan: Estimate) -> None:
        """Start an estimate that has passed its checks."""
        state, body = self.context.state, plan.body
        if isinstance(body, EstimateDrain):
            self._begin_drain(plan.request, body)
            return
        vm = state.cache.vms[body.vm]
        target = body.target or placed(state, vm)
        travel = options.limited(
            state, options.chosen(state.cache, body.travel), *_some(vm, target)
        )
        policies = (body.policy,) if body.policy else ()
        way, why = self._way(vm, target, travel), ForOperator(plan.request, target)
        longest_s = body.window_s or _first_pass_s(vm, way, travel)
        if not self._ask(why, vm, way, policies, travel, longest_s):
            self.context.answer(plan.request, preconditions.source_away(vm))

    def _begin_drain(self, request: RequestId, body: EstimateDrain) -> None:
        state = self.context.state
        forecast = self.drains[request] = DrainForecast(body.node, options.places(state.cache))
        for name in still_on(state, body.node):
            vm = state.cache.vms[name]
            target = forecast.place(state, vm)
            if target is None:
                continue
            travel = options.limited(state, options.usual(state.cache), *_some(vm, target))
            way, policies = self._way(vm, target, travel), (state.config.policy,)
            if self._ask(ForDrain(request), vm, way, policies, travel, DRAIN_WINDOW_S):
                limit = rate_limit(state, vm.owner, target, travel)
                forecast.wait_for(vm.name, way.setup_s.likely, is_limited=limit > 0)
            else:
                forecast.stays(vm.name, preconditions.source_away(vm).message)
        self._drain_told(request)

    def _way(self, vm: VmRow, target: NodeName | None, travel: MigrationOptions) -> WayAhead:
        state = self.context.state
        way = way_ahead(state, vm.owner, target, vm.spec.memory_bytes, travel)
        return replace(way, savings=savings(state, vm, target, travel))

    def _ask(
        self,
        why: ForAttempt | ForOperator | ForDrain,
        vm: VmRow,
        way: WayAhead,
        policies: tuple[str, ...],
        travel: MigrationOptions,
        longest_s: float,
    ) -> bool:
        """Send a sampling request. Return False if the VM's node is not connected."""
        state = self.context.state
        agent = state.agents.living(vm.owner, vm.owner_incarnation)
        if agent is None:
            return False
        self.number += 1
        until = state.now + PATIENCE_S + PASSES * longest_s
        self.asked[self.number] = Asked(why, vm.name, vm.owner, way, until)
        known = self._known(vm.name)
        to = (self.context.cluster, state.term, agent.incarnation, self.number, vm.name, vm.epoch)
        self.context.send(agent, SampleWrites(*to, policies, way, longest_s, travel, known))
        return True

    def _known(self, vm: VmName) -> tuple[Window, ...]:
        """Return the VM's samples from its last migration or its last estimate, whichever is
        newer.
        """
        if (watched := self.watched.get(vm)) is None:
            return written_before(self.context.state, vm)
        return written_before(self.context.state, vm, watched.since) or watched.windows

    # ---- Results

    def told(self, agent: Agent, message: WritesForecast) -> tuple[AttemptId, Prediction] | None:
        """Deliver a node's forecast.

        If it is for an attempt, return it for the caller to record.
        """
        asked = self.asked.get(message.request)
        if asked is None or asked.vm != message.vm or asked.node != agent.node:
            return None  # sent by another leader, or timed out
        del self.asked[message.request]
        if message.windows and not isinstance(asked.why, ForAttempt):
            since = max(self.context.state.cache.attempts, default=0) + 1
            self.watched[message.vm] = Watched(message.windows, since)
        match asked.why:
            case ForAttempt(attempt):
                prediction = Prediction.of(message, asked.way)
                return None if prediction is None else (attempt, prediction)
            case ForOperator(request, target) if message.reason:
                self.context.answer(request, Declined(409, "not-sampled", message.reason))
            case ForOperator(request, target):
                self.context.answer(request, Accepted(estimate_data(asked, target, message)))
            case ForDrain(request):
                self.drains[request].told(asked.vm, message)
                self._drain_told(request)
        return None

    def _drain_told(self, request: RequestId) -> None:
        forecast = self.drains[request]
        if not forecast.waits:
            del self.drains[request]
            self.context.answer(request, Accepted(forecast.data()))

    def tick(self) -> None:
        """Time out unanswered requests."""
        now = self.context.state.now
        for number, asked in list(self.asked.items()):
            if now < asked.until:
                continue
            del self.asked[number]
            message = (
                f"Node {asked.node} timed out while sampling the writes of {asked.vm}: try again."
            )
            match asked.why:
                case ForOperator(request):
                    self.context.answer(request, Declined(503, "not-sampled", message))
                case ForDrain(request):
                    self.drains[request].stays(asked.vm, message)
                    self._drain_told(request)
                case ForAttempt():
                    pass

    def give_up(self) -> None:
        """Fail all pending requests, because this coordinator lost leadership."""
        message = "The coordinator lost leadership during the estimate: try again."
        waiting = {a.why.request for a in self.asked.values() if isinstance(a.why, ForOperator)}
        for request in sorted({*waiting, *self.drains}):
            self.context.answer(request, Unknown(message))
        self.asked.clear()
        self.drains.clear()
        self.watched.clear()


def _first_pass_s(vm: VmRow, way: WayAhead, travel: MigrationOptions) -> float:
    """Return the default sampling window: the expected length of the first round, within bounds.

    The guest writes for that long before any page is re-sent. A shorter sample must be
    extrapolated.
    """
    speed = way.wire_bytes_per_s.likely
    if travel.rate_bytes_per_s:
        speed = min(speed, travel.rate_bytes_per_s)
    return min(max(vm.spec.memory_bytes / speed, WINDOW_S_LEAST), WINDOW_S_MOST)


# ---- Checks


def check_vm(state: CoreState, body: EstimateVm) -> Declined | None:
    """Check that the VM's migration can be estimated."""
    vm = state.cache.vms.get(body.vm)
    if vm is None:
        return preconditions.unknown_vm(state, body.vm)
    travel = options.chosen(state.cache, body.travel)
    off = admission.check_policy(body.policy) or admission.check_travel(travel)
    if off is not None:
        return off
    if not (vm.on and vm.live) or vm.failed:
        message = f"VM {vm.name} is Offline, so it has no writes to sample: start it first."
        return Declined(409, "vm-off", message)
    if refusal := requirements.check_source(state, vm):
        return refusal
    return None if body.target is None else check_target(state, vm, body.target)


def check_target(state: CoreState, vm: VmRow, target: NodeName) -> Declined | None:
    if target not in state.cache.nodes:
        return preconditions.unknown_node(state, target)
    if target == vm.owner:
        return admission.there_already(vm)
    return vm_checks.check_receiving(state, target) or processors.check(state, target, vm)


def check_drain(state: CoreState, node: NodeName) -> Declined | None:
    if node not in state.cache.nodes:
        return preconditions.unknown_node(state, node)
    if state.agents.at(node) is None:
        message = f"Node {node} is not connected to the coordinator: wait until it is."
        return Declined(409, "node-unreachable", message)
    return None


def placed(state: CoreState, vm: VmRow) -> NodeName | None:
    """Return the target that placement would choose, or None if no node has room."""
    group = state.cache.group(vm.name)
    avoid = processors.without(state, vm.spec) | {vm.owner}
    return best_node(state, vm.spec.memory_bytes, avoid, None, group)


def _some(vm: VmRow, target: NodeName | None) -> tuple[NodeName, ...]:
    return (vm.owner,) if target is None else (vm.owner, target)


def estimate_data(asked: Asked, target: NodeName | None, told: WritesForecast) -> dict[str, object]:
    return {
        "vm": asked.vm,
        "source": asked.node,
        "target": target,
        "basis": asked.way.basis,
        "wire_bytes_per_s": spread_data(asked.way.wire_bytes_per_s),
        "zero_share": told.zero_share,
        "packed_share": told.packed_share,
        "savings": savings_data(asked.way.savings),
        "curve": curve_data(told.windows),
        "cost_s": told.cost_s,
        "policies": [forecast_data(one) for one in told.forecasts],
    }
