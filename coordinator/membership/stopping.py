"""Stop-ClusterNode and Start-ClusterNode: stop and start a node's cluster service.

Stopping marks the node's row. Its groups are then stopped cleanly and started elsewhere. Once it
has none, it leaves the view without waiting for a heartbeat timeout. Its agent stays connected, but
the node is Down and in no view until it is started again.

A node that shuts down is drained first if DrainOnShutdown is set.
"""

from dataclasses import dataclass, replace

from coordinator import preconditions, properties
from coordinator.eventlog import entries
from coordinator.eventlog import isolation as log
from coordinator.membership import dropouts, shutdown
from coordinator.membership.pauses import PauseNode, PauseNodePlan
from coordinator.quorum import arbitration, assignment, handover
from coordinator.quorum.voters import (
    responsive_members,
)
from coordinator.requests import Declined, Request
from coordinator.storage.disks import queries
from coordinator.store.dropped_members import DropCause
from coordinator.store.rows import Drain, NodeRow, node_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from coordinator.vms.node_shutdown import with_stop_actions
from protocol.advice import describe_dead_node
from protocol.error_codes import ErrorCode
from protocol.names import Member, NodeName, NodeState
from protocol.remedies import Action, Remedy
from protocol.windows.personalities import Feature


def must_evacuate(state: CoreState, node: NodeName) -> bool:
    """Return whether an operator stopped the node, so that its groups must move."""
    row = state.cache.nodes.get(node)
    return row is not None and row.stopped


def leave_cause(state: CoreState, member: Member) -> DropCause | None:
    """Return the cause of removal for a stopped or quarantined member with nothing left."""
    is_stopped = must_evacuate(state, member.node)
    if not (is_stopped or _is_dispensable(state, member.node)) or has_groups(state, member):
        return None
    if queries.has_pending_handover(state, member.incarnation):
        return None
    if not is_stopped:
        return DropCause.QUARANTINED
    return None if handover.is_awaited(state, member.node) else DropCause.STOPPED


def _is_dispensable(state: CoreState, node: NodeName) -> bool:
    """Return whether the node is barred by a quarantine, and quorum holds without it."""
    if not dropouts.is_barred(state, node):
        return False
    others = responsive_members(state) - {node}
    return arbitration.have_quorum(state, others)


def has_groups(state: CoreState, member: Member) -> bool:
    """Return whether the incarnation still owns a live VM or is part of a migration."""
    incarnation, cache = member.incarnation, state.cache
    owned = (cache.vms[name] for name in cache.ownership.owned_by(member.node).groups)
    return any(vm.live and vm.owner_incarnation == incarnation for vm in owned) or any(
        incarnation in (attempt.source_incarnation, attempt.target_incarnation)
        for attempt in cache.unclosed.values()
    )


@dataclass(frozen=True, slots=True)
class ShutDownNode(Request):
    """Stop the cluster service of a node whose operating system is shutting down."""

    node: NodeName


@dataclass(frozen=True, slots=True)
class StopNode(Request):
    """Stop a node's cluster service (Stop-ClusterNode). Its groups move, then it is Down."""

    node: NodeName


class ShutDownNodePlan(Operation[ShutDownNode]):
    """Begin a drain, or take over one in progress, that `StopAfterDrain` follows."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        node = self.body.node
        row, incarnation = core_state.cache.nodes.get(node), core_state.committed_incarnation(node)
        drains = properties.number(core_state.cache, "DrainOnShutdown")
        if row is None or row.stopped or incarnation is None or not drains:
            stop = StopNodePlan(self.request, StopNode(node)).prepare(core_state)
            if isinstance(stop, Declined) or (row is not None and _is_shutting_down(row)):
                return stop
            return with_stop_actions(core_state, node, stop)
        if refusal := check_votes(core_state, node):
            return refusal
        pause = PauseNodePlan(self.request, PauseNode(node, drain=True))
        begun = WriteSet() if row.draining else pause.prepare_pause(core_state)
        if isinstance(begun, Declined):
            return begun
        puts, key = dict(begun.puts), node_key(node)
        paused = NodeRow.read(puts[key]) if key in puts else row
        was_paused = _without_shutdown(row).paused
        drain = replace(paused.drain or Drain(), stops=incarnation, was_paused=was_paused)
        puts[key] = replace(paused, drain=drain).data()
        return replace(begun, puts=tuple(puts.items()))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"node": self.body.node}


@dataclass(frozen=True, slots=True)
class StopAfterDrain(InternalPlan):
    """Stop a node that was drained for its shutdown, unless it is gone or quorum needs it now."""

    node: NodeName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.nodes.get(self.node)
        if row is None or row.draining or row.drain is None or row.drain.stops is None:
            return None
        is_gone = not core_state.in_committed_view(self.node, row.drain.stops)
        if is_gone or check_votes(core_state, self.node):
            return WriteSet(puts=((node_key(self.node), _without_shutdown(row).data()),))
        if preconditions.check_node_idle(core_state, self.node):
            return None
        return _write_stop(core_state, row)


def _is_shutting_down(row: NodeRow) -> bool:
    return row.drain is not None and row.drain.stops is not None


def _without_shutdown(row: NodeRow) -> NodeRow:
    """Undo the pause that a shutdown began, so that the node is Up when it returns."""
    if row.drain is None or row.drain.stops is None:
        return row
    if row.drain.was_paused:
        return replace(row, drain=replace(row.drain, stops=None, was_paused=False))
    return replace(row, paused=False, draining=False, drain=None)


def _write_stop(state: CoreState, row: NodeRow) -> WriteSet:
    is_shutdown = _is_shutting_down(row)
    row = _without_shutdown(row)
    stopped = replace(row, stopped=True, draining=False)
    if row.draining:
        failure = f"Node {row.name} was stopped before its drain had ended."
        stopped = replace(stopped, drain=replace(row.drain or Drain(), failure=failure))
    stop = WriteSet(
        puts=((node_key(row.name), stopped.data()),), log_entries=(entries.node_stopped(row.name),)
    )
    return with_stop_actions(state, row.name, stop) if is_shutdown else stop


class StopNodePlan(Operation[StopNode]):
    """Mark the node as stopped. The reconciler and the next view do the rest."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = core_state.cache.nodes.get(self.body.node)
        if row is None:
            return preconditions.unknown_node(core_state, self.body.node)
        if row.stopped:
            message = f"Node {self.body.node} is already stopped: start it first."
            return Declined(ErrorCode.NODE_STOPPED, message)
        refusal = check_votes(core_state, self.body.node) or preconditions.check_node_idle(
            core_state, self.body.node
        )
        return refusal or _write_stop(core_state, row)

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"node": self.body.node, "state": state.node_state(self.body.node).value}


def check_votes(state: CoreState, node: NodeName) -> Declined | None:
    """Decline to stop a member that the quorum depends on. That is what Stop-Cluster is for."""
    if state.committed_view is None or state.committed_view.incarnation_of(node) is None:
        return None
    refusal = assignment.check_quorum_without(state, node)
    if refusal is None:
        return None
    message = f"{refusal.message} To stop all nodes, stop the cluster (Stop-Cluster)."
    return replace(refusal, message=message)


@dataclass(frozen=True, slots=True)
class StartNode(Request):
    """Start a node's cluster service (Start-ClusterNode). The node rejoins when it can."""

    node: NodeName
    ignores_state: bool = False
    clears_quarantine: bool = False


class StartNodePlan(Operation[StartNode]):
    """Clear the stopped mark. The node rejoins as soon as it is connected.

    `ignores_state` leaves all groups offline if this node's start is what starts the cluster.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = core_state.cache.nodes.get(self.body.node)
        if row is None:
            return preconditions.unknown_node(core_state, self.body.node)
        if self.body.clears_quarantine and (
            refusal := preconditions.require_feature(core_state, Feature.QUARANTINE)
        ):
            return refusal
        cluster = core_state.cache.cluster
        if cluster is not None and cluster.stopped:
            return shutdown.start_one_node(
                core_state, cluster, self.body.node, self.body.ignores_state
            )
        if row.is_quarantined:
            return self._start_quarantined(row)
        if self.body.clears_quarantine and row.dropouts and not core_state.stops_its_vms(row.name):
            return WriteSet(puts=((node_key(row.name), replace(row, dropouts=()).data()),))
        if not core_state.stops_its_vms(row.name):
            is_down = core_state.node_state(row.name) is NodeState.DOWN
            if is_down and core_state.agents.by_node(row.name) is None:
                return Declined(ErrorCode.NODE_DOWN, describe_dead_node(row.name))
            message = f"Node {self.body.node} is not stopped: there is nothing to start."
            return Declined(ErrorCode.NODE_NOT_STOPPED, message)
        started = replace(row, stopped=False, powering_off=None)
        if self.body.clears_quarantine:
            started = replace(started, dropouts=())
        log_entry = entries.node_started(self.body.node)
        return WriteSet(
            puts=((node_key(self.body.node), started.data()),), log_entries=(log_entry,)
        )

    def _start_quarantined(self, row: NodeRow) -> WriteSet | Declined:
        if not self.body.clears_quarantine:
            message = f"Node {row.name} is quarantined: clear its quarantine."
            clear = Remedy((Action.CLEAR_QUARANTINE,), row.name)
            return Declined(ErrorCode.NODE_QUARANTINED, message, remedies=(clear,))
        started = replace(row, stopped=False, quarantined_until=None)
        log_entry = log.quarantine_ended(row.name, "an operator has cleared it")
        return WriteSet(puts=((node_key(row.name), started.data()),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"node": self.body.node, "state": state.node_state(self.body.node).value}
