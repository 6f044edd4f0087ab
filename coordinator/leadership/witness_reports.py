"""Follows what the agents report about the witness, on which this coordinator's quorum may rest."""

from collections.abc import Callable

from coordinator.connectivity.agents import Agent
from coordinator.leadership.hello_checks import is_witness_plausible
from coordinator.leadership.leading import Leadership
from coordinator.membership.evicting import EvictNodePlan
from coordinator.membership.pauses import PauseNodePlan, ResumeNodePlan
from coordinator.membership.stopping import ShutDownNodePlan
from coordinator.quorum import handover
from coordinator.resources.core_groups import EndWitnessMove, MoveCoreGroup
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.writer import Plan
from protocol.messages import WitnessChanged, WitnessRetired


class WitnessReports(Component):
    def __init__(
        self,
        context: CoreContext,
        leadership: Leadership,
        *,
        try_to_lead: Callable[[], None],
        resign_if_stale: Callable[[Agent], None],
    ) -> None:
        self._context = context
        self._leadership = leadership
        self._try_to_lead = try_to_lead
        self._resign_if_stale = resign_if_stale

    def subscribe(self, to: Subscriptions) -> None:
        to.message_from_any_node(WitnessChanged, self._on_witness_changed)
        to.message_from_any_node(WitnessRetired, self._on_witness_retired)
        to.commit(EvictNodePlan, self._on_evicted)
        for kind in (MoveCoreGroup, PauseNodePlan, ResumeNodePlan, ShutDownNodePlan):
            to.commit(kind, self._begin_handover)

    def tick(self) -> None:
        self._leadership.witness.tick(self._context)
        self._end_move()

    def _begin_handover(self, plan: Plan) -> None:
        if handover.planned_successors(self._context.state):
            self._leadership.witness.tick(self._context)

    def _end_move(self) -> None:
        cluster = self._context.state.cache.cluster
        if cluster is not None and cluster.cluster_group.awaits_witness:
            self._context.writer.put(EndWitnessMove())

    def _on_evicted(self, plan: EvictNodePlan) -> None:
        """An evicted holder stops granting at once, so the handover cannot wait for a tick."""
        self.tick()

    def _on_witness_retired(self, agent: Agent, message: WitnessRetired) -> None:
        row = self._context.state.cache.view
        if row is None or message.view != row.view.number:
            return
        self._context.state.retired_witness = message
        self._context.membership_dirty = True
        if not self._leadership.leads:
            self._try_to_lead()

    def _on_witness_changed(self, agent: Agent, message: WitnessChanged) -> None:
        if not is_witness_plausible(self._context.state, message.witness):
            return
        agent.on_witness_status(message.witness, self._context.state.now)
        self._context.membership_dirty = True
        if self._leadership.leads:
            self._end_move()
            self._resign_if_stale(agent)
        else:
            self._try_to_lead()
