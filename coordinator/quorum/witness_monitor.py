"""Ensures that some member holds the witness, and logs changes in its state."""

from collections.abc import Iterable, Sequence, Set
from functools import partial

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.quorum import handover, majority
from coordinator.quorum.arbitration import (
    Arbitration,
    have_quorum_with_witness,
    holders,
    replaced_config,
    retirement_of,
    vote_configs,
)
from coordinator.quorum.assignment import due_votes
from coordinator.quorum.voters import (
    largest_side,
    responsive_members,
    staying_members,
)
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from protocol.event_ids import EventId
from protocol.messages import Arbitrate, RetireWitness
from protocol.names import NodeName, VoteConfig, Witness, WitnessKind, WitnessState


class WitnessMonitor:
    """Tracks the arbitration in progress and the last known holder of the witness."""

    def __init__(self) -> None:
        self._arbitration = Arbitration()
        self._held: tuple[Witness, NodeName] | None = None
        self._logged_unreachable: set[NodeName] = set()
        self._has_failed = False
        """No member reached the file share, and none has acquired it since."""

        self._retiring_since: dict[int, float] = {}
        """By the index of the replaced votes: when this coordinator saw their change pending."""

        self._retirement_asked_at = float("-inf")
        self._holder_seen_at = float("-inf")

    def carriers(self, state: CoreState, config: VoteConfig) -> set[NodeName]:
        """Return the nodes whose response stands for the witness, when a leader checks its quorum.

        A holder without a lease releases the witness. If the leader resigned for that, it would
        have the witness acquired, lead, and resign again without end.
        """
        timing = state.cache.timing
        nodes = holders(state, config)
        if config != replaced_config(state):
            recently = state.now - timing.grant_s
            if nodes:
                self._holder_seen_at = state.now
            elif self._holder_seen_at > recently and handover.is_evicting(state):
                # An evicted holder is disconnected before its successor has the witness.
                nodes = {each.node for each in handover.successors(state)}
            return nodes | {
                each.node for each in state.agents if each.witness_available_at > recently
            }
        since = self._retiring_since.get(config.index, state.now)
        self._retiring_since = {config.index: since}
        is_in_time = state.now < since + 2 * timing.witness_hold_s + timing.arbitration_max_s
        return set(state.cache.nodes) if is_in_time or retirement_of(state, config) else nodes

    def tick(self, context: CoreContext) -> None:
        """Have a member acquire an unheld witness, even if quorum does not need it. Leader only."""
        state = context.state
        row = state.cache.view
        config = _wanted_witness_config(state)
        if config is None or row is None:
            self._arbitration.reset()
            self._held = None
            return
        responsive = responsive_members(state)
        members = [agent for agent in state.agents if agent.node in responsive]
        acked = {agent.node for agent in members if agent.acked == row.view.number}
        self.request_retirement(context, (each for each in state.agents if each.welcomed), acked)
        staying = staying_members(state)
        held = holders(state, config) & responsive
        if config.witness == row.view.votes.witness:
            self._log_changes(context, config, min(held & staying or held, default=None), members)
        planned = handover.planned_successors(state)
        if held and planned and held.isdisjoint(agent.node for agent in planned):
            self.request_arbitration(context, planned)
        elif held & staying or (state.is_split and not _may_end_split(state)):
            self._arbitration.reset()
        elif held:
            self.request_arbitration(context, handover.successors(state))
        elif members:
            preferred = [agent for agent in members if agent.node in staying]
            self.request_arbitration(context, preferred or members)
        else:
            # All members have restarted, and stopped nodes gave this leader its quorum. The nodes
            # that may join need the witness for their first view.
            started = {name for name, row in state.cache.nodes.items() if not row.stopped}
            if not holders(state, config) & started:
                joining = [
                    agent for agent in state.agents if agent.welcomed and agent.node in started
                ]
                self.request_arbitration(context, joining)

    def request_arbitration(self, context: CoreContext, agents: Iterable[Agent]) -> None:
        """Ask one of `agents` to acquire the witness, unless an attempt is still in progress."""
        state, timing = context.state, context.state.cache.timing
        config = _wanted_witness_config(state)
        if config is None:
            return
        agent = self._arbitration.next_candidate(
            state.now,
            agents,
            timing.delay_s,
            timing.arbitration_max_s,
            rank=partial(handover.rank, state),
        )
        if agent is not None:
            leaving = handover.leaving_incarnations(state)
            context.send(
                agent, Arbitrate(context.cluster, state.term, agent.incarnation, config, leaving)
            )

    def request_retirement(
        self, context: CoreContext, agents: Iterable[Agent], voters: Set[NodeName]
    ) -> None:
        """Ask `agents` to retire a replaced witness, if `voters` need its vote for the change."""
        state = context.state
        row = state.cache.view
        old = replaced_config(state)
        if row is None or old is None or old.witness is None or majority.has_quorum(old, voters):
            return
        retirement = retirement_of(state, old)
        is_done = retirement is not None and retirement.view == row.view.number
        if is_done or state.now - self._retirement_asked_at < state.cache.timing.delay_s / 2:
            return
        self._retirement_asked_at = state.now
        view = row.view
        for agent in agents:
            header = context.cluster, state.term, agent.incarnation
            order = RetireWitness(*header, witness=old.witness, votes=view.votes, view=view.number)
            context.send(agent, order)

    def reset(self) -> None:
        self._arbitration.reset()

    def _log_changes(
        self,
        context: CoreContext,
        config: VoteConfig,
        holder: NodeName | None,
        members: list[Agent],
    ) -> None:
        witness = config.witness
        assert witness is not None
        log_entries = []
        current = None if holder is None else (witness, holder)
        if current != self._held and holder is not None:
            log_entries.append(entries.witness_acquired(witness.name, holder))
        elif current is None and self._held is not None and self._held[0] == witness:
            last = self._held[1]
            if not _was_relieved(context.state, last):
                reason = f"node {last} no longer holds it"
                log_entries.append(entries.witness_failed(witness.name, reason))
        self._held = current
        unreachable = {
            agent.node
            for agent in members
            if agent.witness is not None and agent.witness.state is WitnessState.UNREACHABLE
        }
        is_share = witness.kind is WitnessKind.SHARE
        for node in sorted(unreachable - self._logged_unreachable):
            log_entry = entries.witness_unreachable(witness.name, node, is_share)
            if witness.kind is WitnessKind.CLOUD:
                log_entry = LogEntry(
                    EventId.CLOUD_WITNESS_UNREACHABLE, "warning", log_entry.text, node
                )
            log_entries.append(log_entry)
        self._logged_unreachable = unreachable
        is_lost = is_share and holder is None and 0 < len(unreachable) == len(members)
        if is_lost and not self._has_failed:
            log_entries += entries.share_witness_failed(witness.name)
        self._has_failed = holder is None and (is_lost or self._has_failed)
        if log_entries:
            context.writer.put(LogEvents(tuple(log_entries)))


def _was_relieved(state: CoreState, node: NodeName) -> bool:
    """Return whether a holder lost the witness on purpose. It may report before its successor."""
    row = state.cache.nodes.get(node)
    if row is None or row.stopped:
        return True
    agent = state.agents.by_node(node)
    if agent is None or agent.witness is None or agent.witness.state is WitnessState.UNREACHABLE:
        return False
    return handover.is_drained(state, node) or handover.is_following_group(state)


def _may_end_split(state: CoreState) -> bool:
    has_candidates = any(agent.join_probe is not None for agent in state.agents)
    return has_candidates or have_quorum_with_witness(state, largest_side(state))


def _wanted_witness_config(state: CoreState) -> VoteConfig | None:
    """As `config_to_arbitrate`. A witness without a vote is acquired if a due change needs it."""
    configs = vote_configs(state)
    if config := config_to_arbitrate(configs):
        return config
    due = due_votes(state) if configs and configs[0].witness else None
    if due is None or not due.witness_votes or majority.has_quorum(due, staying_members(state)):
        return None
    return configs[0]


def config_to_arbitrate(configs: Sequence[VoteConfig]) -> VoteConfig | None:
    """Return the configuration under which to arbitrate, or None if no witness has a vote.

    `configs` is ordered newest first. The result is the newest that names the voting witness, even
    if only an older one gives it a vote, because nodes on the newer one ignore the older.
    """
    counted = next((config for config in configs if config.witness and config.witness_votes), None)
    return counted and next(config for config in configs if config.witness == counted.witness)
