"""Forced quorum: the only decision that is ever made without a quorum.

An operator names connected nodes and confirms that no other node of the cluster is running
anything. From then on only those nodes vote, until the members again have a quorum of the
configured votes. Guests are protected by that confirmation and by one more rule: the forced view is
committed, and other nodes' VMs are restarted, only after every lease grant that the named nodes may
have given has expired.
"""

from collections.abc import Set
from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.networks.networks import as_member
from coordinator.quorum.arbitration import have_quorum
from coordinator.quorum.assignment import (
    next_index,
)
from coordinator.quorum.voters import (
    leased_members,
    responsive_members,
)
from coordinator.requests import Declined, Request
from coordinator.store.dropped_members import DropCause
from coordinator.store.rows import CLUSTER, VIEW, ViewRow, node_key
from coordinator.txn.drop_reasons import dropped_for
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.view_history import departed_incarnations, next_view_number
from coordinator.txn.writer import RequestPlan, WriteSet
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, View, VoteConfig


@dataclass(frozen=True, slots=True)
class ForceQuorum(Request):
    """Force quorum on `nodes` (Start-ClusterNode -FixQuorum).

    `confirmed` is the operator's confirmation that no other node of the cluster is running
    anything.
    """

    nodes: tuple[NodeName, ...]
    confirmed: bool
    ignores_state: bool = False
    """Leave the groups offline that are not running (IgnorePersistentState)."""


def check_force(state: CoreState, body: ForceQuorum) -> Declined | None:
    """Return why quorum cannot be forced on these nodes now, or None."""
    if not body.nodes or len(set(body.nodes)) != len(body.nodes):
        message = "List the nodes to run the cluster on, each once."
        return Declined(ErrorCode.BAD_NODES, message)
    for node in body.nodes:
        if node not in state.cache.nodes:
            return preconditions.unknown_node(state, node)
    if not body.confirmed:
        others = [node for node in sorted(state.cache.nodes) if node not in body.nodes]
        message = (
            f"Running on {', '.join(body.nodes)} without quorum is safe only if nothing runs "
            "anywhere else; otherwise VMs may run twice. Make sure that every other node "
            f"({', '.join(others) or 'none'}) is off or stopped and stays so until it rejoins, "
            "then pass --confirm."
        )
        return Declined(ErrorCode.CONFIRMATION_MISSING, message)
    return check_connected(body, {agent.node for agent in state.agents})


def check_connected(body: ForceQuorum, connected: Set[NodeName]) -> Declined | None:
    for node in body.nodes:
        if node not in connected:
            message = f"Node {node} is not connected: start its agent, or leave it out."
            return Declined(ErrorCode.NODE_UNREACHABLE, message)
    return None


def may_be_losing_quorum(state: CoreState) -> bool:
    """Return whether a leader lacks voters or leases, but has not yet concluded that it is lost."""
    if state.is_split:
        return False
    return not leased_members(state) or not have_quorum(state, responsive_members(state))


@dataclass(frozen=True, slots=True)
class DeclineForce(RequestPlan):
    """Decline a request to force quorum on a cluster that has it."""

    request: RequestId

    def prepare(self, core_state: CoreState) -> Declined:
        if core_state.cache.cluster is None:
            message = "There is no cluster to force quorum on: form one first."
            return Declined(ErrorCode.NO_CLUSTER, message)
        message = "The cluster already has quorum: start or join nodes normally."
        return Declined(ErrorCode.QUORUM_PRESENT, message)


class ForceQuorumPlan(Operation[ForceQuorum]):
    """Write the forced view, as a new leader's first decision or to end a split."""

    answered_when_held = True

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = core_state.cache.view
        if row is None:
            return Declined(ErrorCode.NO_CLUSTER, "There is no cluster to force quorum on.")
        if refusal := check_force(core_state, self.body):
            return refusal
        current, nodes = row.view.votes, tuple(sorted(self.body.nodes))
        votes = tuple((node, 1) for node in nodes)
        config = VoteConfig(
            next_index(core_state), votes, current.mode, current.witness, 0, forced=True
        )
        members = {
            agent.node: as_member(core_state, agent)
            for agent in core_state.agents
            if agent.node in core_state.cache.nodes
            and agent.incarnation not in row.left
            and (agent.node in nodes or not agent.hello.prevents_quorum)
        }
        staying = tuple(members[node] for node in sorted(members))
        incarnations = {member.incarnation for member in staying}
        out = tuple(
            dropped_for(core_state, m, DropCause.FORCED)
            for m in row.view.members
            if m.incarnation not in incarnations
        )
        written = ViewRow(
            View(next_view_number(core_state), staying, config),
            row.held,
            core_state.term,
            changed=True,
            dropped=(*(() if row.is_committed else row.dropped), *out),
            left=departed_incarnations(row, staying),
        )
        log_entry = entries.quorum_forced(nodes)
        puts, cluster = [(VIEW, written.data())], core_state.cache.cluster
        if cluster is not None and (cluster.stopped or self.body.ignores_state):
            offline = self.body.ignores_state
            started = replace(cluster, stopped=False, started=(), keeps_offline=offline)
            puts.append((CLUSTER, started.data()))
        for node in nodes:
            known = core_state.cache.nodes[node]
            if known.stopped or known.is_quarantined:
                running = replace(known, stopped=False, quarantined_until=None)
                puts.append((node_key(node), running.data()))
        return WriteSet((CLUSTER,), tuple(puts), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"nodes": sorted(self.body.nodes), "forced": True}
