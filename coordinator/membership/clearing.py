"""Clear-ClusterNode: make a node forget a cluster that this coordinator does not know.

An evicted node forgets its cluster by itself. A node of an unknown cluster, as after the loss of a
store, is rejected each time it connects. A clear answers its next Hello with an eviction instead.
"""

from dataclasses import dataclass

from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.requests import Accepted, Declined, Request, Unknown
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.operation import Operation
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.error_codes import ErrorCode
from protocol.messages import Evicted, Hello
from protocol.names import NodeName, Term
from protocol.naming import name_key

TIMEOUT_S = 15.0
"""How long a request waits for the node to connect, and then to come back without a cluster."""


@dataclass(frozen=True, slots=True)
class ClearNode(Request):
    """Make a node forget a cluster that it is no longer in (Clear-ClusterNode)."""

    node: NodeName


class ClearNodePlan(Operation[ClearNode]):
    """An empty transaction that confirms leadership. The node stores its own configuration."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if self.body.node in core_state.cache.nodes:
            message = (
                f"Node {self.body.node} is a member of the cluster: evict it, which also clears "
                "its cluster configuration."
            )
            return Declined(ErrorCode.NODE_IN_CLUSTER, message, is_lab_limit=True)
        if (cluster := core_state.neighbours.nodes.get(self.body.node)) is not None:
            message = (
                f"Node {self.body.node} is a member of cluster {cluster}: evict it from there."
            )
            return Declined(ErrorCode.NODE_IN_CLUSTER, message, is_lab_limit=True)
        return WriteSet()


@dataclass(frozen=True)
class _Clear(Waiter):
    request: RequestId
    node: NodeName
    was_told: bool = False

    def give_up(self, cause: Cause) -> Responses:
        if cause is Cause.LEADERSHIP_LOST:
            message = f"{cause.value}, but the node may have been cleared: retry."
        elif self.was_told:
            message = f"Node {self.node} was told to forget its cluster, but has not reconnected."
        else:
            message = f"Node {self.node} is not connected: start its agent, or check its name."
            return [(self.request, Declined(ErrorCode.NODE_UNREACHABLE, message))]
        return [(self.request, Unknown(message))]


class NodeClearer(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def subscribe(self, to: Subscriptions) -> None:
        to.commit(ClearNodePlan, self.begin)

    def begin(self, plan: ClearNodePlan) -> None:
        self._context.pending.add(_Clear(plan.request, plan.body.node), TIMEOUT_S)
        self.tick()

    def tick(self) -> None:
        """Answer the requests whose node is connected without a cluster."""
        context = self._context
        for number, clear in context.pending.of_kind(_Clear).items():
            agent = context.state.agents.by_node(clear.node)
            if agent is not None and agent.hello.cluster is None:
                context.pending.remove(number)
                body = {"node": clear.node, "cleared": clear.was_told}
                context.answer(clear.request, Accepted(body))
                if clear.was_told:
                    context.writer.put(LogEvents((entries.node_cleared(clear.node),)))


def eviction_for(context: CoreContext, hello: Hello) -> Evicted | None:
    """Return the message that clears a rejected node, if an operator asked for that."""
    eviction = None
    for number, clear in context.pending.of_kind(_Clear).items():
        if hello.cluster is None or name_key(clear.node) != name_key(hello.node):
            continue
        context.pending.remove(number)
        if hello.vms:
            message = (
                f"Node {hello.node} is running VMs for cluster {hello.cluster}: stop them, or "
                "restart the node, before you clear it."
            )
            refusal = Declined(ErrorCode.NODE_OWNS_GROUPS, message, is_lab_limit=True)
            context.answer(clear.request, refusal)
            continue
        context.pending.add(_Clear(clear.request, hello.node, was_told=True), TIMEOUT_S)
        # The node ignores terms below those of its old cluster.
        term = Term(max(context.state.term, hello.highest_term))
        eviction = Evicted(hello.cluster, term, hello.incarnation)
    return eviction
