"""Agent registration: accept or reject a Hello, and ping the accepted agents."""

from functools import partial

from coordinator.actions import Send
from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.events import LinkId
from coordinator.groups import isolation
from coordinator.leadership import hello_checks
from coordinator.membership import joining, views
from coordinator.membership.announcements import Announcer
from coordinator.membership.clearing import eviction_for
from coordinator.migration.orchestrator import Orchestrator
from coordinator.store.changes import ChangeCursor
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.vms.reconciler import VmReconciler
from protocol.messages import (
    Hello,
    Measured,
    Ping,
    ViewAcked,
)
from protocol.names import NodeName, ResourceState, ViewNumber, VmName


class Registration(Component):
    """Admits agents and checks the VMs that they report against the rows."""

    def __init__(
        self,
        context: CoreContext,
        reconciler: VmReconciler,
        orchestrator: Orchestrator,
        announcer: Announcer,
    ) -> None:
        self._context = context
        self._reconciler = reconciler
        self._orchestrator = orchestrator
        self._announcer = announcer
        self._row_changes: ChangeCursor[str] = ChangeCursor()
        self._matched_on: dict[VmName, NodeName] = {}
        """For each VM, the node whose report was found to match its row."""

    def subscribe(self, to: Subscriptions) -> None:
        to.message(ViewAcked, self._on_view_acked)
        to.message_from_any_node(Measured, partial(joining.on_measured, self._context))

    def rejection_reason(self, hello: Hello, leads: bool) -> str:
        """Return the reason to reject a Hello, or an empty string.

        Before this coordinator leads, only the checks that need no rows apply.
        """
        if leads:
            return hello_checks.rejection_reason(self._context.state, hello)
        return hello_checks.endpoint_error(hello)

    def admit(self, agent: Agent) -> None:
        """Welcome an agent of this cluster or reject one of another. Unclustered agents wait."""
        context, state, hello = self._context, self._context.state, agent.hello
        cluster = state.cache.cluster
        if reason := hello_checks.rejection_reason(state, hello):
            self.reject(agent.link, hello, reason)
        elif cluster is not None and hello_checks.is_configured(state, hello):
            agent.welcomed = True
            agent.acked = agent.acked_with_witness = ViewNumber(0)
            context.send(agent, agent.welcome(cluster.id, state.term, cluster.timing))
            self._announcer.propose_to(agent)
            view = state.cache.view
            if view is not None and view.view.votes.forced and agent.incarnation in view.left:
                context.writer.put(LogEvents((entries.forced_cluster_met(agent.node),)))
            self._orchestrator.on_agent_connected(agent)
            for report in hello.vms:
                self._reconciler.on_report(agent, report)

    def reject(self, link: LinkId, hello: Hello, reason: str) -> None:
        eviction = eviction_for(self._context, hello)
        message = eviction or hello_checks.rejection_message(self._context.state, hello, reason)
        self._context.actions.append(Send(link, message))
        self._context.close_link(link, reason)

    def verify_vm_reports(self, agent: Agent) -> None:
        """Pass the agent's VM reports that differ from the rows to the reconciler.

        A report that matches is not compared again until its epoch or its row changes.
        """
        self._forget_outdated_matches()
        vms = self._context.state.cache.vms
        for vm in sorted(agent.unverified):
            row, report = vms.get(vm), agent.vms.get(vm)
            if report is None:
                agent.unverified.remove(vm)
            elif (
                row is not None
                and row.live
                and (row.epoch, row.owner_incarnation) == (report.epoch, agent.incarnation)
            ):
                agent.unverified.remove(vm)
                self._matched_on[vm] = agent.node
            else:
                self._reconciler.on_report(agent, report)

    def _forget_outdated_matches(self) -> None:
        state = self._context.state
        keys = self._row_changes.take(state.cache.changes)
        if keys is None:
            changed = list(self._matched_on)
        else:
            changed = [VmName(key.removeprefix("vm/")) for key in keys if key.startswith("vm/")]
        for vm in changed:
            if (agent := state.agents.by_node(self._matched_on.pop(vm, None))) is not None:
                agent.unverified.add(vm)

    def ping(self, seq: int) -> None:
        """Ping all welcomed agents, and resend the newest view to those that have not acked it."""
        context, state = self._context, self._context.state
        row, keep_s = state.cache.view, isolation.keep_s(state)
        for agent in state.agents:
            if not agent.welcomed:
                continue
            witness_failed = state.witness_resource is ResourceState.FAILED
            ping = Ping(
                cluster=context.cluster,
                term=state.term,
                seq=seq,
                accepts_delta=agent.pong_seq is not None,
                keep_s=keep_s,
                witness_failed=witness_failed,
            )
            context.send(agent, ping)
            if row is not None and agent.acked < row.view.number:
                self._announcer.propose_to(agent)

    def _on_view_acked(self, agent: Agent, message: ViewAcked) -> None:
        if message.term == self._context.state.term:
            agent.acked = max(agent.acked, message.view)
            if message.with_witness:
                agent.acked_with_witness = max(agent.acked_with_witness, message.view)
            self._context.membership_dirty |= views.can_commit(self._context.state)
