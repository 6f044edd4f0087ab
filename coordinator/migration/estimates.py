"""Requests to nodes to sample a guest's writes and predict its migration.

Each result goes to its consumer: an operator, an attempt's record or a drain forecast.
"""

from dataclasses import dataclass, field, replace
from typing import Any

from coordinator import preconditions
from coordinator.connectivity.agents import Agent
from coordinator.events import RequestId
from coordinator.groups import migration_slots, placement_rules
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.membership.pauses import remaining_vms
from coordinator.migration import admission, options
from coordinator.migration.drain_forecast import DrainForecast
from coordinator.migration.history import estimate_path, has_own_share, previous_write_samples
from coordinator.migration.predictions import (
    curve_data,
    forecast_data,
    predicted_copy_s,
    savings_data,
    spread_data,
)
from coordinator.migration.savings import estimate_savings
from coordinator.preconditions import not_running
from coordinator.requests import Accepted, Declined, Request, Unknown
from coordinator.storage.vm import requirements
from coordinator.store.prediction_row import Prediction
from coordinator.store.rows import AttemptRow, VmRow, attempt_key
from coordinator.txn.context import CoreContext
from coordinator.txn.operation import Operation
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.error_codes import ErrorCode
from protocol.messages import PathEstimate, SampleWrites, Window, WritesForecast
from protocol.migration_options import MigrationOptions
from protocol.names import PAGE_BYTES, AttemptId, NodeName, VmName
from protocol.workload import expected_memory_bytes

RESPONSE_TIMEOUT_S = 10.0
"""The time that a node may take in addition to the sampling windows."""

WINDOWS_ALLOWED = 4
SAMPLED_VMS_MAX = 8192
ATTEMPT_WINDOW_S = 1.0
DRAIN_WINDOW_S = 0.3
DEFAULT_WINDOW_MIN_S, DEFAULT_WINDOW_MAX_S = 1.0, 5.0
"""Bounds of the default sampling window. Only an explicit request samples for longer."""


@dataclass(frozen=True, slots=True)
class EstimateDrain(Request):
    """Predict the cost of migrating all VMs off `node`."""

    node: NodeName


@dataclass(frozen=True, slots=True)
class EstimateVm(Request):
    """Predict the cost of migrating a running VM.

    Without `target`, placement chooses one. Without `policy`, all policies are evaluated. The guest
    is sampled over windows of up to `window_s`; None means about the duration of the first round.
    """

    vm: VmName
    target: NodeName | None = None
    policy: str = ""
    options: tuple[tuple[str, Any], ...] = ()
    window_s: float | None = None


EstimateRequest = EstimateVm | EstimateDrain


class EstimatePlan(Operation[EstimateRequest]):
    """Validate an estimate request. The empty transaction only confirms leadership."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if core_state.cache.cluster is None:
            return Declined(ErrorCode.NO_CLUSTER, "There is no cluster yet: form one first.")
        body = self.body
        refusal = (
            check_drain(core_state, body.node)
            if isinstance(body, EstimateDrain)
            else check_vm(core_state, body)
        )
        return refusal or WriteSet()


@dataclass(frozen=True, slots=True)
class SavePrediction(InternalPlan):
    """Store a prediction that arrived after its attempt ended."""

    attempt: AttemptId
    predicted: Prediction

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.attempts.get(self.attempt)
        if row is None or row.predicted is not None:
            return None
        result = replace(row, predicted=self.predicted)
        return WriteSet(puts=((attempt_key(row.id), result.data()),))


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
    forecast: DrainForecast

    def answer_if_complete(self) -> Responses:
        return [] if self.forecast.pending else [(self.request, Accepted(self.forecast.data()))]


@dataclass(frozen=True)
class PendingSample(Waiter):
    """A sampling request that the node has not answered yet."""

    consumer: ForAttempt | ForOperator | ForDrain
    vm: VmName
    node: NodeName
    path: PathEstimate

    def give_up(self, cause: Cause) -> Responses:
        consumer = self.consumer
        message = f"Node {self.node} timed out while sampling the writes of {self.vm}: try again."
        if isinstance(consumer, ForAttempt):
            return []
        if isinstance(consumer, ForDrain):
            consumer.forecast.mark_unmovable(self.vm, message)
            responses = consumer.answer_if_complete()
        else:
            responses = [
                (consumer.request, Declined(ErrorCode.NOT_SAMPLED, message, other_status=503))
            ]
        if responses and cause is Cause.LEADERSHIP_LOST:
            return [(consumer.request, Unknown(f"{cause.value} during the estimate: try again."))]
        return responses


@dataclass(frozen=True, slots=True)
class Samples:
    """A VM's latest samples, and the id of the first attempt after them."""

    windows: tuple[Window, ...]
    since: int


@dataclass(slots=True)
class Estimator:
    """Sends the sampling requests, and keeps the latest samples of each VM."""

    context: CoreContext
    samples: dict[VmName, Samples] = field(default_factory=dict)

    # ---- Requests

    def on_attempt_opened(self, row: AttemptRow) -> None:
        """Sample the guest while the target reserves memory, so that sampling adds no delay."""
        vm = self.context.state.cache.vms.get(row.vm)
        if not self.context.state.config.forecasts or vm is None:
            return
        path = self._estimate_path(vm, row.target, row.transfer_options)
        policies = (row.policy or self.context.state.config.policy,)
        self._request_sample(
            ForAttempt(row.id), vm, path, policies, row.transfer_options, ATTEMPT_WINDOW_S
        )

    def begin(self, plan: EstimatePlan) -> None:
        """Start an estimate that has passed its checks."""
        state = self.context.state
        body = plan.body
        if isinstance(body, EstimateDrain):
            self._begin_drain(plan.request, body)
            return
        vm = state.cache.vms[body.vm]
        target = body.target or default_target(state, vm)
        migration_options = options.apply_node_limits(
            state,
            options.with_overrides(state.cache, body.options, vm.name),
            *_involved_nodes(vm, target),
        )
        policies = (body.policy,) if body.policy else ()
        path = self._estimate_path(vm, target, migration_options)
        consumer = ForOperator(plan.request, target)
        longest_s = body.window_s or _default_window_s(vm, path, migration_options)
        if not self._request_sample(consumer, vm, path, policies, migration_options, longest_s):
            self.context.answer(plan.request, preconditions.source_unreachable(vm))

    def _begin_drain(self, request: RequestId, body: EstimateDrain) -> None:
        state = self.context.state
        forecast = DrainForecast(body.node, migration_slots.slots_per_node(state.cache, body.node))
        consumer = ForDrain(request, forecast)
        for name in remaining_vms(state, body.node):
            vm = state.cache.vms[name]
            target = forecast.place(state, vm)
            if target is None:
                continue
            migration_options = options.apply_node_limits(
                state, options.defaults(state.cache, name), *_involved_nodes(vm, target)
            )
            path = self._estimate_path(vm, target, migration_options)
            policies = (state.config.policy,)
            if self._request_sample(
                consumer, vm, path, policies, migration_options, DRAIN_WINDOW_S
            ):
                is_limited = has_own_share(state, vm, target, migration_options, forecast.slots)
                forecast.wait_for(vm.name, path.setup_s.likely, is_limited=is_limited)
            else:
                forecast.mark_unmovable(vm.name, preconditions.source_unreachable(vm).message)
        self.context.answer_all(consumer.answer_if_complete())

    def _estimate_path(
        self, vm: VmRow, target: NodeName | None, migration_options: MigrationOptions
    ) -> PathEstimate:
        state = self.context.state
        memory_bytes = expected_memory_bytes(vm.spec)
        is_linux = vm.spec.guest is not None
        path = estimate_path(
            state, vm.owner, target, memory_bytes, migration_options, is_linux=is_linux, vm=vm.name
        )
        return replace(path, savings=estimate_savings(state, vm, target, migration_options))

    def _request_sample(
        self,
        consumer: ForAttempt | ForOperator | ForDrain,
        vm: VmRow,
        path: PathEstimate,
        policies: tuple[str, ...],
        migration_options: MigrationOptions,
        longest_s: float,
    ) -> bool:
        """Send a sampling request. Return False if the VM's node is not connected."""
        state = self.context.state
        agent = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
        if agent is None:
            return False
        pending = PendingSample(consumer, vm.name, vm.owner, path)
        timeout_s = RESPONSE_TIMEOUT_S + WINDOWS_ALLOWED * longest_s
        order = SampleWrites(
            *self.context.header(agent),
            request=self.context.pending.add(pending, timeout_s, agent),
            vm=vm.name,
            epoch=vm.epoch,
            policies=policies,
            path=path,
            longest_s=longest_s,
            options=migration_options,
            known=self._earlier_samples(vm.name),
            is_brief=isinstance(consumer, ForDrain),
        )
        self.context.send(agent, order)
        return True

    def _earlier_samples(self, vm: VmName) -> tuple[Window, ...]:
        """Return the VM's samples from its last migration or its last estimate, whichever is
        newer.
        """
        if (samples := self.samples.get(vm)) is None:
            return previous_write_samples(self.context.state, vm)
        return previous_write_samples(self.context.state, vm, samples.since) or samples.windows

    # ---- Results

    def on_forecast(
        self, agent: Agent, message: WritesForecast
    ) -> tuple[AttemptId, Prediction] | None:
        """Deliver a node's forecast.

        If it is for an attempt, return it for the caller to record.
        """
        pending = self.context.pending.find(PendingSample, message.request, agent)
        if pending is None or pending.vm != message.vm:
            return None  # sent by another leader, or timed out
        self.context.pending.remove(message.request)
        if message.windows and not isinstance(pending.consumer, ForAttempt):
            latest = self.context.state.cache.attempts.latest(message.vm)
            since = 0 if latest is None else latest.id + 1
            self.samples.pop(message.vm, None)
            self.samples[message.vm] = Samples(message.windows, since)
            if len(self.samples) > SAMPLED_VMS_MAX:
                del self.samples[next(iter(self.samples))]
        match pending.consumer:
            case ForAttempt(attempt):
                prediction = Prediction.from_report(message, pending.path)
                return None if prediction is None else (attempt, prediction)
            case ForOperator(request, target) if message.reason:
                self.context.answer(request, Declined(ErrorCode.NOT_SAMPLED, message.reason))
            case ForOperator(request, target):
                self.context.answer(request, Accepted(estimate_data(pending, target, message)))
            case ForDrain() as drain:
                drain.forecast.on_forecast(pending.vm, message)
                self.context.answer_all(drain.answer_if_complete())
        return None


def _default_window_s(vm: VmRow, path: PathEstimate, migration_options: MigrationOptions) -> float:
    """Return the default sampling window: the expected length of the first round, within bounds.

    The guest writes for that long before any page is re-sent. A shorter sample must be
    extrapolated.
    """
    speed = path.wire_bytes_per_s.likely
    if migration_options.rate_bytes_per_s:
        speed = min(speed, migration_options.rate_bytes_per_s)
    round_s = vm.spec.usable_pages * PAGE_BYTES / speed
    return min(max(round_s, DEFAULT_WINDOW_MIN_S), DEFAULT_WINDOW_MAX_S)


# ---- Checks


def check_vm(state: CoreState, body: EstimateVm) -> Declined | None:
    """Check that the VM's migration can be estimated."""
    vm = state.cache.vms.get(body.vm)
    if vm is None:
        return preconditions.unknown_vm(state, body.vm)
    migration_options = options.with_overrides(state.cache, body.options)
    invalid = admission.check_policy(body.policy) or admission.check_options(migration_options)
    if invalid is not None:
        return invalid
    if not vm.is_started:
        message = f"VM {vm.name} is Offline, so it has no writes to sample: start it first."
        return not_running(vm, message)
    if refusal := requirements.check_source(state, vm):
        return refusal
    return None if body.target is None else check_target(state, vm, body.target, body.policy)


def check_target(
    state: CoreState, vm: VmRow, target: NodeName, policy: str = ""
) -> Declined | None:
    """Decline a target that the migration itself would refuse, unless it is only busy."""
    if target == vm.owner:
        return admission.same_node_error(vm)
    # A VM with local files can migrate together with them, which an estimate cannot specify.
    ignoring = placement_rules.ON_FILES if requirements.is_local(state, vm.spec) else ()
    candidates = Candidates(state, vm, Arrival.LIVE, soon=True, ignoring=ignoring, policy=policy)
    return candidates.check(target)


def check_drain(state: CoreState, node: NodeName) -> Declined | None:
    if node not in state.cache.nodes:
        return preconditions.unknown_node(state, node)
    if state.agents.by_node(node) is None:
        message = f"Node {node} is not connected to the coordinator: wait until it is."
        return Declined(ErrorCode.NODE_UNREACHABLE, message)
    return None


def default_target(state: CoreState, vm: VmRow) -> NodeName | None:
    """Return the target that placement would choose, or None if no node can take the VM."""
    if requirements.check_may_leave(state, vm):
        return None
    return Candidates(state, vm, Arrival.LIVE, soon=True).best_node()


def _involved_nodes(vm: VmRow, target: NodeName | None) -> tuple[NodeName, ...]:
    return (vm.owner,) if target is None else (vm.owner, target)


def estimate_data(
    pending: PendingSample, target: NodeName | None, result: WritesForecast
) -> dict[str, object]:
    return {
        "vm": pending.vm,
        "source": pending.node,
        "target": target,
        "basis": pending.path.basis,
        "wire_bytes_per_s": spread_data(pending.path.wire_bytes_per_s),
        "zero_share": result.zero_share,
        "compressed_share": result.compressed_share,
        "savings": savings_data(pending.path.savings),
        "curve": curve_data(result.windows),
        "cost_s": result.cost_s,
        "setup_s": spread_data(pending.path.setup_s),
        "policies": [
            {
                **forecast_data(forecast),
                "copy_s": predicted_copy_s(forecast, pending.path.setup_s.likely),
            }
            for forecast in result.forecasts
        ],
    }
