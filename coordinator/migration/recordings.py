"""Passes requests to record a guest's writes on to its node. Nothing is stored."""

from dataclasses import dataclass

from coordinator import preconditions
from coordinator.connectivity.agents import Agent
from coordinator.events import RequestId
from coordinator.preconditions import not_running
from coordinator.requests import Accepted, Declined, Request, Unknown
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.pending import Cause, Responses, Waiter
from protocol.error_codes import ErrorCode
from protocol.messages import ReadRecording, RecordWrites, WritesRecorded
from protocol.names import NodeName, VmName

REPLY_TIMEOUT_S = 10.0


@dataclass(frozen=True, slots=True)
class StartRecording(Request):
    vm: VmName
    interval_s: float
    duration_s: float


@dataclass(frozen=True, slots=True)
class FetchRecording(Request):
    """Fetch part of a recording. The request names the node, which the VM may have left."""

    node: NodeName
    recording: str
    offset: int
    stop: bool


RecordingRequest = StartRecording | FetchRecording


@dataclass(frozen=True)
class _Pending(Waiter):
    request: RequestId
    recording: str

    def give_up(self, cause: Cause) -> Responses:
        return [(self.request, Unknown(f"{cause.value}."))]


class Recordings(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def subscribe(self, to: Subscriptions) -> None:
        to.request(StartRecording, self.on_request)
        to.request(FetchRecording, self.on_request)
        to.message_from_any_node(WritesRecorded, self.on_recorded)

    def on_request(self, request: RequestId, body: RecordingRequest) -> None:
        state = self._context.state
        agent = self._owner(body) if isinstance(body, StartRecording) else self._holder(body)
        if isinstance(agent, Declined):
            self._context.answer(request, agent)
            return
        recording = "" if isinstance(body, StartRecording) else body.recording
        number = self._context.pending.add(_Pending(request, recording), REPLY_TIMEOUT_S, agent)
        order: RecordWrites | ReadRecording
        if isinstance(body, StartRecording):
            order = RecordWrites(
                *self._context.header(agent),
                request=number,
                vm=body.vm,
                epoch=state.cache.vms[body.vm].epoch,
                interval_s=body.interval_s,
                duration_s=body.duration_s,
            )
        else:
            order = ReadRecording(
                *self._context.header(agent),
                request=number,
                recording=recording,
                offset=body.offset,
                stop=body.stop,
            )
        self._context.send(agent, order)

    def _owner(self, body: StartRecording) -> Agent | Declined:
        state = self._context.state
        if (vm := state.cache.vms.get(body.vm)) is None:
            return preconditions.unknown_vm(state, body.vm)
        if not vm.is_started:
            message = f"VM {vm.name} is Offline, so it has no writes to record: start it first."
            return not_running(vm, message)
        agent = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
        return agent or preconditions.source_unreachable(vm)

    def _holder(self, body: FetchRecording) -> Agent | Declined:
        state = self._context.state
        if body.node not in state.cache.nodes:
            return preconditions.unknown_node(state, body.node)
        if (agent := state.agents.by_node(body.node)) is None or not agent.welcomed:
            message = f"Node {body.node}, which has the recording, is not connected."
            return Declined(ErrorCode.SOURCE_UNREACHABLE, message)
        # Otherwise the replies could overflow the node's send queue.
        waiting = self._context.pending.of_kind(_Pending).values()
        if any(pending.recording == body.recording for pending in waiting):
            return Declined(ErrorCode.NOT_RECORDED, "The recording is being read: try again.")
        return agent

    def on_recorded(self, agent: Agent, message: WritesRecorded) -> None:
        if message.term != self._context.state.term:
            return
        if (pending := self._context.pending.take(_Pending, message.request, agent)) is None:
            return
        if not message.recording:
            self._context.answer(pending.request, Declined(ErrorCode.NOT_RECORDED, message.reason))
            return
        body = {
            "node": agent.node,
            "recording": message.recording,
            "text": message.text.decode("ascii", "replace"),
            "complete": message.is_complete,
            "reason": message.reason,
        }
        self._context.answer(pending.request, Accepted(body))
