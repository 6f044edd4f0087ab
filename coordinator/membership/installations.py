"""Node installations: checks for the clustering feature, and requests to change the setup."""

from dataclasses import dataclass

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.groups.releases import release_of
from coordinator.membership.upgrades import write_release
from coordinator.requests import Accepted, Declined, Request, Unknown
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.operation import Operation
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.installation import Installation, Management
from protocol.messages import ChangeInstallation, InstallationChanged
from protocol.names import NodeName
from protocol.windows.personalities import Personality

CHANGE_TIMEOUT_S = 25.0
"""Time allowed for a node to persist a change and confirm it."""


def ineligible_reason(
    node: NodeName, installation: Installation, release: Personality = Personality.R2008
) -> str:
    """Return why this installation cannot be in a cluster, or an empty string."""
    if installation.clustering:
        return ""
    problem = f"The Failover Clustering feature is not installed on node {node}"
    if not installation.edition.can_cluster(release):
        return (
            f"{problem}, and {installation.edition.full_name()} does not offer it: use a node with "
            "Hyper-V Server, Enterprise or Datacenter."
        )
    return f"{problem}: install it with {advise('sconfig', node)}, entry 11."


@dataclass(frozen=True, slots=True)
class SetInstallation(Request):
    """Change a node's installation. The node need not be in a cluster.

    `clustering` installs or removes the Failover Clustering feature (None leaves it unchanged).
    `management` enables or disables management interfaces. `personality` installs another release,
    which on a member is an upgrade in place.
    """

    node: NodeName
    clustering: bool | None = None
    management: tuple[tuple[Management, bool], ...] = ()
    personality: Personality | None = None


def check_change(state: CoreState, body: SetInstallation) -> Declined | None:
    """Return why the requested change is not possible, or None."""
    node, agent = body.node, state.agents.by_node(body.node)
    if agent is None:
        message = f"Node {node} is not connected: start its agent, or check its name."
        return Declined(ErrorCode.NODE_UNREACHABLE, message)
    edition = agent.installation.edition
    if body.clustering and not edition.can_cluster(body.personality or release_of(state, node)):
        message = (
            f"Node {node} runs {edition.full_name()}, which has no Failover Clustering feature: "
            "use Hyper-V Server, Enterprise or Datacenter."
        )
        return Declined(ErrorCode.NO_SUCH_FEATURE, message)
    is_member = node in state.cache.nodes or agent.hello.cluster is not None
    if body.clustering is False and is_member:
        message = (
            f"Node {node} belongs to a cluster, which requires the Failover Clustering feature: "
            "evict the node first."
        )
        return Declined(ErrorCode.NODE_IN_CLUSTER, message)
    return None


class SetInstallationPlan(Operation[SetInstallation]):
    """The node stores its own installation. The cluster stores only the release of a member."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        body = self.body
        if refusal := check_change(core_state, body):
            return refusal
        return (
            write_release(core_state, body.node, body.personality)
            if body.personality
            else WriteSet()
        )


@dataclass(frozen=True)
class _Change(Waiter):
    request: RequestId

    needs_link = True

    def give_up(self, cause: Cause) -> Responses:
        message = f"{cause.value}, but the change may have been applied: check the node's settings."
        return [(self.request, Unknown(message))]


class Installations(Component):
    """Sends installation changes to nodes, and responds once they have persisted them."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context

    def subscribe(self, to: Subscriptions) -> None:
        to.commit(SetInstallationPlan, self.begin)
        to.message_from_any_node(InstallationChanged, self.on_changed)

    def begin(self, plan: SetInstallationPlan) -> None:
        """Send the change and treat it as effective at once.

        A node applies commands in order, so the change takes effect before any later Welcome.
        """
        state, body = self._context.state, plan.body
        agent = state.agents.by_node(body.node)
        if agent is None:
            self._context.answer(plan.request, Unknown(f"Node {body.node} disconnected: retry."))
            return
        order = ChangeInstallation(
            *self._context.header(agent),
            request=self._context.pending.add(_Change(plan.request), CHANGE_TIMEOUT_S, agent),
            clustering=body.clustering,
            management=body.management,
            personality=body.personality,
        )
        self._context.send(agent, order)
        self._set_installation(
            agent,
            agent.installation.with_changes(
                body.clustering, dict(body.management), body.personality
            ),
        )

    def on_changed(self, agent: Agent, message: InstallationChanged) -> None:
        if change := self._context.pending.take(_Change, message.request, agent):
            self._set_installation(agent, message.installation)
            self._context.answer(change.request, Accepted({"node": agent.node}))

    def _set_installation(self, agent: Agent, installation: Installation) -> None:
        before, agent.installation = agent.installation, installation
        if before.clustering is not installation.clustering:
            log_entry = entries.clustering_installed(agent.node, installation.clustering)
            self._context.writer.put(LogEvents((log_entry,)))
