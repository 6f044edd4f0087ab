"""Tells the agents of committed changes to the membership and the timing."""

from coordinator.connectivity.agents import Agent
from coordinator.membership.evicting import EvictNodePlan
from coordinator.membership.forming import FormClusterPlan, JoinNodePlan
from coordinator.membership.removing import RemoveClusterPlan, last_removed
from coordinator.membership.shutdown import KeepOffline, StartClusterPlan, StopClusterPlan
from coordinator.membership.stopping import StartNodePlan
from coordinator.membership.upgrades import UpdateFunctionalLevelPlan
from coordinator.membership.views import CommitView
from coordinator.properties import SetPropertiesPlan
from coordinator.quorum.arbitration import have_quorum_with_witness
from coordinator.quorum.force import ForceQuorumPlan
from coordinator.resources.control import SwitchResourcePlan
from coordinator.store.rows import VIEW
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.writer import Plan, WriteSet
from coordinator.vms.reconciler import VmReconciler
from protocol.messages import (
    Evicted,
    ProposeView,
)
from protocol.names import NodeName, ViewNumber


class Announcer(Component):
    def __init__(self, context: CoreContext, vms: VmReconciler) -> None:
        self._context = context
        self._vms = vms

    def subscribe(self, to: Subscriptions) -> None:
        to.commit(FormClusterPlan, self._on_nodes_added)
        to.commit(JoinNodePlan, self._on_nodes_added)
        to.commit(EvictNodePlan, self._on_evicted)
        to.commit(RemoveClusterPlan, self._on_cluster_removed)
        to.commit(SetPropertiesPlan, self._on_properties_set)
        to.commit(ForceQuorumPlan, self._on_quorum_forced)
        to.commit(CommitView, self._on_view_committed)
        for kind in (
            StopClusterPlan,
            StartClusterPlan,
            StartNodePlan,
            KeepOffline,
            SwitchResourcePlan,
            UpdateFunctionalLevelPlan,
        ):
            to.commit(kind, self._on_service_changed)

    def on_commit(self, plan: Plan, write_set: WriteSet) -> None:
        if not isinstance(plan, CommitView) and any(key == VIEW for key, _ in write_set.puts):
            self._propose_to_all()

    def _on_service_changed(self, plan: Plan) -> None:
        """Follow a change that may start or stop any VM and any node."""
        self._vms.reconcile_all()
        self._context.membership_dirty = True

    def _on_nodes_added(self, plan: FormClusterPlan | JoinNodePlan) -> None:
        state = self._context.state
        cluster = state.cache.cluster
        assert cluster is not None
        names: tuple[NodeName, ...]
        if isinstance(plan, FormClusterPlan):
            names = plan.body.nodes
            state.leading_since = state.now  # the quorum timeout starts now
        else:
            names = (plan.body.node,)
        for agent in state.agents:
            if agent.node in names:
                agent.welcomed, agent.heard_at = True, state.now
                welcome = agent.welcome(cluster.id, state.term, cluster.timing)
                self._context.send(agent, welcome)

    def _on_evicted(self, plan: EvictNodePlan) -> None:
        """Notify an evicted node. If it is disconnected, it is notified on its next Hello."""
        state, node = self._context.state, plan.body.node
        agent = state.agents.by_node(node)
        if agent is not None and agent.welcomed:
            evicted = Evicted(self._context.cluster, state.term, agent.incarnation)
            self._context.send(agent, evicted)
            self._context.close_link(agent.link, f"node {node} was evicted")

    def _on_cluster_removed(self, plan: RemoveClusterPlan) -> None:
        """Release all nodes of a removed cluster.

        Their next incarnations know none of its view or vote numbers, so the counters restart.
        """
        state = self._context.state
        removed_id = last_removed(state).id
        for agent in state.agents:
            if agent.welcomed:
                self._context.send(agent, Evicted(removed_id, state.term, agent.incarnation))
        state.highest_view, state.highest_index = ViewNumber(0), 0

    def _on_properties_set(self, plan: SetPropertiesPlan) -> None:
        """Send the new timing to all agents.

        Until all have adopted a new heartbeat rate, faster nodes may consider slower ones dead. A
        rate change therefore starts a quiet period without new views and restarts the quorum
        timeout.
        """
        if not plan.changes_timing:
            return
        state = self._context.state
        cluster = state.cache.cluster
        assert cluster is not None
        timing = cluster.timing
        if plan.changes_heartbeat:
            state.leading_since = state.now
            state.quiet_until = max(state.quiet_until, state.now + state.cache.quiet_period_s)
        for agent in state.agents:
            if agent.welcomed:
                welcome = agent.welcome(cluster.id, state.term, timing)
                self._context.send(agent, welcome)

    def _on_quorum_forced(self, plan: ForceQuorumPlan) -> None:
        """Restart the quorum timeout.

        The quiet period lets lease grants to the excluded nodes expire.
        """
        state = self._context.state
        state.leading_since = state.now
        state.quiet_until = state.now + state.cache.quiet_period_s

    def propose_to(self, agent: Agent) -> None:
        """Send the newest view to an agent that is a member or has been removed."""
        row = self._context.state.cache.view
        if row is None:
            return
        is_member = row.view.incarnation_of(agent.node) == agent.incarnation
        if is_member or agent.incarnation in row.left:
            view = ProposeView(self._context.cluster, self._context.state.term, row.view)
            self._context.send(agent, view)

    def _propose_to_all(self) -> None:
        row = self._context.state.cache.view
        assert row is not None
        out = {dropped.incarnation for dropped in row.dropped}
        for agent in self._context.state.agents:
            if not agent.welcomed:
                continue
            if agent.incarnation in out and agent.incarnation not in row.left:
                view = ProposeView(self._context.cluster, self._context.state.term, row.view)
                self._context.send(agent, view)
            else:
                self.propose_to(agent)
        self._context.membership_dirty = True

    def _on_view_committed(self, plan: CommitView) -> None:
        state = self._context.state
        row = state.cache.view
        assert row is not None
        if row.changed:
            state.quiet_until = max(state.quiet_until, state.now + state.cache.quiet_period_s)
        for agent in state.agents:
            if agent.view and not agent.lease_s and row.view.number > 1:
                side = {agent.node, *agent.reachable_peers}
                agent.is_in_minority = not have_quorum_with_witness(state, side)
            agent.no_lease_since = None  # the lease restarts with the view
        self._context.membership_dirty = True
