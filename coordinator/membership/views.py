"""Computes the next membership view, and defines the plans that propose and commit views."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.membership import dropouts, joining, links
from coordinator.membership.shutdown import has_ended_while_stopped
from coordinator.membership.stopping import leave_cause
from coordinator.networks.networks import as_member
from coordinator.quorum import arbitration, majority, service
from coordinator.quorum.arbitration import vote_configs
from coordinator.quorum.assignment import next_index
from coordinator.quorum.voters import (
    leased_members,
    reach_each_other,
)
from coordinator.resources import core_groups
from coordinator.store.dropped_members import DropCause, DroppedMember
from coordinator.store.rows import VIEW, ViewRow
from coordinator.txn.drop_reasons import dropped_for
from coordinator.txn.state import CoreState
from coordinator.txn.view_history import departed_incarnations, next_view_number
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.names import Member, NodeName, View, ViewNumber, VoteConfig


@dataclass(frozen=True, slots=True)
class ViewChanges:
    """The members of the next view, and those that it drops."""

    members: tuple[Member, ...]
    dropped: tuple[DroppedMember, ...]


def next_changes(state: CoreState) -> ViewChanges | None:
    """Return the next view's changes, or None if there are none or they would lack quorum.

    A pending view is replaced only to drop a member, for lack of votes or in a split; otherwise
    joiners wait for it. If too few members would remain, those without a lease are kept, and then
    also those with broken links. While no member has a lease, no live one is dropped: that would
    not give the others a lease.
    """
    row = state.cache.view
    if row is None:
        return None
    ended = _members_to_drop(
        state, row, lambda member: failure_cause(state, member) or leave_cause(state, member)
    )
    links.track_members(state, {out.node for out in ended})
    if state.now < state.quiet_until:
        return None
    cut = links.run_regroup(state, {out.node for out in ended})
    partitioned = _members_to_drop(
        state, row, lambda member: DropCause.LINKS_BROKEN if member.node in cut else None
    )
    leaseless = _members_to_drop(state, row, lambda member: no_lease_cause(state, member))
    known = {out.node for out in (*ended, *partitioned)}
    removed_alive = (*partitioned, *(out for out in leaseless if out.node not in known))
    if removed_alive and not leased_members(state):
        removed_alive = partitioned = ()
    if (
        ended
        and not removed_alive
        and all(joining.is_result_imminent(state, out.node) for out in ended)
    ):
        return None  # one view can then replace the incarnations of the nodes that have restarted
    for excluded in dict.fromkeys((removed_alive, partitioned, ())):  # usually identical
        if changes := _changes_without(state, row, ended, excluded):
            return changes
    return None


def _members_to_drop(
    state: CoreState, row: ViewRow, cause_of: Callable[[Member], DropCause | None]
) -> tuple[DroppedMember, ...]:
    causes = ((member, cause_of(member)) for member in row.view.members)
    return tuple(dropped_for(state, member, cause) for member, cause in causes if cause)


def _changes_without(
    state: CoreState,
    row: ViewRow,
    ended: tuple[DroppedMember, ...],
    removed_alive: tuple[DroppedMember, ...],
) -> ViewChanges | None:
    """Drop the given members and add all admissible joiners, if the result has quorum.

    Nodes in quarantine are added only if quorum requires them.
    """
    dropped = (*ended, *removed_alive)
    out = {drop.node for drop in dropped}
    stopped = {drop.node for drop in ended if drop.cause is DropCause.STOPPED}
    members = {member.node: member for member in row.view.members if member.node not in out}
    waiting = [agent for agent in joining.candidates(state) if agent.node not in members]
    unbarred = [agent for agent in waiting if not dropouts.is_barred(state, agent.node)]
    is_pending = not row.is_committed and not state.is_split and _has_live_quorum(state, row.view)
    for agents in (unbarred, waiting):
        joined = joining.admissible(state, agents, members.keys())
        nodes = {**members, **{agent.node: as_member(state, agent) for agent in joined}}
        if nodes and arbitration.have_quorum(state, set(nodes), releasing=stopped):
            if not dropped and (not joined or is_pending):
                return None
            return ViewChanges(tuple(nodes[node] for node in sorted(nodes)), dropped)
    return None


def _has_live_quorum(state: CoreState, view: View) -> bool:
    """Return whether the view's responsive members have quorum.

    Voters may be lost while a vote change is pending. Other nodes must then be admitted, or the
    view would never be committed.
    """
    responsive = {member.node for member in view.members if not state.is_silent(member.node)}
    return arbitration.have_quorum(state, responsive)


def failure_cause(state: CoreState, member: Member) -> DropCause | None:
    """Return why the member's incarnation has ended, or None."""
    agent = state.agents.by_node(member.node)
    row = state.cache.view
    if (
        agent is not None
        and agent.welcomed
        and agent.incarnation != member.incarnation
        and row is not None
        and agent.incarnation not in row.left
    ):
        return DropCause.RESTARTED
    if state.is_silent(member.node) and _is_unreachable(state, member.node):
        return DropCause.UNREACHABLE
    return None


def no_lease_cause(state: CoreState, member: Member) -> DropCause | None:
    """Return a cause of removal if a connected member has had no lease for a lease period.

    A new incarnation that still waits for its predecessor's grants to expire has no view yet, and
    is exempt during its grace period.
    """
    agent = state.agents.by_incarnation(member.node, member.incarnation)
    lease_s = state.cache.timing.grant_s
    if (
        agent is not None
        and agent.no_lease_since is not None
        and not state.is_silent(member.node)
        and state.in_committed_view(member.node, member.incarnation)
        and (agent.view > 0 or not links.in_grace_period(state, member))
        and state.now - agent.no_lease_since > lease_s
    ):
        return DropCause.NO_LEASE
    return None


def _is_unreachable(state: CoreState, node: NodeName) -> bool:
    """Return whether every responsive member, and at least one, reports `node` as unreachable."""
    row = state.cache.view
    assert row is not None
    any_report = False
    for member in row.view.members:
        agent = state.agents.by_incarnation(member.node, member.incarnation)
        if agent is None or member.node == node or state.is_silent(member.node):
            continue
        if not agent.has_reported or node in agent.reachable_peers:
            return False
        any_report = True
    return any_report


def acked_by(state: CoreState, view: View) -> set[NodeName]:
    """Return the members that have acknowledged `view` in this term."""
    return {
        member.node
        for member in view.members
        if (agent := state.agents.by_incarnation(member.node, member.incarnation)) is not None
        and agent.acked == view.number
    }


def witness_acked(state: CoreState, view: View, config: VoteConfig) -> bool:
    """Return whether the holder of `config`'s witness has recorded and acknowledged `view`.

    An acknowledgement refers to the view's own witness, so a different one must be retired instead.
    """
    if config.witness != view.votes.witness:
        retirement = arbitration.retirement_of(state, config)
        return retirement is not None and retirement.view == view.number
    return any(
        agent.acked_with_witness == view.number
        for member in view.members
        if (agent := state.agents.by_incarnation(member.node, member.incarnation)) is not None
    )


def can_commit(state: CoreState) -> bool:
    """Return whether quorums of the old and new vote configurations acked the pending view.

    A forced view needs only its own quorum, but must wait until all earlier lease grants to other
    nodes have expired. Except in a cluster's first view, the voters must also reach each other.
    """
    row = state.cache.view
    if row is None or row.is_committed:
        return False
    if row.view.votes.forced and state.now < state.quiet_until:
        return False
    acked = acked_by(state, row.view)
    is_acked = all(
        majority.has_quorum(config, acked, witness_acked(state, row.view, config))
        for config in vote_configs(state)
    )
    return is_acked and (row.held is None or reach_each_other(state, acked, row.view.votes))


@dataclass(frozen=True, slots=True)
class ProposeNext(InternalPlan):
    """Write the view that `next_changes` returns. It is sent to the agents after the write."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row, changes = core_state.cache.view, next_changes(core_state)
        if row is None or changes is None:
            return None
        pending = () if row.is_committed else row.dropped
        number = next_view_number(core_state)
        written = ViewRow(
            View(number, changes.members, row.view.votes),
            row.held,
            core_state.term,
            row.changed and not row.is_committed,
            (*pending, *changes.dropped),
            departed_incarnations(row, changes.members),
        )
        return WriteSet(puts=((VIEW, written.data()),))


@dataclass(frozen=True, slots=True)
class RenumberView(InternalPlan):
    """Rewrite the same membership with numbers above those that a stale store has missed."""

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.view
        if row is None:
            return None
        votes = row.view.votes
        outnumbered = core_state.highest_index > votes.index
        if row.view.number >= core_state.highest_view and not outnumbered:
            return None
        if outnumbered:
            votes = replace(votes, index=next_index(core_state))
        view = replace(row.view, number=next_view_number(core_state), votes=votes)
        changed = outnumbered or (row.changed and not row.is_committed)
        again = replace(row, view=view, term=core_state.term, changed=changed)
        return WriteSet(puts=((VIEW, again.data()),))


def _removal_entry(state: CoreState, out: DroppedMember, number: ViewNumber) -> entries.LogEntry:
    if out.cause.is_planned:
        return entries.node_left(out.node, out.incarnation, number, out.reason)
    heard_at = state.last_heard(out.node, out.incarnation)
    return entries.node_removed(out.node, out.incarnation, number, out.reason, heard_at)


@dataclass(frozen=True, slots=True)
class CommitView(InternalPlan):
    """Mark view `number` as committed. From then on it determines who may own VMs."""

    number: ViewNumber

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.view
        if row is None or row.view.number != self.number or not can_commit(core_state):
            return None
        before = set() if row.held is None else {m.incarnation for m in row.held.members}
        gone = [
            dropped_for(core_state, out, DropCause.CLUSTER_STOPPED)
            if has_ended_while_stopped(core_state, out.node, out.incarnation)
            else out
            for out in row.dropped
            if out.incarnation in before
        ]
        log_entries = [_removal_entry(core_state, out, self.number) for out in gone]
        cut_off = (out.node for out in gone if out.cause.is_cut_off)
        log_entries += service.entries_for_removal(core_state, cut_off)
        log_entries += [
            entries.node_joined(member.node, member.incarnation, self.number)
            for member in row.view.members
            if member.incarnation not in before
        ]
        written = replace(row, held=row.view, dropped=())
        acked = acked_by(core_state, row.view)
        if before and not any(
            member.incarnation in before for member in row.view.members if member.node in acked
        ):
            written = replace(written, cold_at=core_state.steady)
        is_start = written.cold_at != row.cold_at or (row.changed and row.view.votes.forced)
        unasked = [] if is_start else [out for out in gone if not out.cause.is_planned]
        lost = dropouts.record(core_state, {out: out.cause.is_cut_off for out in unasked})
        core = core_groups.fail_over(core_state, row.view)
        return WriteSet(
            puts=((VIEW, written.data()), *lost.puts, *core.puts),
            log_entries=(*log_entries, *lost.log_entries, *core.log_entries),
        )
