"""Answers an operator's request once its plan has committed or was declined."""

from dataclasses import dataclass, replace

from coordinator.events import RequestId
from coordinator.leadership.split import split_message
from coordinator.membership.forming import FormClusterPlan, JoinNodePlan
from coordinator.membership.pauses import ResumeNodePlan
from coordinator.membership.views import CommitView
from coordinator.quorum import handover
from coordinator.quorum.reconfigure import SetQuorumPlan
from coordinator.quorum.voters import leased_members, nodes_awaiting_vote
from coordinator.requests import Accepted, Declined, Unknown
from coordinator.resources.core_groups import MoveCoreGroup
from coordinator.storage.disks import quorum_disk
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.plan_errors import PlanErrors
from coordinator.txn.writer import Plan, WriteSet
from coordinator.vms import live_changes
from protocol.disks import DiskId
from protocol.names import NodeName

FOLLOW_UP_TIMEOUT_S = 45.0
"""How long an answer waits for a lease, the witness, a former witness disk or a new node's vote.

The view is committed by then, so the answer comes before the API's own timeout.
"""

FIRST_LEASE_PING_S = 0.025
"""Nodes report their leases when they are pinged. A cluster that forms or follows a full stop asks
this often, for one heartbeat interval, so that its start does not take that whole interval.
"""


@dataclass(frozen=True, slots=True)
class _Deferred:
    """A response that waits for the newest view, a lease, a witness or a new vote."""

    request: RequestId
    body: dict[str, object]
    deadline: float
    disks: tuple[DiskId, ...] = ()
    added_node: NodeName | None = None
    waits_for_leases: bool = False
    waits_for_witness: bool = False
    is_view_committed: bool = False


class Responder(Component):
    def __init__(self, context: CoreContext, plan_errors: PlanErrors) -> None:
        self._context = context
        self._plan_errors = plan_errors
        self._deferred_responses: list[_Deferred] = []
        self._view_committed_at = float("-inf")

    def subscribe(self, to: Subscriptions) -> None:
        to.commit(CommitView, self._on_view_committed)

    def respond(self, plan: Plan, write_set: WriteSet) -> None:
        if write_set.answer is not None:
            self._context.answer(plan.request, write_set.answer)
        elif plan.request is not None and (body := self._response_body(plan)) is not None:
            view = self._context.state.cache.view
            if write_set.revised is not None:
                live_changes.answer_when_applied(
                    self._context, plan.request, write_set.revised, body
                )
            elif plan.answered_when_held and view is not None and not view.is_committed:
                self._defer(plan, plan.request, body)
            elif self._moves_witness(plan):
                self._await_witness(plan.request, body)
            else:
                self._context.answer(plan.request, Accepted(body))

    def _moves_witness(self, plan: Plan) -> bool:
        may_move_group = isinstance(plan, MoveCoreGroup | ResumeNodePlan)
        return may_move_group and handover.is_following_group(self._context.state)

    def _await_witness(self, request: RequestId, body: dict[str, object]) -> None:
        # A script may restart the previous owner in its next line.
        deadline = self._context.state.now + FOLLOW_UP_TIMEOUT_S
        self._deferred_responses.append(
            _Deferred(request, body, deadline, waits_for_witness=True, is_view_committed=True)
        )

    def _defer(self, plan: Plan, request: RequestId, body: dict[str, object]) -> None:
        # A script may use the former witness in its next line, as a shared volume for example.
        state = self._context.state
        disks = quorum_disk.former_witnesses(state) if isinstance(plan, SetQuorumPlan) else ()
        deadline = state.now + FOLLOW_UP_TIMEOUT_S
        added_node = plan.body.node if isinstance(plan, JoinNodePlan) else None
        waits_for_leases = isinstance(plan, FormClusterPlan) and plan.body.waits_for_leases
        self._deferred_responses.append(
            _Deferred(request, body, deadline, disks, added_node, waits_for_leases)
        )

    def early_ping_at(self) -> float:
        """Return when to ping the nodes to learn of their first leases and routes, or infinity."""
        state = self._context.state
        if state.follows_full_stop and state.now < state.leading_since + state.cache.timing.delay_s:
            nodes = {agent.node for agent in state.agents}
            has_all = all(
                agent.lease_s > 0 and nodes <= {agent.node, *agent.reachable_peers}
                for agent in state.agents
            )
            return float("inf") if has_all else state.now + FIRST_LEASE_PING_S
        is_awaited = any(response.waits_for_leases for response in self._deferred_responses)
        if is_awaited and state.now < self._view_committed_at + state.cache.timing.delay_s:
            return state.now + FIRST_LEASE_PING_S
        return float("inf")

    def _response_body(self, plan: Plan) -> dict[str, object] | None:
        try:
            return plan.answer(self._context.state)
        except Exception as error:
            reason = self._plan_errors.report(plan, error).message
            self._context.answer(plan.request, Unknown(f"The change was stored. {reason}"))
            return None

    def on_dropped(self, plan: Plan, refusal: Declined | None) -> None:
        if refusal is not None:
            self._context.answer(plan.request, refusal)

    def _on_view_committed(self, plan: CommitView) -> None:
        self._view_committed_at = self._context.state.now
        self._deferred_responses = [
            replace(response, is_view_committed=True) for response in self._deferred_responses
        ]
        self._send_due_responses()

    def on_commit(self, plan: Plan, write_set: WriteSet) -> None:
        self._send_due_responses()

    def tick(self) -> None:
        if self._context.state.is_split and self._deferred_responses:
            reason = split_message(self._context.state)
            self._give_up(f"The change was stored, but has not taken effect. {reason}")
        self._send_due_responses()

    def _send_due_responses(self) -> None:
        for response in list(filter(self._is_due, self._deferred_responses)):
            self._deferred_responses.remove(response)
            self._context.answer(response.request, self._outcome(response))

    def _outcome(self, response: _Deferred) -> Accepted | Unknown:
        if self._lacks_first_lease(response):
            return self._formed_without_quorum()
        node = response.added_node
        if node is None or self._context.state.committed_incarnation(node) is not None:
            return Accepted(response.body)
        return Unknown(
            f"Node {node} was added, but then lost contact with the members. It joins once it "
            "reaches them: check its agent and its networks, or evict it."
        )

    def _lacks_first_lease(self, response: _Deferred) -> bool:
        return response.waits_for_leases and not leased_members(self._context.state)

    def _formed_without_quorum(self) -> Unknown:
        nodes = ", ".join(sorted(self._context.state.cache.nodes))
        return Unknown(
            f"The cluster was created, but has no quorum: none of {nodes} has got a lease, which "
            "takes heartbeats from a majority. Check that the nodes reach each other's heartbeat "
            "port. The cluster starts by itself once they do."
        )

    def _is_due(self, response: _Deferred) -> bool:
        state = self._context.state
        if not response.is_view_committed:
            return False
        if state.now >= response.deadline:
            return True
        if response.waits_for_witness:
            return not handover.is_following_group(state)
        if state.awaits_quorum:
            return False  # the caller's next request could not place a VM
        if response.waits_for_leases:
            view = state.cache.view
            return view is not None and view.incarnations.keys() <= leased_members(state)
        node = response.added_node
        if node is not None and node in nodes_awaiting_vote(state):
            return state.committed_incarnation(node) is None
        return not any(quorum_disk.is_returning(state, disk) for disk in response.disks)

    def on_leadership_lost(self) -> None:
        self._give_up(
            "The change was stored, but the coordinator lost leadership before it took effect."
        )

    def _give_up(self, message: str) -> None:
        for response in self._deferred_responses:
            answer: Accepted | Unknown = Accepted(response.body)
            if not response.is_view_committed:
                answer = Unknown(message)
            elif self._lacks_first_lease(response):
                answer = self._formed_without_quorum()
            self._context.answer(response.request, answer)
        self._deferred_responses.clear()
