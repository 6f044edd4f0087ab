"""The transactions that change who has how many votes while the cluster runs.

All of them are one thing: a view of the same members under another vote configuration, which holds
once quorums of the old and of the new live by it.
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.quorum.assignment import is_dynamic, next_config, present, why_not
from coordinator.quorum.witnesses import why_mode_unfit, why_place_unfit
from coordinator.requests import Declined, SetQuorum, SetWeight
from coordinator.storage.disks import quorum_disk
from coordinator.store.rows import CLUSTER, VIEW, ViewRow, node_key
from coordinator.txn.state import CoreState
from coordinator.txn.view_history import next_number
from coordinator.txn.writer import InternalPlan, RequestPlan, WriteSet
from protocol.names import NodeName, QuorumMode, View, VoteConfig

NO_CLUSTER = Declined(409, "no-cluster", "There is no cluster whose votes could be changed.")


def changed_view(state: CoreState, config: VoteConfig) -> dict[str, Any]:
    """The VIEW row of the same members under `config`."""
    row = state.cache.view
    assert row is not None
    view = View(next_number(state), row.view.members, config)
    return ViewRow(view, row.held, state.term, changed=True, left=row.left).data()


@dataclass(frozen=True, slots=True)
class ChangeQuorum(RequestPlan):
    """Set-ClusterQuorum: another mode or witness."""

    request: RequestId
    body: SetQuorum
    answered_when_held = True

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row, mode, witness = core_state.cache.view, self.body.mode, self.body.witness
        if row is None:
            return NO_CLUSTER
        if refusal := why_mode_unfit(mode, witness):
            return refusal
        if witness is not None:
            named = quorum_disk.found(core_state, witness)
            if isinstance(named, Declined):
                return named
            witness = named
        if witness and (refusal := why_place_unfit(core_state, witness, core_state.cache.nodes)):
            log_entry = entries.witness_misplaced(witness.name, refusal.message)
            return WriteSet(log_entries=(log_entry,), answer=refusal)
        config = next_config(core_state, mode=(mode, witness))
        if _same(config, row.view.votes):
            return WriteSet()
        if refusal := _why_disk_alone(row.view.votes, config):
            return refusal
        if refusal := why_not(core_state, config, present(core_state)):
            return refusal
        log_entry = entries.quorum_changed(mode.value, None if witness is None else witness.name)
        puts = (
            (VIEW, changed_view(core_state, config)),
            *quorum_disk.puts_for(core_state, witness),
        )
        return WriteSet((CLUSTER,), puts, log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return quorum_told(state)


@dataclass(frozen=True, slots=True)
class Weigh(RequestPlan):
    """NodeWeight: a node's vote is taken away, or given back. It owns what it owned."""

    request: RequestId
    body: SetWeight
    answered_when_held = True

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row, node = core_state.cache.view, self.body.node
        if row is None:
            return NO_CLUSTER
        known = core_state.cache.nodes.get(node)
        if known is None:
            return preconditions.unknown_node(core_state, node)
        if self.body.weight not in (0, 1):
            message = f"{self.body.weight} is no weight of a node: give 0 or 1 (5954)."
            return Declined(422, "bad-weight", message)
        if row.view.votes.mode is QuorumMode.DISK_ONLY:
            message = (
                "In disk-only mode no node has a vote, so none can be weighed (5954): choose"
                " another mode first."
            )
            return Declined(409, "disk-only", message)
        if known.weight == self.body.weight:
            return WriteSet()
        config = next_config(core_state, weights={node: self.body.weight})
        if refusal := why_not(core_state, config, present(core_state)):
            return refusal
        weighed = replace(known, weight=self.body.weight)
        log_entry = entries.node_weighed(node, self.body.weight)
        puts = ((VIEW, changed_view(core_state, config)), (node_key(node), weighed.data()))
        return WriteSet((CLUSTER,), puts, log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        node = self.body.node
        votes = 0 if state.cache.view is None else dict(state.cache.view.view.votes.votes)[node]
        return {"node": node, "weight": state.cache.nodes[node].weight, "votes": votes}


@dataclass(frozen=True, slots=True)
class Reweigh(InternalPlan):
    """Dynamic quorum: deal the votes anew among those who are up now."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        config = reweighed(core_state)
        if config is None:
            return None
        log_entry = entries.votes_dealt(config)
        return WriteSet(
            (CLUSTER,), ((VIEW, changed_view(core_state, config)),), log_entries=(log_entry,)
        )


def reweighed(state: CoreState) -> VoteConfig | None:
    """The votes as dynamic quorum would have them; None if they are so, or cannot be changed now.

    Who was forced to run without a quorum keeps those votes until that ends.
    """
    row = state.cache.view
    if row is None or not is_dynamic(state) or row.view.votes.forced:
        return None
    config = next_config(state, up=up_of(state))
    if _same(config, row.view.votes) or why_not(state, config, present(state)):
        return None
    return config


def up_of(state: CoreState) -> set[NodeName]:
    """Members that are to go on as such: one that is being stopped hands its vote over first."""
    row, nodes = state.cache.view, state.cache.nodes
    members = () if row is None else row.view.members
    return {m.node for m in members if m.node not in nodes or not nodes[m.node].stopped}


def quorum_told(state: CoreState) -> dict[str, object]:
    row = state.cache.view
    assert row is not None
    votes = row.view.votes
    return {
        "mode": votes.mode.value,
        "witness": None if votes.witness is None else votes.witness.name,
        "votes": votes.total,
        "needed": votes.needed,
    }


def _same(one: VoteConfig, other: VoteConfig) -> bool:
    return replace(one, index=0) == replace(other, index=0)


def _why_disk_alone(before: VoteConfig, after: VoteConfig) -> Declined | None:
    """The last vote is given to a disk only when the nodes have shown that they reach it."""
    if after.mode is not QuorumMode.DISK_ONLY or before.witness == after.witness:
        return None
    message = (
        "With this disk as the only voter nobody would have a quorum before a node has taken it:"
        f" set {QuorumMode.NODE_AND_DISK.value} with the same disk first."
    )
    return Declined(409, "quorum-would-be-lost", message)
