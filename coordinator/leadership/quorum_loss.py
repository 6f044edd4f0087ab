"""Decides when quorum counts as lost, and records that while it lasts (event 1177).

Quorum is missing in two ways: too few voters reach the coordinator, which then resigns, or they
reach the coordinator but not each other, so that no member has a lease. Neither is a loss at once,
because agents reconnect and a witness is taken over from a dead holder.

The loss is stored in the cluster row, so that followers show it and it is logged only once. A
stopped cluster has no quorum to lose, so turning its nodes off is stored without an event.
"""

from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.leadership import presence, staleness
from coordinator.membership.shutdown import RunState, run_state
from coordinator.membership.views import acked_by
from coordinator.quorum import service
from coordinator.quorum.arbitration import have_quorum_with_witness, vote_configs
from coordinator.quorum.voters import (
    largest_side,
    leased_members,
    responsive_members,
)
from coordinator.store.rows import CLUSTER, ViewRow
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.names import NodeName, Timing, WitnessState, boot_of

NEVER = float("inf")


@dataclass(frozen=True, slots=True)
class RecordQuorum(InternalPlan):
    """Store that quorum was lost, with its event, or without an event that it is back."""

    loss: entries.LogEntry | None

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row, is_lost = core_state.cache.cluster, self.loss is not None
        if row is None or row.quorum_lost == is_lost:
            return None
        puts = ((CLUSTER, replace(row, quorum_lost=is_lost).data()),)
        if self.loss is None or run_state(core_state) is RunState.STOPPED:
            return WriteSet(puts=puts)
        return WriteSet(puts=puts, log_entries=(self.loss, *service.entries_for_loss(core_state)))


class QuorumMonitor:
    """Times how long quorum has been missing."""

    def __init__(self) -> None:
        self.check_at = NEVER
        """When to call `check_resigned`. Finite only after a resignation for lack of quorum."""

        self._missing_since: float | None = None
        self._uncommitted_at = -NEVER

    def reset(self) -> None:
        self.check_at, self._missing_since = NEVER, None

    def on_resigned(self, state: CoreState) -> None:
        """Start waiting for the agents to reconnect, for as long as their leases may last."""
        self._missing_since = state.now
        self.check_at = state.now + state.cache.timing.grant_s

    def check_resigned(self, context: CoreContext, is_gathering: bool) -> None:
        """Record the loss unless the connected nodes may still regain quorum by themselves."""
        state = context.state
        self.check_at = state.now + state.cache.timing.delay_s
        if not is_gathering or self._missing_since is None or staleness.awaited_nodes(state):
            return
        voters = presence.eligible_voters(state)
        if state.now - self._missing_since >= _arbitration_s(state, voters):
            self.check_at = NEVER
            context.writer.put(RecordQuorum(_loss_entry(state, leads=False)))

    def check_leases(self, context: CoreContext) -> None:
        """Update `state.is_split` from the members' leases. Leader only."""
        state, cluster, row = context.state, context.state.cache.cluster, context.state.cache.view
        if cluster is None or row is None:
            return
        if leased_members(state):
            state.is_split, self._missing_since = False, None
            if cluster.quorum_lost:
                context.writer.put(RecordQuorum(None))
            return
        # A new cluster has no quorum to lose while its nodes wait for the grants of their former
        # cluster to expire. Only they know how long that takes.
        is_forming = row.held is None and bool(
            responsive_members(state) - acked_by(state, row.view)
        )
        if self._missing_since is None or is_forming:
            self._missing_since = state.now
        side = largest_side(state)
        wait_s = state.lease_wait_s + _arbitration_s(state, side)
        if not row.is_committed:
            self._uncommitted_at = state.now
        # New incarnations grant nothing during their restart wait. When it ends, they acknowledge
        # the view at once, but report their lease only with a later pong.
        is_new_loss = not cluster.quorum_lost and _has_given_up(state, row)
        if state.now - self._uncommitted_at < state.lease_wait_s and not is_new_loss:
            wait_s += max(state.cache.quiet_period_s, Timing().grant_expiry_s)
        if state.now - self._missing_since >= wait_s:
            state.is_split = True
        if state.is_split and not cluster.quorum_lost:
            context.writer.put(RecordQuorum(_loss_entry(state, leads=True)))


def _has_given_up(state: CoreState, row: ViewRow) -> bool:
    """Return whether a member has turned its guests off for lack of quorum.

    Nothing else gives a member a new incarnation without a restart of its agent.
    """
    return any(
        agent.incarnation != member.incarnation
        and boot_of(agent.incarnation) == boot_of(member.incarnation)
        for member in (() if row.held is None else row.held.members)
        if (agent := state.agents.by_node(member.node)) is not None
    )


def _arbitration_s(state: CoreState, nodes: set[NodeName]) -> float:
    """Return how long `nodes` may need to take over the witness, or 0 if that cannot save them."""
    may_acquire = any(
        agent.node in nodes
        and (agent.witness is None or agent.witness.state is not WitnessState.UNREACHABLE)
        for agent in state.agents
    )
    has_witness = any(config.witness_votes for config in vote_configs(state))
    if has_witness and may_acquire and have_quorum_with_witness(state, nodes):
        return state.cache.timing.witness_hold_s + state.cache.timing.arbitration_max_s
    return 0.0


def _loss_entry(state: CoreState, *, leads: bool) -> entries.LogEntry:
    count = presence.count_present(state, leads=leads)
    return entries.quorum_lost(count.votes, count.config.needed, count.config.total)
