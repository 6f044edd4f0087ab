"""Plans that pause a node, resume it and end its drain."""

import enum
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.groups import placement_rules
from coordinator.groups.capacity import check_accepts_vms
from coordinator.groups.ownership import group_puts
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival, Check
from coordinator.quorum import handover
from coordinator.requests import Declined, Request
from coordinator.resources import core_groups
from coordinator.storage.vm import requirements
from coordinator.store import ids
from coordinator.store.rows import Drain, NodeRow, VmPhase, VmRow, node_key, vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from coordinator.vms.saving import offline_row
from protocol.advice import advise
from protocol.error_codes import NODE_STATE_CODES, ErrorCode
from protocol.names import NodeName, NodeState, VmName

OBSTACLES_MAX = 3
"""A failed drain gives the causes for this many running VMs, and as many others."""


@dataclass(frozen=True, slots=True)
class PauseNode(Request):
    """Exclude a node from placement (Suspend-ClusterNode). `drain` also migrates its VMs away."""

    node: NodeName
    drain: bool
    target: NodeName | None = None
    force: bool = False
    """Take VMs offline if they cannot be moved."""


class PauseNodePlan(Operation[PauseNode]):
    """Suspend-ClusterNode: stop placing groups on a node. `drain` also moves its groups away.

    They go to `target` if it is set. With `force`, VMs that cannot move are taken offline.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        writes = self.prepare_pause(core_state)
        if isinstance(writes, Declined) or not (self.body.drain and core_state.cache.is_strict):
            return writes
        others = core_state.cache.nodes.keys() - {self.body.node}
        if any(core_state.node_state(node) is NodeState.UP for node in others):
            return writes
        message = (
            f"No other node is Up to take the groups of {self.body.node}: resume or start one."
        )
        return Declined(ErrorCode.NODE_DOWN, message)  # MS-CMRP 3.1.4.2.125

    def prepare_pause(self, core_state: CoreState) -> WriteSet | Declined:
        """Also for the last node that is Up, which a shutdown drains all the same."""
        row = core_state.cache.nodes.get(self.body.node)
        if row is None:
            return preconditions.unknown_node(core_state, self.body.node)
        state = core_state.node_state(self.body.node)
        if state not in (NodeState.UP, NodeState.PAUSED):
            message = (
                f"Node {self.body.node} is {state.value}: only a node that is Up can be paused."
            )
            return Declined(NODE_STATE_CODES[state], message)
        if row.paused and not self.body.drain and core_state.cache.is_strict:
            return self._check_options(core_state) or WriteSet()  # MS-CMRP 3.1.4.2.70
        if row.paused and row.draining:
            message = (
                f"Node {self.body.node} is already paused, and is being drained: wait for that to "
                f"end. {advise('node show', self.body.node)} has the drain's status."
            )
            return Declined(ErrorCode.NODE_PAUSED, message)
        if row.paused and not self.body.drain:
            message = f"Node {self.body.node} is already paused: resume it first."
            return Declined(ErrorCode.NODE_PAUSED, message)
        if refusal := self._check_options(core_state):
            return refusal
        drain = self._new_drain(core_state, row) if self.body.drain else None
        paused = replace(
            row, paused=True, draining=self.body.drain, drain=drain, failback_result=""
        )
        core, cluster = WriteSet(), core_state.cache.cluster
        if self.body.drain and cluster is not None:
            moved = core_groups.moved_off(core_state, cluster, self.body.node, self.body.target)
            core = core_groups.changes(core_state, moved, f"node {self.body.node} is being drained")
        return WriteSet(
            puts=((node_key(self.body.node), paused.data()), *core.puts),
            log_entries=(entries.node_paused(self.body.node, self.body.drain), *core.log_entries),
        )

    def _check_options(self, state: CoreState) -> Declined | None:
        if not self.body.drain and (self.body.target is not None or self.body.force):
            message = "A target node and force apply only to a drain: ask for one, or omit them."
            return Declined(ErrorCode.BAD_REQUEST, message)
        if self.body.target == self.body.node:
            message = f"Node {self.body.node} cannot be drained to itself: choose another target."
            return Declined(ErrorCode.SAME_NODE, message)
        return None if self.body.target is None else check_accepts_vms(state, self.body.target)

    def _new_drain(self, state: CoreState, row: NodeRow) -> Drain:
        """Record what the node owns, and what an earlier drain of this pause has moved."""
        cache = state.cache
        groups = set(row.drain.groups if row.paused and row.drain is not None else ())
        groups |= {ids.vm_guid(cache, vm) for vm in _groups_on(state, self.body.node)}
        if cache.cluster is not None:
            owner = core_groups.owner_of(state, cache.cluster, core_groups.CLUSTER_GROUP)
            groups |= {core_groups.CLUSTER_GROUP} if owner == self.body.node else set()
        return Drain(tuple(sorted(groups)), self.body.target, self.body.force)

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"node": self.body.node}


class FailbackMode(enum.Enum):
    """Which drained groups return to a resumed node: none, all, or those that allow failback."""

    NONE = "NoFailback"
    IMMEDIATE = "Immediate"
    POLICY = "Policy"


@dataclass(frozen=True, slots=True)
class ResumeNode(Request):
    node: NodeName
    failback: FailbackMode = FailbackMode.NONE


class ResumeNodePlan(Operation[ResumeNode]):
    """Resume-ClusterNode: let the node accept groups again, and end any drain.

    Unless `failback` is NoFailback, `ResumeFailback` then returns the groups that were drained.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        row = core_state.cache.nodes.get(self.body.node)
        if row is None:
            return preconditions.unknown_node(core_state, self.body.node)
        if not row.paused:
            message = f"Node {self.body.node} is not paused: there is nothing to resume."
            return Declined(ErrorCode.NODE_NOT_PAUSED, message)
        drain = None
        if self.body.failback is not FailbackMode.NONE and row.drain is not None:
            drain = Drain(row.drain.groups, failback=self.body.failback.value)
        resumed = replace(row, paused=False, draining=False, drain=drain)
        core = self._return_cluster_group(core_state, drain)
        return WriteSet(
            puts=((node_key(self.body.node), resumed.data()), *core.puts),
            log_entries=(entries.node_resumed(self.body.node), *core.log_entries),
        )

    def _return_cluster_group(self, state: CoreState, drain: Drain | None) -> WriteSet:
        cluster, group = state.cache.cluster, core_groups.CLUSTER_GROUP
        is_wanted = self.body.failback is FailbackMode.IMMEDIATE and drain and group in drain.groups
        is_up = state.node_state(self.body.node) is NodeState.PAUSED
        if cluster is None or not (is_wanted and is_up):
            return WriteSet()
        moved = core_groups.moved_to(state, cluster, group, self.body.node)
        return core_groups.changes(state, moved, f"node {self.body.node} was resumed with failback")

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"node": self.body.node}


@dataclass(frozen=True, slots=True)
class EndDrain(InternalPlan):
    """End a drain that has no VMs left to migrate. The node stays paused.

    Before that, in parts, a forced drain takes the remaining VMs offline, and the groups that are
    not running get another owner. `obstacles` says why VMs could not migrate. The drain has failed
    if the node still owns a group, or if its groups left because it did.
    """

    node: NodeName
    obstacles: tuple[str, ...] = field(default=(), compare=False)

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.nodes.get(self.node)
        if row is None or not row.draining:
            return None
        drain, left = row.drain or Drain(), remaining_vms(core_state, self.node)
        if drain.force and (part := _take_next_offline(core_state, left)):
            return part
        if has_stopping_vms(core_state, self.node):
            return None
        if part := _move_next_idle_group(core_state, self.node, drain):
            return part
        if handover.delays_drain(core_state, self.node):
            return None
        owned = _groups_on(core_state, self.node)
        log_entry = entries.drain_ended(self.node, tuple(vm.name for vm in owned))
        if core_state.committed_incarnation(self.node) is None:
            log_entry = entries.drain_interrupted(self.node)
        idle = [_idle_obstacle(core_state, vm) for vm in owned if not vm.live][:OBSTACLES_MAX]
        is_complete = log_entry.level == "info"
        failure = "" if is_complete else " ".join((log_entry.text, *self.obstacles, *idle))
        ended = replace(row, draining=False, drain=replace(drain, failure=failure))
        return WriteSet(puts=((node_key(self.node), ended.data()),), log_entries=(log_entry,))


def _take_next_offline(state: CoreState, left: tuple[VmName, ...]) -> WriteSet | None:
    for vm in (state.cache.vms[name] for name in left):
        if preconditions.check_vm_idle(state, vm) or preconditions.check_no_storage_move(vm):
            continue
        group = replace(state.cache.group(vm.name), move_to=None, retry_at=None)
        return WriteSet(
            puts=((vm_key(vm.name), offline_row(state, vm).data()), *group_puts(state, group)),
            log_entries=(entries.group_going_offline(vm.name, vm.owner, vm.epoch),),
            is_partial=True,
        )
    return None


def _move_next_idle_group(state: CoreState, node: NodeName, drain: Drain) -> WriteSet | None:
    """Give one group that is not running to another node."""
    for vm in _groups_on(state, node):
        if (
            vm.live
            or preconditions.check_vm_idle(state, vm)
            or preconditions.check_no_storage_move(vm)
        ):
            continue
        other = _new_owner(state, vm, drain)
        if other is not None:
            return WriteSet(
                puts=((vm_key(vm.name), replace(vm, owner=other).data()),),
                log_entries=(entries.group_moved(vm.name, node, other, "it was not running"),),
                is_partial=True,
            )
    return None


def _new_owner(state: CoreState, vm: VmRow, drain: Drain) -> NodeName | None:
    for waived in _waived_rules(state, vm, drain):
        candidates = Candidates(state, vm, Arrival.AT_REST, soon=True, ignoring=waived)
        if drain.target is not None and candidates.is_among_best(drain.target):
            return drain.target
        if (node := candidates.best_node()) is not None:
            return node
    return None


def _waived_rules(state: CoreState, vm: VmRow, drain: Drain) -> Iterator[set[Check]]:
    """Yield the placement rules that a drain may ignore for an idle group, the fewest first."""
    yield set()
    # Its memory is only set aside. A shutdown ends also if it stays, and so overbooks no node.
    if vm.is_off and drain.stops is None:
        yield {placement_rules.has_memory}
    # MS-CMRP 3.1.4.2.125: the group moves even to a node on which it cannot come online.
    if drain.force and state.cache.is_strict:
        policies = {rule.check for rule in placement_rules.RULES} - {
            placement_rules.may_leave_its_node,
            placement_rules.is_in_service,
            placement_rules.has_cleaned_up,
        }
        yield policies - {placement_rules.is_a_possible_owner}
        yield policies


def _idle_obstacle(state: CoreState, vm: VmRow) -> str:
    """Say why a group that is not running has no other owner."""
    refusal = (
        preconditions.check_vm_idle(state, vm)
        or preconditions.check_no_storage_move(vm)
        or requirements.check_may_leave(state, vm)
    )
    cause = refusal.message if refusal else "No other possible owner can take it."
    return f"{vm.name} is {'off' if vm.spec.saved is None else 'saved'}: {cause}"


def _groups_on(state: CoreState, node: NodeName) -> list[VmRow]:
    """Return the node's clustered VMs, highest priority first. A drain ignores all others."""
    names = state.by_priority(state.cache.ownership.owned_by(node).groups)
    return [vm for name in names if (vm := state.cache.vms[name]).clustered]


def remaining_vms(state: CoreState, node: NodeName) -> tuple[VmName, ...]:
    """Return the groups that are running or starting on `node`, highest priority first."""
    return tuple(vm.name for vm in _groups_on(state, node) if vm.phase is VmPhase.ASSIGNED)


def has_stopping_vms(state: CoreState, node: NodeName) -> bool:
    """Return whether a group on `node` is still being saved or turned off."""
    return any(vm.phase is VmPhase.STOPPING for vm in _groups_on(state, node))
