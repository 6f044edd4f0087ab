"""Clear-ClusterNode: make a node forget a cluster that this coordinator does not know.

An evicted node forgets its cluster by itself. A node of an unknown cluster, as after the loss of a
store, is rejected each time it connects. A clear answers its next Hello with an eviction instead.
"""

from dataclasses import dataclass

from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.requests import Accepted, ClearNode, Declined, Unknown
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.messages import Evicted, Hello
from protocol.names import NodeName, Term
from protocol.naming import name_key

TIMEOUT_S = 15.0
"""How long a request waits for the node to connect, and then to come back without a cluster."""


class ClearNodePlan(Operation[ClearNode]):
    """An empty transaction that confirms leadership. The node stores its own configuration."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if self.body.node in core_state.cache.nodes:
            message = (
                f"Node {self.body.node} is a member of the cluster: evict it, which also clears "
                "its cluster configuration."
            )
            return Declined(409, "node-in-cluster", message)
        if (cluster := core_state.neighbours.nodes.get(self.body.node)) is not None:
            message = (
                f"Node {self.body.node} is a member of cluster {cluster}: evict it from there."
            )
            return Declined(409, "node-in-cluster", message)
        return WriteSet()


@dataclass(slots=True)
class _Pending:
    node: NodeName
    deadline: float
    was_told: bool = False


class NodeClearer:
    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._pending: dict[RequestId, _Pending] = {}

    def begin(self, plan: ClearNodePlan) -> None:
        self._pending[plan.request] = _Pending(plan.body.node, self._context.state.now + TIMEOUT_S)
        self.tick()

    def eviction_for(self, hello: Hello) -> Evicted | None:
        """Return the message that clears a rejected node, if an operator asked for that."""
        state, found = self._context.state, None
        for request, pending in list(self._pending.items()):
            if hello.cluster is None or name_key(pending.node) != name_key(hello.node):
                continue
            if hello.vms:
                message = (
                    f"Node {hello.node} is running VMs for cluster {hello.cluster}: stop them, or "
                    "restart the node, before you clear it."
                )
                self._context.answer(request, Declined(409, "node-owns-groups", message))
                del self._pending[request]
                continue
            pending.node, pending.was_told = hello.node, True
            pending.deadline = state.now + TIMEOUT_S
            # The node ignores terms below those of its old cluster.
            term = Term(max(state.term, hello.highest_term))
            found = Evicted(hello.cluster, term, hello.incarnation)
        return found

    def tick(self) -> None:
        """Answer the requests whose node is connected without a cluster, or has timed out."""
        context, state = self._context, self._context.state
        for request, pending in list(self._pending.items()):
            node, agent = pending.node, state.agents.by_node(pending.node)
            if agent is not None and agent.hello.cluster is None:
                context.answer(request, Accepted({"node": node, "cleared": pending.was_told}))
                if pending.was_told:
                    context.writer.put(LogEvents((entries.node_cleared(node),)))
            elif state.now < pending.deadline:
                continue
            elif pending.was_told:
                message = f"Node {node} was told to forget its cluster, but has not reconnected."
                context.answer(request, Unknown(message))
            else:
                message = f"Node {node} is not connected: start its agent, or check its name."
                context.answer(request, Declined(409, "node-unreachable", message))
            del self._pending[request]

    def abandon_requests(self) -> None:
        message = "The coordinator lost leadership, but the node may have been cleared: retry."
        for request in self._pending:
            self._context.answer(request, Unknown(message))
        self._pending.clear()
