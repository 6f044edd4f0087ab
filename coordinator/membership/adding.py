"""Has a node probe the members before it is added, so that a refusal leaves nothing to undo."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from coordinator.connectivity.agents import Agent
from coordinator.connectivity.join_probe import REPLY_TIMEOUT_S, reached_peers
from coordinator.events import RequestId
from coordinator.membership.forming import JoinNode, JoinNodePlan
from coordinator.membership.joining import send_probe
from coordinator.requests import Declined, Request
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.writer import Plan
from protocol.error_codes import ErrorCode
from protocol.messages import Measured
from protocol.messages.validations import PeerProbeResults


@dataclass(frozen=True, slots=True)
class _Probe(Waiter):
    needs_link = True

    request: RequestId
    body: JoinNode

    def give_up(self, cause: Cause) -> Responses:
        node = self.body.node
        if cause is Cause.LEADERSHIP_LOST:
            message = f"{cause.value}, so node {node} was not added: retry in a few seconds."
            return [(self.request, Declined(ErrorCode.NO_LEADER, message))]
        message = (
            f"Node {node} did not report whether it reaches the members, so it was not added: "
            "check its agent and its networks, then add it again."
        )
        return [(self.request, Declined(ErrorCode.NODE_UNREACHABLE, message))]


class NewNodeProbes(Component):
    """Runs the probe that a `JoinNodePlan` lacks, and resubmits the request with the result.

    The request then passes all checks again, because the cluster may have changed meanwhile.
    """

    def __init__(
        self, context: CoreContext, *, resubmit: Callable[[RequestId, Request], None]
    ) -> None:
        self._context = context
        self._resubmit = resubmit

    def subscribe(self, to: Subscriptions) -> None:
        to.message_from_any_node(Measured, self._on_measured)

    def on_dropped(self, plan: Plan, refusal: Declined | None) -> None:
        if not isinstance(plan, JoinNodePlan) or refusal is not None:
            return
        context = self._context
        row = context.state.cache.view
        agent = context.state.agents.by_node(plan.body.node)
        assert row is not None, "the plan has just found the cluster"
        assert agent is not None, "the plan has just found the agent"
        endpoints = {member.node: member.endpoint for member in row.view.members}
        probe = _Probe(plan.request, replace(plan.body, probed=frozenset(endpoints)))
        number = context.pending.add(probe, REPLY_TIMEOUT_S, agent)
        send_probe(context, agent, endpoints, number)

    def _on_measured(self, agent: Agent, message: Measured) -> None:
        if not isinstance(message.result, PeerProbeResults):
            return
        probe = self._context.pending.take(_Probe, message.request, agent)
        if probe is not None:
            reached = reached_peers(message.result.paths, self._context.state.cache.timing)
            self._resubmit(probe.request, replace(probe.body, reached=reached))
