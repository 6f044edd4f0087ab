"""Plans that change the votes of a running cluster.

Each writes a view with the same members and a new vote configuration. The view is committed once
quorums of both the old and the new configuration acknowledge it (joint consensus).
"""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.quorum.arbitration import vote_configs
from coordinator.quorum.assignment import (
    are_same_votes,
    check_vote_change,
    due_votes,
    is_dynamic,
    next_config,
)
from coordinator.quorum.voters import (
    leased_members,
    nodes_awaiting_vote,
    responsive_members,
)
from coordinator.quorum.witnesses import KIND_LABELS, check_location, check_mode, check_supported
from coordinator.requests import Declined, Request
from coordinator.storage.disks import quorum_disk
from coordinator.store.rows import CLUSTER, VIEW, ViewRow, node_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.view_history import next_view_number
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, QuorumMode, View, VoteConfig, Witness

NO_CLUSTER = Declined(
    ErrorCode.NO_CLUSTER, "There is no cluster to change votes in: form one first."
)


def changed_view(state: CoreState, config: VoteConfig) -> dict[str, Any]:
    """Return the data of a view row with the same members and the votes of `config`."""
    row = state.cache.view
    assert row is not None
    view = View(next_view_number(state), row.view.members, config)
    return ViewRow(view, row.held, state.term, changed=True, left=row.left).data()


@dataclass(frozen=True, slots=True)
class SetQuorum(Request):
    """Change the quorum mode and witness of a running cluster (Set-ClusterQuorum)."""

    mode: QuorumMode
    witness: Witness | None
    probe_failure: str | None = None
    """Empty if all members can use the witness, None until they tried. `WitnessProbes` sets it."""


class SetQuorumPlan(Operation[SetQuorum]):
    """Set-ClusterQuorum: change the mode or the witness. It is dropped if it needs a probe."""

    answered_when_held = True

    def prepare(self, core_state: CoreState) -> WriteSet | Declined | None:
        row, mode, witness = core_state.cache.view, self.body.mode, self.body.witness
        if row is None:
            return NO_CLUSTER
        cache = core_state.cache
        if refusal := check_mode(mode, witness) or check_supported(witness, cache.personality):
            return refusal
        if witness is not None:
            named = quorum_disk.resolve_witness(core_state, witness)
            if isinstance(named, Declined):
                return named
            witness = named
        if witness and (refusal := check_location(core_state, witness, core_state.cache.nodes)):
            return _rejection(witness, refusal)
        config = next_config(core_state, mode=(mode, witness))
        if are_same_votes(config, row.view.votes):
            return WriteSet()
        if refusal := _check_disk_only(row.view.votes, config):
            return refusal
        if refusal := check_vote_change(core_state, config, responsive_members(core_state)):
            return refusal
        current = row.view.votes.witness
        if witness is not None and (current is None or current.path != witness.path):
            if self.body.probe_failure is None:
                return None
            if self.body.probe_failure:
                return _rejection(witness, _unusable(witness, self.body.probe_failure))
        log_entry = entries.quorum_changed(mode.value, None if witness is None else witness.name)
        puts = (
            (VIEW, changed_view(core_state, config)),
            *quorum_disk.puts_for(core_state, witness),
        )
        return WriteSet((CLUSTER,), puts, log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return quorum_summary(state)


def _unusable(witness: Witness, failure: str) -> Declined:
    message = (
        f"The quorum was not changed to use {KIND_LABELS[witness.kind]} at {witness.path}, because "
        f"{failure.removesuffix('.')}. Correct that, or choose another witness."
    )
    return Declined(ErrorCode.BAD_WITNESS, message)


def _rejection(witness: Witness, refusal: Declined) -> WriteSet:
    log_entry = entries.witness_rejected(witness.name, refusal.message)
    return WriteSet(log_entries=(log_entry,), answer=refusal)


@dataclass(frozen=True, slots=True)
class SetWeight(Request):
    """Set NodeWeight: 0 removes the node's vote, 1 restores it."""

    node: NodeName
    weight: int


class SetWeightPlan(Operation[SetWeight]):
    """Set NodeWeight, which removes or restores a node's vote. Ownership is unaffected."""

    answered_when_held = True

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row, node = core_state.cache.view, self.body.node
        if row is None:
            return NO_CLUSTER
        known = core_state.cache.nodes.get(node)
        if known is None:
            return preconditions.unknown_node(core_state, node)
        if self.body.weight not in (0, 1):
            message = f"Invalid node weight {self.body.weight}: expected 0 or 1 (5954)."
            return Declined(ErrorCode.BAD_WEIGHT, message)
        if row.view.votes.mode is QuorumMode.DISK_ONLY:
            message = (
                "Nodes have no votes in disk-only mode, so their weight cannot be set (5954): "
                "choose another mode first."
            )
            return Declined(ErrorCode.DISK_ONLY, message)
        if known.weight == self.body.weight:
            return WriteSet()
        config = next_config(core_state, weights={node: self.body.weight})
        if refusal := check_vote_change(core_state, config, responsive_members(core_state)):
            return refusal
        updated = replace(known, weight=self.body.weight)
        log_entry = entries.node_weight_set(node, self.body.weight)
        puts = ((VIEW, changed_view(core_state, config)), (node_key(node), updated.data()))
        return WriteSet((CLUSTER,), puts, log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        node = self.body.node
        votes = (
            0 if state.cache.view is None else dict(state.cache.view.view.votes.votes).get(node, 0)
        )
        return {"node": node, "weight": state.cache.nodes[node].weight, "votes": votes}


@dataclass(frozen=True, slots=True)
class AdjustVotes(InternalPlan):
    """Follow a change of members or properties with the votes, or end a forced quorum."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        config = adjusted_votes(core_state)
        if config is None:
            return None
        puts = ((VIEW, changed_view(core_state, config)),)
        if nodes_awaiting_vote(core_state) and not is_dynamic(core_state):
            return WriteSet((CLUSTER,), puts)  # this completes an addition, which has its events
        was_forced = vote_configs(core_state)[0].forced
        log_entry = entries.forced_quorum_ended() if was_forced else entries.votes_adjusted(config)
        return WriteSet((CLUSTER,), puts, log_entries=(log_entry,))


def adjusted_votes(state: CoreState) -> VoteConfig | None:
    """Return the votes that are due, if the members with a lease have quorum before and after."""
    config = due_votes(state)
    if config is None or check_vote_change(state, config, leased_members(state)):
        return None
    return config


def quorum_summary(state: CoreState) -> dict[str, object]:
    row = state.cache.view
    assert row is not None
    votes = row.view.votes
    return {
        "mode": votes.mode.value,
        "witness": None if votes.witness is None else votes.witness.name,
        "votes": votes.total,
        "needed": votes.needed,
    }


def _check_disk_only(before: VoteConfig, after: VoteConfig) -> Declined | None:
    """Allow disk-only mode only with the current witness, which nodes are known to reach."""
    if after.mode is not QuorumMode.DISK_ONLY or before.witness == after.witness:
        return None
    message = (
        "With this disk as the only voter there would be no quorum until a node acquires it: set "
        f"{QuorumMode.NODE_AND_DISK.value} with the same disk first."
    )
    return Declined(ErrorCode.QUORUM_WOULD_BE_LOST, message, is_lab_limit=True)
