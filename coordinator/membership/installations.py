"""Node installations: checks for the clustering feature, and requests to change the setup."""

from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.requests import Accepted, Declined, SetInstallation, Unknown
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from coordinator.txn.writer import RequestPlan, WriteSet
from protocol.installation import Installation
from protocol.messages import ChangeInstallation, InstallationChanged
from protocol.names import ClusterId, Incarnation, NodeName

CHANGE_MAX_S = 25.0
"""Time allowed for a node to persist a change and confirm it."""


def why_unfit(node: NodeName, installation: Installation) -> str:
    """Return why this installation cannot be in a cluster, or an empty string."""
    if installation.clustering:
        return ""
    lacks = f"The Failover Clustering feature is not installed on node {node}"
    if not installation.edition.can_cluster:
        return (
            f"{lacks}, and {installation.edition.full_name} does not offer it: use a node with "
            "Hyper-V Server, Enterprise or Datacenter."
        )
    return f"{lacks}: install it with hvlab sconfig {node}, entry 11."


def why_unchanged(state: CoreState, body: SetInstallation) -> Declined | None:
    """Return why the requested change is not possible, or None."""
    node, agent = body.node, state.agents.at(body.node)
    if agent is None:
        message = f"Node {node} is not connected: start its agent, or check its name."
        return Declined(409, "node-unreachable", message)
    edition = agent.installation.edition
    if body.clustering and not edition.can_cluster:
        message = (
            f"Node {node} runs {edition.full_name}, which has no Failover Clustering feature: use "
            "Hyper-V Server, Enterprise or Datacenter."
        )
        return Declined(409, "no-such-feature", message)
    is_member = node in state.cache.nodes or agent.hello.cluster is not None
    if body.clustering is False and is_member:
        message = (
            f"Node {node} belongs to a cluster, which requires the Failover Clustering feature: "
            "evict the node first."
        )
        return Declined(409, "node-in-cluster", message)
    return None


@dataclass(frozen=True, slots=True)
class Install(RequestPlan):
    """An empty transaction that confirms leadership. The node stores its own installation."""

    request: RequestId
    body: SetInstallation

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        return why_unchanged(core_state, self.body) or WriteSet()


@dataclass(frozen=True, slots=True)
class _Asked:
    request: RequestId
    life: Incarnation
    until: float


class Installations:
    """Sends installation changes to nodes, and responds once they have persisted them."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._asked: dict[int, _Asked] = {}
        self._last = 0

    def begin(self, plan: Install) -> None:
        """Send the change and treat it as effective at once.

        A node applies commands in order, so the change takes effect before any later Welcome.
        """
        state, body = self._context.state, plan.body
        agent = state.agents.at(body.node)
        if agent is None:
            self._context.answer(plan.request, Unknown(f"Node {body.node} disconnected: retry."))
            return
        self._last += 1
        self._asked[self._last] = _Asked(plan.request, agent.incarnation, state.now + CHANGE_MAX_S)
        cluster = self._context.cluster if agent.welcomed else ClusterId("")
        head = cluster, state.term, agent.incarnation, self._last
        self._context.send(agent, ChangeInstallation(*head, body.clustering, body.ways))
        self._became(agent, agent.installation.changed(body.clustering, dict(body.ways)))

    def told(self, agent: Agent, message: InstallationChanged) -> None:
        asked = self._asked.get(message.request)
        if asked is None or asked.life != agent.incarnation:
            return
        del self._asked[message.request]
        self._became(agent, message.installation)
        self._context.answer(asked.request, Accepted({"node": agent.node}))

    def _became(self, agent: Agent, now: Installation) -> None:
        before, agent.installation = agent.installation, now
        if before.clustering is not now.clustering:
            log_entry = entries.clustering_installed(agent.node, now.clustering)
            self._context.writer.put(LogEvents((log_entry,)))

    def tick(self) -> None:
        """Time out requests whose node has disconnected or not responded."""
        state = self._context.state
        lives = {agent.incarnation for agent in state.agents}
        for number, asked in list(self._asked.items()):
            if state.now >= asked.until or asked.life not in lives:
                del self._asked[number]
                message = (
                    "The node did not respond, but may have applied the change: check its settings."
                )
                self._context.answer(asked.request, Unknown(message))

    def give_up(self) -> None:
        for asked in self._asked.values():
            self._context.answer(
                asked.request,
                Unknown(
                    "The coordinator lost leadership, but the node may have applied the change: "
                    "check its settings."
                ),
            )
        self._asked.clear()
