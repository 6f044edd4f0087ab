"""Node drains: migrate as many VMs at once as there are slots, with a few retries for each."""

from collections.abc import Mapping, Set

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.groups.migration_slots import blocking_attempt
from coordinator.membership.pauses import (
    OBSTACLES_MAX,
    EndDrain,
    PauseNodePlan,
    ResumeNodePlan,
    has_stopping_vms,
    remaining_vms,
)
from coordinator.membership.stopping import ShutDownNodePlan, StopAfterDrain
from coordinator.migration import admission
from coordinator.migration.admission import migration_target
from coordinator.migration.attempts import Abort, Close, MigrateVmPlan
from coordinator.migration.migrate_request import MigrateVm
from coordinator.migration.move_types import MoveOffline, is_any_under_way
from coordinator.requests import Declined
from coordinator.storage.disks import queries
from coordinator.storage.vm import requirements
from coordinator.store.rows import NodeRow
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, WriteSet
from protocol.names import NodeName, Verify, VmName


class DrainController(Component):
    """Advances all drains. Retry counts are not stored, so a new leader starts again from zero."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._tries: dict[VmName, int] = {}
        self.tried_offline: set[VmName] = set()
        """The VMs whose `MoveOffline` has begun. One that is still there is live migrated."""

        self._handing_over: set[NodeName] = set()
        """The nodes whose drain has had to wait for their disks to move."""

    def subscribe(self, to: Subscriptions) -> None:
        to.commit(PauseNodePlan, self._on_node_changed)
        to.commit(ResumeNodePlan, self._on_node_changed)
        to.commit(ShutDownNodePlan, self._on_node_changed)
        to.commit(MoveOffline, self._on_moved_offline)
        to.commit(Abort, self._on_aborted)
        to.commit(Close, self._on_attempt_closed)

    def _on_node_changed(self, plan: PauseNodePlan | ResumeNodePlan | ShutDownNodePlan) -> None:
        self.reset_tries(plan.body.node)
        self.tick()

    def on_disks_changed(self) -> None:
        """Continue a drain as soon as its disks have moved, and not only at the next tick.

        All members must have found the new owners. Otherwise the first to do so would get the VM,
        whatever the placement rules prefer.
        """
        state = self._context.state
        for node in sorted(self._handing_over):
            row = state.cache.nodes.get(node)
            if row is None or not row.draining:
                self._handing_over.remove(node)
            elif not _has_disks_to_move(state, node) and requirements.do_all_reach_shared_volumes(
                state
            ):
                self._handing_over.remove(node)
                self._advance(row, counts_stuck=False)

    def _on_moved_offline(self, plan: MoveOffline) -> None:
        self.tried_offline.add(plan.vm)

    def _on_aborted(self, plan: Abort) -> None:
        """Let a cancel use up the tries on a quarantined node, which has no `Drain` to store it."""
        state = self._context.state
        attempt = state.cache.attempts[plan.attempt]
        source = state.cache.nodes.get(attempt.source)
        if plan.cancelled and source is not None and source.is_quarantined:
            self._tries[attempt.vm] = state.config.drain_tries

    def _on_attempt_closed(self, plan: Close) -> None:
        self.tick()

    def on_commit(self, plan: Plan, write_set: WriteSet) -> None:
        """Count a migration that the cluster has begun by itself."""
        if not isinstance(plan, MigrateVmPlan) or plan.request is not None:
            return
        if write_set.answer is None and write_set.attempt not in self._context.state.cache.queued:
            self.count_try(plan.body.vm)
            self.tick()  # the node may have more than one migration slot

    def reset_tries(self, node: NodeName) -> None:
        """Reset the retry counts of a node's VMs, when it is resumed or paused again."""
        for vm in self._context.state.cache.ownership.owned_by(node).groups:
            self._tries.pop(vm, None)
            self.tried_offline.discard(vm)

    def count_try(self, vm: VmName) -> None:
        self._tries[vm] = self._tries.get(vm, 0) + 1

    def tick(self) -> None:
        for row in sorted(self._context.state.cache.nodes.values(), key=lambda row: row.name):
            if row.draining:
                self._advance(row)
            elif row.drain is not None and row.drain.stops is not None:
                self._context.writer.put(StopAfterDrain(row.name))
            elif row.is_quarantined:
                self._evacuate(row)

    def _evacuate(self, row: NodeRow) -> None:
        """Live migrate the VMs of a quarantined node away, once it has brought them all back."""
        state = self._context.state
        if row.isolated:
            return self.reset_tries(row.name)
        vm = next_to_move(state, row, self._tries, set(remaining_vms(state, row.name)))
        if isinstance(vm, str):
            request = MigrateVm(vm, _target(row), state.config.policy, Verify.OFF)
            because = f"node {row.name} is quarantined"
            self._context.writer.put(MigrateVmPlan(None, request, because=because))

    def _advance(self, row: NodeRow, *, counts_stuck: bool = True) -> None:
        state = self._context.state
        writer = self._context.writer
        if _has_disks_to_move(state, row.name):
            self._handing_over.add(row.name)
        if is_any_under_way(state):
            return
        move = next_to_move(state, row, self._tries, self.tried_offline)
        if isinstance(move, EndDrain):
            writer.put(EndDrain(row.name, self._obstacles(row)))
        elif isinstance(move, MoveOffline):
            writer.put(move)
        elif move is not None:
            because = f"node {row.name} is being drained"
            request = MigrateVm(move, _target(row), state.config.policy, Verify.OFF)
            writer.put(MigrateVmPlan(None, request, because=because))
        elif counts_stuck and not state.cache.unclosed:
            self._count_stuck(row)

    def _obstacles(self, row: NodeRow) -> tuple[str, ...]:
        """Say why the first few VMs that remain could not leave."""
        state = self._context.state
        obstacles = []
        for vm in remaining_vms(state, row.name)[:OBSTACLES_MAX]:
            checked = migration_target(state, vm, _target(row))
            latest = state.cache.attempts.latest(vm)
            last = "" if latest is None else latest.reason
            cause = checked.message if isinstance(checked, Declined) else last
            obstacles.append(f"{vm}: {cause.rstrip('.')}.")
        return tuple(obstacles)

    def _count_stuck(self, row: NodeRow) -> None:
        """Count a try for each VM without a target, and log the refusal at its last try.

        No migration is active, so waiting will not free one, unless the refusal clears by itself.
        """
        for vm in remaining_vms(self._context.state, row.name):
            checked = migration_target(self._context.state, vm, _target(row))
            if not isinstance(checked, Declined) or checked.code.clears_by_itself:
                continue
            self.count_try(vm)
            if self._tries[vm] == self._context.state.config.drain_tries:
                log_entry = entries.migration_refused(vm, None, checked.message, checked.code)
                self._context.writer.put(LogEvents((log_entry,)))


def _target(row: NodeRow) -> NodeName | None:
    return None if row.drain is None else row.drain.target


def _has_disks_to_move(state: CoreState, node: NodeName) -> bool:
    held = state.committed_view
    incarnation = None if held is None else held.incarnation_of(node)
    return incarnation is not None and queries.has_pending_handover(state, incarnation)


def next_to_move(
    state: CoreState,
    row: NodeRow,
    tries: Mapping[VmName, int],
    tried_offline: Set[VmName] = frozenset(),
) -> VmName | MoveOffline | EndDrain | None:
    """Return the next VM to migrate or move, `EndDrain` if none ever will, or None to wait.

    VMs that are not highly available stay, and are reported when the drain ends. Disks move first,
    because a change of volume owner would stall a VM that is migrating.
    """
    if _has_disks_to_move(state, row.name):
        return None
    if blocking_attempt(state, row.name) is not None:
        return None
    cancelled = () if row.drain is None else row.drain.cancelled
    candidates = [
        vm
        for vm in remaining_vms(state, row.name)
        if tries.get(vm, 0) < state.config.drain_tries
        and vm not in cancelled
        and requirements.pinned_node(state, state.cache.vms[vm]) is None
    ]
    if not candidates:
        is_busy = preconditions.attempts_involving(state, row.name)
        return None if is_busy or has_stopping_vms(state, row.name) else EndDrain(row.name)
    for vm in candidates:
        if vm not in tried_offline and (move := MoveOffline(vm, _target(row))).prepare(state):
            return move
        if not isinstance(admission.migration_target(state, vm, _target(row)), Declined):
            return vm
    return None
