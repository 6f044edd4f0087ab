"""Clear-ClusterDiskReservation: remove all keys and the reservation from a disk in no cluster.

The node does it over the session that validation uses, so it need not be in a cluster. A clustered
disk is refused, because its keys are what fences the nodes.
"""

from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.requests import Accepted, Declined, Request, Response, Unknown
from coordinator.storage.disks import queries
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.operation import Operation
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from coordinator.validation.gathering import disks_in_use
from protocol.advice import advise
from protocol.disks import DiskId
from protocol.error_codes import ErrorCode
from protocol.messages import Measure, Measured
from protocol.messages.validations import (
    CollectInventory,
    DiskTest,
    DiskTestOp,
    DiskTestOutcome,
    DiskTestResults,
    HostInventory,
    RunDiskTests,
    ValidationTask,
)
from protocol.names import NodeName
from protocol.suggestions import unknown_name_message

TIMEOUT_S = 25.0


def _check_unused(state: CoreState, disk: str) -> Declined | None:
    if state.validating is not None:
        message = "A validation is running and needs the disks to itself: wait for it to end."
        return Declined(ErrorCode.VALIDATION_RUNS, message)
    row = queries.by_name(state, disk)
    use = disks_in_use(state).get(DiskId(disk) if row is None else row.id)
    if use is None:
        return None
    command = advise("disk force", disk if row is None else row.name)
    message = (
        f"The disk is {use}, and its reservation protects its data: remove it from the cluster "
        f"first. To take it from nodes that are off, use `{command}`."
    )
    return Declined(ErrorCode.DISK_IN_USE, message, is_lab_limit=True)


def _choose_agent(state: CoreState, node: NodeName | None) -> Agent | Declined:
    agents = (agent for agent in state.agents if node in (None, agent.node))
    if (chosen := min(agents, key=lambda agent: agent.node, default=None)) is not None:
        return chosen
    subject = "No node is" if node is None else f"Node {node} is not"
    return Declined(ErrorCode.NODE_UNREACHABLE, f"{subject} connected: start its agent.")


@dataclass(frozen=True, slots=True)
class ClearReservation(Request):
    """Have `node`, or any node, remove all keys from a disk. `disk` is its id or its number."""

    disk: str
    node: NodeName | None = None


class ClearReservationPlan(Operation[ClearReservation]):
    """An empty transaction that confirms leadership."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        return _check_unused(core_state, self.body.disk) or WriteSet()


@dataclass(frozen=True)
class _Pending(Waiter):
    request: RequestId
    disk: str

    needs_link = True

    def give_up(self, cause: Cause) -> Responses:
        message = f"{cause.value}, but the reservation may have been cleared: retry."
        return [(self.request, Unknown(message))]


class ReservationClearer(Component):
    """Asks the node for its disks, to resolve a disk number, and then has it clear the disk."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def subscribe(self, to: Subscriptions) -> None:
        to.commit(ClearReservationPlan, self.begin)
        to.message_from_any_node(Measured, self.on_measured)

    def begin(self, plan: ClearReservationPlan) -> None:
        agent = _choose_agent(self._context.state, plan.body.node)
        if isinstance(agent, Declined):
            self._context.answer(plan.request, agent)
        else:
            self._send(agent, plan.request, plan.body.disk, CollectInventory())

    def _send(self, agent: Agent, request: RequestId, disk: str, task: ValidationTask) -> None:
        context = self._context
        number = context.pending.add(_Pending(request, disk), TIMEOUT_S, agent)
        context.send(agent, Measure(*context.header(agent), request=number, task=task))

    def on_measured(self, agent: Agent, message: Measured) -> None:
        if message.term != self._context.state.term:
            return
        if (pending := self._context.pending.take(_Pending, message.request, agent)) is None:
            return
        if isinstance(message.result, HostInventory):
            self._on_inventory(agent, pending, message.result)
        else:
            results = message.result if isinstance(message.result, DiskTestResults) else None
            self._context.answer(pending.request, self._outcome(agent, pending, results))

    def _on_inventory(self, agent: Agent, pending: _Pending, inventory: HostInventory) -> None:
        ids = [seen.disk for seen in inventory.disks]
        by_number = {str(number): disk for disk, number in queries.disk_numbers(ids).items()}
        disk = DiskId(pending.disk) if pending.disk in ids else by_number.get(pending.disk)
        if disk is None:
            hint = f"node {agent.node} sees the disk numbers {', '.join(by_number) or '(none)'}"
            message = unknown_name_message("disk", pending.disk, ids, hint)
            self._context.answer(pending.request, Declined(ErrorCode.UNKNOWN_DISK, message))
        elif refusal := _check_unused(self._context.state, disk):
            self._context.answer(pending.request, refusal)
        else:
            task = RunDiskTests((DiskTest(disk, DiskTestOp.CLEAR),))
            self._send(agent, pending.request, disk, task)

    def _outcome(self, agent: Agent, pending: _Pending, answer: DiskTestResults | None) -> Response:
        result = None if answer is None else next(iter(answer.results), None)
        if result is None or result.outcome is not DiskTestOutcome.DONE:
            cause = (result and result.reason) or "The disk refused the command."
            message = f"Node {agent.node} could not clear disk {pending.disk}: {cause}"
            return Declined(ErrorCode.DISK_NOT_REACHED, message)
        log_entry = entries.reservation_cleared(pending.disk, agent.node)
        self._context.writer.put(LogEvents((log_entry,)))
        return Accepted({"disk": pending.disk, "node": agent.node})
