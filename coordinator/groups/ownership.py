"""VM ownership: the plans that assign a VM to a node or fail it over.

A live VM belongs to one incarnation. It is not reassigned until that incarnation confirms that it
stopped, or a view without that incarnation is committed.
"""

from collections.abc import Hashable
from dataclasses import dataclass, replace
from typing import Any

from coordinator import properties
from coordinator.eventlog import entries
from coordinator.eventlog import placement as rule_entries
from coordinator.eventlog.entries import LogEntry
from coordinator.eventlog.isolation import wait_ended
from coordinator.groups import (
    holding,
    isolation,
    machine_types,
    placement_rules,
    processors,
    waits,
)
from coordinator.groups.capacity import free_bytes
from coordinator.groups.placement import Candidates, Rejection, describe
from coordinator.groups.placement_rules import Arrival, nodes_cleaning_up
from coordinator.groups.rules import affinity, preemption, start_order
from coordinator.groups.starts import has_run
from coordinator.groups.waits import WaitKind
from coordinator.networks import mac_addresses
from coordinator.storage.disks import queries
from coordinator.storage.vm import moves, requirements
from coordinator.storage.vm.memory import memory_fate
from coordinator.storage.volumes import reserve
from coordinator.store.disk_rows import DiskState
from coordinator.store.group_rows import GroupRow, group_key
from coordinator.store.rows import VIEW, AttemptRow, VmPhase, VmRow, attempt_key, vm_key
from coordinator.store.rule_rows import Reservation, Waiting
from coordinator.txn.state import LEAP_MAX, CoreState
from coordinator.txn.writer import PART_ROWS, InternalPlan, VmControl, WriteSet
from protocol.advice import advise
from protocol.checkpoints.jobs import JobKind
from protocol.names import Decision, Epoch, Incarnation, NodeName, NodeState, Outcome, VmName
from protocol.units import format_size

Puts = list[tuple[str, dict[str, Any]]]

NO_AUTO_START = "its Priority is 0 (no auto start)"

_WAITING_STATUSES: dict[placement_rules.Check, Waiting] = {
    placement_rules.keeps_anti_affinity: Waiting.AFFINITY,
    placement_rules.has_memory: Waiting.MEMORY,
}


def assign_owner(state: CoreState, vm: VmRow, node: NodeName) -> VmRow:
    """Return `vm` assigned to the current incarnation of `node`, at the next epoch."""
    agent = state.agents.by_node(node)
    assert agent is not None, node
    assert state.may_own(node, agent.incarnation), node
    assert requirements.may_start(state, vm.spec), (
        f"{vm.name}: {requirements.start_blocker(state, vm.spec)}"
    )
    # A saved VM resumes with its original processors and their features.
    is_saved = vm.spec.saved is not None
    spec = vm.spec
    if not is_saved:
        spec = processors.with_host_processor(replace(spec, booted_bytes=0), agent.hello.processor)
        if spec.guest is not None:
            spec = replace(spec, booted_processors=vm.settings.processor_count)
            spec = machine_types.with_machine_type(state, spec, agent.hello)
        spec = mac_addresses.without_taken(state, vm.name, spec)
        spec = mac_addresses.without_foreign(state, node, spec)
    return replace(
        vm,
        spec=mac_addresses.with_assigned(state, node, spec),
        owner=node,
        owner_incarnation=agent.incarnation,
        epoch=Epoch(vm.epoch + 1),
        on=True,
        live=True,
        failed="",
        waiting="",
        saves=None,
        shutdown_failure="",
        assigned_bytes=vm.assigned_bytes if is_saved else 0,
        started_at=state.steady,
        arrived_epoch=Epoch(vm.epoch + 1),
        carried_steps=vm.carried_steps if is_saved else 0,
        is_ready=False if vm.spec.guest and vm.spec.guest.has_services else None,
        reservation=Reservation.HELD,
        kept_epoch=Epoch(0),
    )


def mark_placed(state: CoreState, group: GroupRow) -> GroupRow:
    """Return `group` after placement, recording which preferred owners were members."""
    committed = state.committed_view
    incarnations = (
        () if committed is None else tuple(committed.incarnation_of(n) for n in group.preferred)
    )
    passed = tuple(incarnation for incarnation in incarnations if incarnation is not None)
    return replace(group, move_to=None, waits_until=0.0, passed=passed)


def group_puts(state: CoreState, group: GroupRow) -> Puts:
    """Return the put for the group's row, or no puts if it is unchanged."""
    if group == state.cache.group(group.name):
        return []
    return [(group_key(group.name), group.data())]


@dataclass(frozen=True, slots=True)
class Unplaced:
    reason: str
    cause: Rejection | None = None
    """The main obstacle, unless the cause lies with the whole cluster."""

    kind: WaitKind = WaitKind.FAILURE


def explain_unplaced(state: CoreState, vm: VmRow) -> Unplaced:
    """Explain why `choose_node` found no node."""
    if state.awaits_quorum:
        return Unplaced("the cluster has no quorum", kind=WaitKind.NORMAL)
    if blocker := requirements.disk_blocker(state, vm.spec):
        return Unplaced(blocker)
    if blocker := requirements.volume_blocker(state, vm.spec):
        return Unplaced(blocker, kind=WaitKind.VOLUME)
    if nodes_cleaning_up(state, vm.name):
        reason = "its last migration is still being cleaned up on the nodes that have room for it"
        return Unplaced(reason, kind=WaitKind.NORMAL)
    candidates = Candidates(state, vm, Arrival.START)
    if (node := requirements.pinned_node(state, vm)) is not None:
        (cause,) = candidates.explain([node])
        subject = "it" if vm.spec.saved is None else "its saved state"
        why = f"{subject} is not on shared storage" if vm.clustered else "it is not clustered"
        is_joining = node in state.cache.nodes and state.node_state(node) is NodeState.JOINING
        obstacle = "is not Up yet" if is_joining else cause.obstacle.reason
        return Unplaced(
            f"{why}, so only node {node} can run it, and that node {obstacle}",
            cause,
            WaitKind.NORMAL if is_joining else WaitKind.FAILURE,
        )
    if waits.are_nodes_joining(state):
        return Unplaced("no node is Up yet", kind=WaitKind.NORMAL)
    if shortage := candidates.memory_shortage():
        # The usual case has one sentence, which stays the same while nodes go down and join.
        size = format_size(vm.counted_bytes)
        return Unplaced(f"no node that is Up has {size} of memory free for it", shortage)
    rejections = candidates.explain()
    cause = rejections[0]
    if cause.rule.check is placement_rules.keeps_anti_affinity:
        return Unplaced(candidates.need.barred_nodes[cause.node], cause)
    return Unplaced(describe(rejections), cause)


def choose_node(
    state: CoreState, vm: VmRow, stays: bool = False, soon: bool = False
) -> NodeName | None:
    """Choose a node to start the VM on.

    The target of a move comes first, whatever the soft rules say. With `stays`, the last owner is
    next, unless the group has preferred owners. With `soon`, the node may still be reconnecting to
    the VM's volumes.
    """
    group = state.cache.group(vm.name)
    candidates = Candidates(state, vm, Arrival.START, soon=soon)
    if group.move_to is not None:
        if candidates.accepts(group.move_to):
            return group.move_to
    elif stays and not group.preferred and candidates.is_among_best(vm.owner):
        return vm.owner
    return candidates.best_node()


def awaits_best_node(state: CoreState, vm: VmRow, stays: bool) -> bool:
    """Return whether the node that the rules choose is about to be able to take the VM.

    It may still be reconnecting to the VM's volumes or, after a cold start (`stays`), confirming
    its links. Placing the VM now would give it to whichever node was ready first.
    """
    if stays and _is_confirming_links(state, vm.owner):
        return True
    rows = requirements.rows_for(state, vm.spec)
    if not any(row is not None and requirements.is_recovering(state, row) for row in rows):
        return False
    node = choose_node(state, vm, stays, soon=True)
    return node is not None and not requirements.has_access(state, node, vm.spec)


def _is_confirming_links(state: CoreState, node: NodeName) -> bool:
    """Return whether the node is a connected member that is not Up yet."""
    agent = state.agents.by_node(node)
    return (
        agent is not None
        and state.may_own(node, agent.incarnation)
        and state.node_state(node) is NodeState.JOINING
        and any(state.node_state(peer) is NodeState.UP for peer in state.cache.nodes)
    )


def _move_obstacle(state: CoreState, vm: VmRow, node: NodeName) -> str:
    """Explain why `node`, the target of the VM's move, cannot take it."""
    rejections = Candidates(state, vm, Arrival.START).explain([node])
    return f"that node {rejections[0].obstacle.reason}"


def placement_reason(state: CoreState, vm: VmRow, node: NodeName, stays: bool = False) -> str:
    """Explain, for the event log, why `choose_node` returned `node`."""
    group = state.cache.group(vm.name)
    if vm.reservation is Reservation.PREEMPTED:
        return "It had been pre-empted, and this node has memory for it."
    if node == group.move_to:
        return "This node is the target of its move."
    if group.move_to is not None:
        return (
            f"Its move to node {group.move_to} failed: {_move_obstacle(state, vm, group.move_to)}."
        )
    if reason := affinity.Preferences(state.cache, group).describe(node):
        return reason
    if node in group.preferred:
        return "This node is a preferred owner."
    if vm.waiting_status is Waiting.TURN and node == vm.owner:
        return "This node had memory set aside for it."
    if stays and node == vm.owner:
        return "This node was its previous owner."
    return "This node had the fewest groups among the eligible nodes."


def is_cold_start(state: CoreState) -> bool:
    """Return whether the cluster cold-started within the last ClusterGroupWaitDelay."""
    return state.steady <= _cold_start_deadline(state)


def _cold_start_deadline(state: CoreState) -> float:
    view = state.cache.view
    cold_at = None if view is None else view.cold_at
    return max(_wait_deadline(state, cold_at), _start_deadline(state))


def _start_deadline(state: CoreState) -> float:
    """Return until when the cluster counts as starting after an operator started it."""
    cluster = state.cache.cluster
    return _wait_deadline(state, None if cluster is None else cluster.started_at)


def _wait_deadline(state: CoreState, since: float | None) -> float:
    if since is None:
        return float("-inf")
    return since + properties.number(state.cache, "ClusterGroupWaitDelay")


def _awaits_volumes(state: CoreState, vm: VmRow) -> bool:
    """Return whether the cluster was just started and the VM's volumes are still coming online."""
    return state.steady <= _start_deadline(state) and any(
        row is not None and queries.is_csv(row) and row.state is not DiskState.ONLINE
        for row in requirements.rows_for(state, vm.spec)
    )


def preferred_owner_wait(state: CoreState, vm: VmRow) -> str:
    """Return a reason if the VM waits for a preferred owner after a cold start, else empty."""
    group = state.cache.group(vm.name)
    if state.steady >= group.waits_until or not group.preferred:
        return ""
    candidates = Candidates(state, vm, Arrival.START)
    if set(candidates.among(candidates.nodes())) & set(group.preferred):
        return ""
    return (
        f"after the cold start it is waiting for a preferred owner ({', '.join(group.preferred)})"
    )


@dataclass(frozen=True, slots=True)
class PlaceVm(InternalPlan):
    """Start a VM that should be on and is not live, or record why it cannot be placed."""

    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or vm.phase is not VmPhase.UNPLACED:
            return None
        if core_state.futile is None:
            return self._place(core_state, vm)
        # Thousands of VMs may wait for memory or a volume, and each try examines all nodes.
        needs = _placement_needs(core_state, vm)
        write_set = None if needs in core_state.futile else self._place(core_state, vm)
        if write_set is None:
            core_state.futile.add(needs)
        return write_set

    def _place(self, core_state: CoreState, vm: VmRow) -> WriteSet | None:
        if holding.may_not_start(core_state, vm) or _awaits_volumes(core_state, vm):
            return None
        if reason := preferred_owner_wait(core_state, vm):
            row, puts, log_entries = _wait(
                core_state, vm, reason, status=None, kind=WaitKind.NORMAL
            )
        else:
            row, puts, log_entries = _start_or_wait(core_state, vm)
        if row == vm and not puts:
            return None
        return WriteSet(
            read_set=(VIEW, *requirements.keys_for(core_state, vm.spec)) if row.live else (),
            puts=((vm_key(vm.name), row.data()), *puts),
            log_entries=tuple(log_entries),
        )

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.vm)


Placed = tuple[VmRow, Puts, list[LogEntry]]
"""A VM's new row, the puts for other rows, and the events."""


def _start_or_wait(state: CoreState, vm: VmRow, remark: str = "") -> Placed:
    """Assign the VM to a node, make room for it, or record why it waits."""
    if leaving := min(filter(state.is_powering_off, state.cache.nodes), default=None):
        # Another node would resume it, and then lose its memory together with the quorum.
        reason = f"node {leaving} is shutting down (`{advise('node start', leaving)}` cancels that)"
        return _wait(state, vm, reason, status=None, kind=WaitKind.NORMAL)
    group = state.cache.group(vm.name)
    is_moved = group.move_to is not None and vm.reservation is not Reservation.PREEMPTED
    if not is_moved and (reason := start_order.obstacle(state, vm)):
        return _wait(state, vm, reason, Waiting.DEPENDENCIES, WaitKind.NORMAL)
    stays = is_cold_start(state) or vm.waiting_status in (Waiting.DEPENDENCIES, Waiting.TURN)
    if awaits_best_node(state, vm, stays):
        return vm, [], []
    if (node := choose_node(state, vm, stays) or _node_of_revert(state, vm)) is not None:
        row = assign_owner(state, vm, node)
        detail = placement_reason(state, vm, node, stays)
        log_entry = entries.group_coming_online(vm.name, node, row.epoch, f"{remark}{detail}")
        return row, group_puts(state, mark_placed(state, group)), [log_entry]
    if requirements.may_start(state, vm.spec) and any(
        requirements.is_reconnecting(state, node, vm.spec) for node in state.cache.nodes
    ):
        return vm, [], []  # who must give way, or what is lacking, is known in a moment
    if plan := preemption.choose(state, vm):
        return _preempt(state, vm, plan)
    if vm.waiting_status is Waiting.TURN and free_bytes(state, vm.owner) < 0:
        vm = replace(vm, reservation=Reservation.RELEASED)  # so that its victims can return
    unplaced = explain_unplaced(state, vm)
    reason = unplaced.reason
    cause = unplaced.cause
    status = None if cause is None else _WAITING_STATUSES.get(cause.rule.check)
    if vm.reservation is Reservation.PREEMPTED and status is Waiting.MEMORY:
        reason = f"it was pre-empted by a group of higher priority, and {reason}"
    if cause and status is None and cause.rule.check is not placement_rules.is_in_service:
        advice = Candidates(state, vm, Arrival.START).advice(cause)
        reason = f"{reason}. {advice.removesuffix('.')}"
    return _wait(state, vm, reason, status, unplaced.kind)


def _node_of_revert(state: CoreState, vm: VmRow) -> NodeName | None:
    """A VM that was stopped to apply a checkpoint resumes on its node, though that is paused."""
    last = vm.checkpoints.last
    is_reverted = last is not None and last.kind is JobKind.APPLY and vm.spec.saved is not None
    stays = state.cache.group(vm.name).move_to == vm.owner or not vm.clustered
    if not (is_reverted and stays) or vm.reservation is Reservation.PREEMPTED:
        return None
    return vm.owner if Candidates(state, vm, Arrival.RESTART).accepts(vm.owner) else None


def _wait(
    state: CoreState, vm: VmRow, reason: str, status: Waiting | None, kind: WaitKind
) -> Placed:
    """Record why the VM is not placed, and log it if that is news."""
    is_preempted = vm.reservation is Reservation.PREEMPTED
    puts = []
    if is_preempted:  # its stop was no move
        puts = group_puts(state, replace(state.cache.group(vm.name), move_to=None))
    reason, log_entry = waits.explain(state, vm, reason, kind, is_preempted=is_preempted)
    if status is Waiting.AFFINITY:
        log_entry = replace(log_entry, related=(rule_entries.affinity_conflict(vm.name, reason),))
    row = replace(vm, waiting=reason, waiting_status=status)
    return row, puts, [] if vm.waiting == reason else [log_entry]


def _preempt(state: CoreState, vm: VmRow, plan: preemption.Preemption) -> Placed:
    """Give the VM its node, and stop the victims. If they are many, the next try does the rest."""
    reason = f"it is waiting for other groups to give up memory on node {plan.node}"
    placed = replace(vm, owner=plan.node, reservation=Reservation.HELD)
    row, puts, log_entries = _wait(state, placed, reason, Waiting.TURN, WaitKind.NORMAL)
    for _, victim in plan.victims[: PART_ROWS // 2]:
        reservation = Reservation.PREEMPTED if victim.live else Reservation.RELEASED
        puts.append((vm_key(victim.name), replace(victim, reservation=reservation).data()))
        if victim.live:
            puts += group_puts(state, replace(state.cache.group(victim.name), move_to=plan.node))
            log_entries.append(rule_entries.preempted(victim.name, plan.node, vm.name))
    return row, puts, log_entries


def _placement_needs(state: CoreState, vm: VmRow) -> Hashable:
    """Return all that `PlaceVm` reads of a VM, so that VMs with equal needs share its outcome."""
    group = state.cache.groups.get(vm.name)
    rules = None
    if group is not None:
        if group.names("AntiAffinityClassNames") or affinity.rules_of(state.cache, group):
            return vm.name
        resources = group.configuration.settings, group.machine.settings
        rules = group.move_to, group.waits_until, group.settings, resources, group.rules
    if vm.spec.saved is not None or vm.spec.dvds or nodes_cleaning_up(state, vm.name):
        return vm.name
    sizes = vm.counted_bytes, reserve.start_bytes(state, vm)
    spec = sizes, vm.spec.volumes, vm.spec.switch, vm.spec.adapters, bool(vm.spec.mac)
    return vm.owner, vm.clustered, vm.waiting, vm.reservation, vm.settings.version, spec, rules


@dataclass(frozen=True, slots=True)
class FailOver(InternalPlan):
    """Fail over a VM whose owner left the committed view: abort its migration and restart it."""

    vm: VmName
    incarnation: Incarnation

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not vm.live or vm.owner_incarnation != self.incarnation:
            return None
        if core_state.in_committed_view(vm.owner, self.incarnation):
            return None
        reason = f"node {vm.owner}, the source, was removed from the cluster"
        row, puts, log_entries = release_vm(core_state, vm, reason)
        heard_at = core_state.last_heard(vm.owner, self.incarnation)
        group = core_state.cache.group(vm.name)
        memory_outcome = memory_fate(vm, group, has_run(core_state, vm), has_failed=True)
        log_entries.insert(
            0, entries.owner_lost(vm.name, vm.owner, vm.epoch, heard_at, memory_outcome)
        )
        if vm.unmonitored_at is not None:
            cause = isolation.wait_end_reason(core_state, vm)
            period_s = isolation.period_s(core_state, vm.name)
            log_entries.insert(0, wait_ended(vm.name, vm.owner, vm.epoch, cause, period_s))
        if vm.on:
            row, more_puts, more_entries = self._restart_elsewhere(core_state, row)
            puts += more_puts
            log_entries += more_entries
        puts.append((vm_key(vm.name), row.data()))
        read_set = (VIEW, *requirements.keys_for(core_state, vm.spec))
        return WriteSet(read_set=read_set, puts=tuple(puts), log_entries=tuple(log_entries))

    def _restart_elsewhere(self, state: CoreState, vm: VmRow) -> Placed:
        group = state.cache.group(vm.name)
        cold = is_cold_start(state)
        if holding.may_not_start(state, vm):
            return vm, [], []
        if not group.number("Priority"):
            owner = choose_node(state, vm, stays=cold, soon=True) or _idle_owner(state, vm)
            log_entry = entries.group_left_offline(vm.name, owner, NO_AUTO_START)
            puts = group_puts(state, replace(group, move_to=None))
            return replace(vm, on=False, owner=owner), puts, [log_entry]
        if cold and not group.number("PersistentState"):
            log_entry = entries.group_stays_offline(vm.name, vm.owner)
            return replace(vm, on=False), [], [log_entry]
        if cold and group.preferred:
            # The next reconciliation places it, possibly after waiting for a preferred owner.
            waiting_group = replace(group, waits_until=_cold_start_deadline(state))
            return vm, group_puts(state, waiting_group), []
        return _start_or_wait(state, vm, "It is cold-started from its specification. ")


def _idle_owner(state: CoreState, vm: VmRow) -> NodeName:
    """Choose an owner for a VM that stays off, so that its volumes need not be online yet."""
    if requirements.pinned_node(state, vm) is not None:
        return vm.owner
    return Candidates(state, vm, Arrival.STRANDED).best_node() or vm.owner


def release_vm(state: CoreState, vm: VmRow, reason: str) -> tuple[VmRow, Puts, list[LogEntry]]:
    """Release `vm` from its owner, and abort any open migration with `reason`."""
    vm, puts, log_entries = moves.close_on_owner_loss(state, vm)
    kept_bytes = 0 if vm.spec.saved is None else vm.assigned_bytes
    vm = replace(vm, paused=False, shutdown_s=0.0, assigned_bytes=kept_bytes, unmonitored_at=None)
    vm = replace(vm, resumes_paused=False)
    attempt = None if vm.attempt is None else state.cache.attempts.get(vm.attempt)
    if attempt is None or attempt.decision is not Decision.OPEN:
        return replace(vm, live=False, waiting="", saves=None), puts, log_entries
    ended = abort_attempt(attempt, Outcome.FAILED, reason)
    epoch = Epoch(vm.epoch + 1)
    log_entry = entries.migration_failed(vm.name, attempt.id, vm.owner, epoch, reason)
    row = replace(vm, live=False, epoch=epoch, waiting="", saves=None)
    return row, [*puts, (attempt_key(attempt.id), ended.data())], [*log_entries, log_entry]


def abort_attempt(attempt: AttemptRow, outcome: Outcome, reason: str) -> AttemptRow:
    return replace(attempt, decision=Decision.ABORTED, outcome=outcome, reason=reason)


@dataclass(frozen=True, slots=True)
class RaiseEpoch(InternalPlan):
    """Raise a VM's epoch above one that an agent reported but a restored store has lost."""

    vm: VmName
    reported: Epoch

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not vm.epoch < self.reported <= vm.epoch + LEAP_MAX:
            return None
        attempt = None if vm.attempt is None else core_state.cache.attempts.get(vm.attempt)
        if attempt is not None and attempt.decision is Decision.OPEN:
            return None
        row = replace(vm, epoch=Epoch(self.reported + 1))
        # No guest has the new epoch, so the reported one is stopped or booted again.
        log_entry = entries.resource_failed(
            vm.name,
            vm.owner,
            self.reported,
            reason="its guest is newer than the cluster database, and is turned off",
            memory=entries.MemoryFate.LOST,
        )
        return WriteSet(puts=((vm_key(vm.name), row.data()),), log_entries=(log_entry,))

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.vm)
