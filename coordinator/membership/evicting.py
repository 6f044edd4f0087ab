"""Remove-ClusterNode: permanently remove a node and its vote."""

import math
from dataclasses import dataclass, replace

from coordinator import preconditions, properties
from coordinator.eventlog import entries
from coordinator.groups.capacity import needed_bytes
from coordinator.groups.placement import NO_GROUP, Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.quorum import assignment
from coordinator.requests import Declined, Request
from coordinator.store.dropped_members import DropCause
from coordinator.store.rows import VIEW, ViewRow, VmRow, node_key, vm_key
from coordinator.store.tombstones import EvictedRow, evicted_key
from coordinator.txn.drop_reasons import dropped_for
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.view_history import departed_incarnations, next_view_number
from coordinator.txn.writer import PART_ROWS, WriteSet
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, NodeState, View


@dataclass(frozen=True, slots=True)
class EvictNode(Request):
    """Permanently remove a node and its vote (Remove-ClusterNode)."""

    node: NodeName


class EvictNodePlan(Operation[EvictNode]):
    """Delete the node's row and vote and write a view without it, in one transaction.

    Stopped VMs that do not fit into that transaction are reassigned before it. An interrupted
    eviction therefore leaves the node in the cluster, with fewer stopped VMs.
    """

    answered_when_held = True

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row, node = core_state.cache.view, self.body.node
        refusal = check_evictable(core_state, node)
        if refusal is not None:
            return refusal
        assert row is not None
        stopped = _stopped_vms(core_state, node)
        reassigned = _reassign_vms(core_state, node, stopped[:PART_ROWS])
        vm_puts = tuple((vm_key(vm.name), vm.data()) for vm in reassigned)
        losses = tuple(
            entries.saved_state_evicted(vm.name, node)
            for vm in stopped[:PART_ROWS]
            if _is_saved_on(vm, node)
        )
        if len(stopped) > PART_ROWS:
            return WriteSet(puts=vm_puts, log_entries=losses, is_partial=True)
        members = tuple(member for member in row.view.members if member.node != node)
        dropped = tuple(
            dropped_for(core_state, member, DropCause.EVICTED)
            for member in row.view.members
            if member.node == node
        )
        view = View(
            next_view_number(core_state), members, assignment.next_config(core_state, without=node)
        )
        written = ViewRow(
            view,
            row.held,
            core_state.term,
            changed=True,
            dropped=dropped,
            left=departed_incarnations(row, members),
        )
        evicted = EvictedRow(node, core_state.steady, core_state.term)
        puts = [(VIEW, written.data()), (evicted_key(node), evicted.data())]
        puts += vm_puts
        log_entries = (entries.node_evicted(node), *losses)
        return WriteSet(puts=tuple(puts), deletes=(node_key(node),), log_entries=log_entries)

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"node": self.body.node}


def check_evictable(state: CoreState, node: NodeName) -> Declined | None:
    """Return why `node` cannot be evicted now, or None. The first obstacle to fix comes first."""
    row, cache = state.cache.view, state.cache
    if row is None or node not in cache.nodes:
        return preconditions.unknown_node(state, node)
    if len(cache.nodes) == 1:
        message = f"Node {node} is the last node of the cluster (5939): remove the cluster instead."
        return Declined(ErrorCode.LAST_NODE, message)
    running = sorted(vm for vm in cache.ownership.owned_by(node).groups if cache.vms[vm].live)
    if running and state.node_state(node) is not NodeState.DOWN:
        remedy = "drain it before you evict it"
        if cache.nodes[node].draining:
            remedy = (
                "its drain is still running. Wait for the drain before you evict it, as "
                f"`Suspend-ClusterNode -Drain -Wait` and `{advise('drain', node)}` do"
            )
        message = f"Node {node} runs {', '.join(running)}: {remedy}."
        return Declined(ErrorCode.NODE_OWNS_GROUPS, message, is_lab_limit=True)
    if refusal := preconditions.check_node_idle(state, node):
        return refusal
    if not row.is_committed or state.now < state.quiet_until:
        message = "The membership is changing: retry in a few seconds."
        return Declined(ErrorCode.VIEW_PENDING, message, waits_for="the change of membership")
    return assignment.check_quorum_without(state, node, evict=True)


def _stopped_vms(state: CoreState, node: NodeName) -> list[VmRow]:
    """Return the node's VMs that are off or saved. Those with their memory on it are last."""
    cache = state.cache
    owned = (cache.vms[name] for name in cache.ownership.owned_by(node).groups)
    return sorted(
        (vm for vm in owned if not vm.live or _is_saved_on(vm, node)),
        key=lambda vm: (_is_saved_on(vm, node), cache.revision(vm_key(vm.name)), vm.name),
    )


def _is_saved_on(vm: VmRow, node: NodeName) -> bool:
    return vm.spec.saved is not None and vm.spec.saved.node == node


def _reassign_vms(state: CoreState, node: NodeName, vms: list[VmRow]) -> list[VmRow]:
    """Return `vms` without the saved states on `node`, and reassigned unless they fail over."""
    others = sorted(state.cache.nodes.keys() - {node})

    def reassign(vm: VmRow) -> VmRow:
        spec = replace(vm.spec, saved=None) if _is_saved_on(vm, node) else vm.spec
        size = needed_bytes(state, vm)
        candidates = Candidates(state, vm, Arrival.STRANDED, group=NO_GROUP, memory_bytes=size)
        owner = candidates.best_node(lambda other: other != node) or others[0]
        return replace(vm, spec=spec, owner=vm.owner if vm.live else owner)

    return list(map(reassign, vms))


def check_evict_delay(state: CoreState, node: NodeName) -> Declined | None:
    """Decline to add a node that was evicted less than AddEvictDelay ago."""
    row = state.cache.evicted.get(node)
    if row is None:
        return None
    delay_s = properties.number(state.cache, "AddEvictDelay")
    waited_s = state.steady - row.at
    if row.term != state.term:
        # The wall clock may lag that of the evicting coordinator, or may have been set back. The
        # time spent leading is a lower bound on any clock.
        waited_s = max(waited_s, state.now - state.leading_since)
    left_s = delay_s - waited_s
    if left_s <= 0:
        return None
    message = (
        f"Node {node} was recently evicted (AddEvictDelay): add it again in {math.ceil(left_s)} s."
    )
    return Declined(ErrorCode.EVICT_DELAY, message)
