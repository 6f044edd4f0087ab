"""Ensures that some member holds the witness, and logs changes in its state."""

from collections.abc import Iterable, Sequence

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.eventlog.entries import LogEntry
from coordinator.quorum.arbitration import Arbitration, holders, vote_configs
from coordinator.quorum.assignment import responsive_members
from coordinator.txn.context import CoreContext, LogEvents
from protocol.event_ids import EventId
from protocol.messages import Arbitrate
from protocol.names import NodeName, VoteConfig, Witness, WitnessKind, WitnessState


class WitnessMonitor:
    """Tracks the arbitration in progress and the last known holder of the witness."""

    def __init__(self) -> None:
        self._arbitration = Arbitration()
        self._held: tuple[Witness, NodeName] | None = None
        self._logged_unreachable: set[NodeName] = set()
        self._has_failed = False
        """No member reached the file share, and none has acquired it since."""

    def tick(self, context: CoreContext) -> None:
        """Have a member acquire an unheld witness, even if quorum does not need it. Leader only."""
        state = context.state
        config = config_to_arbitrate(vote_configs(state))
        if config is None:
            self._arbitration.reset()
            self._held = None
            return
        responsive = responsive_members(state)
        members = [agent for agent in state.agents if agent.node in responsive]
        held = sorted(holders(state, config) & responsive)
        self._log_changes(context, config, held[0] if held else None, members)
        if held:
            self._arbitration.reset()
        elif members:
            self.request_arbitration(context, members)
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
        config = config_to_arbitrate(vote_configs(state))
        if config is None:
            return
        agent = self._arbitration.next_candidate(
            state.now, agents, timing.delay_s, timing.arbitration_max_s
        )
        if agent is not None:
            order = Arbitrate(context.cluster, state.term, agent.incarnation, config)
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
            last = context.state.cache.nodes.get(self._held[1])
            if last is not None and not last.stopped:  # else an operator has stopped or evicted it
                reason = f"node {last.name} no longer holds it"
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


def config_to_arbitrate(configs: Sequence[VoteConfig]) -> VoteConfig | None:
    """Return the configuration under which to arbitrate, or None if no witness has a vote.

    `configs` is ordered newest first. The result is the newest that names the voting witness, even
    if only an older one gives it a vote, because nodes on the newer one ignore the older.
    """
    counted = next((config for config in configs if config.witness and config.witness_votes), None)
    return counted and next(config for config in configs if config.witness == counted.witness)
