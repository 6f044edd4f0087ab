"""Has all members try a new witness first, so that a refusal leaves the present one in place."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from coordinator.connectivity.agents import Agent
from coordinator.events import RequestId
from coordinator.quorum.reconfigure import SetQuorum, SetQuorumPlan
from coordinator.quorum.voters import responsive_members
from coordinator.requests import Declined, Request
from coordinator.storage.disks import quorum_disk
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.writer import Plan
from protocol.error_codes import ErrorCode
from protocol.messages import ProbeWitness, WitnessProbed
from protocol.names import NodeName

REPLY_TIMEOUT_S = 6.0
"""Longer than a node waits for the witness, so that the refusal has the node's reason."""


@dataclass(frozen=True, slots=True)
class _Probe(Waiter):
    """The wait for one node. Those of a request share `awaited`, which is empty once it is over."""

    needs_link = True

    request: RequestId
    body: SetQuorum
    node: NodeName
    awaited: set[NodeName]

    def give_up(self, cause: Cause) -> Responses:
        if not self.awaited:
            return []
        self.awaited.clear()
        if cause is Cause.LEADERSHIP_LOST:
            message = f"{cause.value}, so the quorum was not changed: retry in a few seconds."
            return [(self.request, Declined(ErrorCode.NO_LEADER, message))]
        message = (
            f"Node {self.node} did not report whether it can use the new witness, so the quorum "
            "was not changed: check its agent, and try again."
        )
        return [(self.request, Declined(ErrorCode.NODE_UNREACHABLE, message))]


class WitnessProbes(Component):
    """Runs the probe that a `SetQuorumPlan` lacks, and resubmits the request with the result.

    The request then passes all checks again, because the cluster may have changed meanwhile.
    """

    def __init__(
        self, context: CoreContext, *, resubmit: Callable[[RequestId, Request], None]
    ) -> None:
        self._context = context
        self._resubmit = resubmit

    def subscribe(self, to: Subscriptions) -> None:
        to.message(WitnessProbed, self._on_probed)

    def on_dropped(self, plan: Plan, refusal: Declined | None) -> None:
        if not isinstance(plan, SetQuorumPlan) or refusal is not None:
            return
        context = self._context
        assert plan.body.witness is not None, "only a witness is probed"
        witness = quorum_disk.resolve_witness(context.state, plan.body.witness)
        assert not isinstance(witness, Declined), "the plan has just resolved it"
        awaited = responsive_members(context.state)
        assert awaited, "the plan has just found a quorum among them"
        for node in sorted(awaited):
            agent = context.state.agents.by_node(node)
            assert agent is not None, node
            probe = _Probe(plan.request, plan.body, node, awaited)
            number = context.pending.add(probe, REPLY_TIMEOUT_S, agent)
            order = ProbeWitness(*context.header(agent), request=number, witness=witness)
            context.send(agent, order)

    def _on_probed(self, agent: Agent, message: WitnessProbed) -> None:
        probe = self._context.pending.take(_Probe, message.request, agent)
        if probe is None or not probe.awaited:
            return
        probe.awaited.remove(agent.node)
        if message.problem:
            probe.awaited.clear()
        if not probe.awaited:
            failure = message.problem and f"node {agent.node} cannot use it: {message.problem}"
            self._resubmit(probe.request, replace(probe.body, probe_failure=failure))
