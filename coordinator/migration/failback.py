"""Failback: return a group to a preferred owner that has rejoined, at once or in its failback
window.
"""

from dataclasses import dataclass, replace

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.groups.ownership import group_puts, mark_placed
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.migration import admission
from coordinator.migration.attempts import MigrateVmPlan
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.storage.vm import requirements
from coordinator.store.group_properties import NONE
from coordinator.store.group_rows import GroupRow
from coordinator.store.rows import VmRow, vm_key
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.names import NodeName, Verify, VmName

RETRY_DELAY_S = 300.0
"""The minimum time between failback migrations of a VM, which delays the retry after a failure."""


def local_hour(state: CoreState) -> int:
    return int((state.wall + state.config.local_offset_s) // 3600) % 24


def in_window(start: int, end: int, hour: int) -> bool:
    """Return whether `hour` is in [FailbackWindowStart, FailbackWindowEnd), which may span
    midnight.

    If either is unset, every hour matches. If they are equal, only that hour does.
    """
    if NONE in (start, end):
        return True
    if start == end:
        return hour == start
    if start < end:
        return start <= hour < end
    return hour >= start or hour < end


def failback_target(state: CoreState, vm: VmRow, group: GroupRow, hour: int) -> NodeName | None:
    """Return the best preferred owner that outranks the current one and joined after the group was
    placed.
    """
    if not group.number("AutoFailbackType") or not group.preferred:
        return None
    start, end = group.number("FailbackWindowStart"), group.number("FailbackWindowEnd")
    if not in_window(start, end, hour):
        return None
    preferred = group.preferred
    rank = preferred.index(vm.owner) if vm.owner in preferred else len(preferred)
    returned = [
        node
        for node in preferred[:rank]
        if (agent := state.agents.by_node(node)) and agent.incarnation not in group.passed
    ]
    if not returned or not requirements.may_start(state, vm.spec):
        return None
    arrival = Arrival.LIVE if vm.live else Arrival.AT_REST
    # A running VM waits for a preferred owner that is busy, rather than go to the next one.
    candidates = Candidates(state, vm, arrival, soon=vm.live, group=group)
    return next(filter(candidates.is_among_best, returned), None)


@dataclass(frozen=True, slots=True)
class FailBackOffline(InternalPlan):
    """Change the owner of a group that is not running."""

    vm: VmName
    node: NodeName
    reason: str = "a preferred owner came back"

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or vm.live or vm.attempt is not None or vm.owner == self.node:
            return None
        if preconditions.check_no_transfer(vm) or preconditions.check_no_storage_move(vm):
            return None
        if not Candidates(core_state, vm, Arrival.AT_REST).is_among_best(self.node):
            return None
        row = replace(vm, owner=self.node)
        group = mark_placed(core_state, core_state.cache.group(vm.name))
        log_entries = (
            entries.group_failing_back(vm.name, vm.owner, self.node),
            entries.group_moved(vm.name, vm.owner, self.node, self.reason),
        )
        return WriteSet(
            puts=((vm_key(vm.name), row.data()), *group_puts(core_state, group)),
            log_entries=log_entries,
        )


class Failback(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._retry_at: dict[VmName, float] = {}

    def tick(self) -> None:
        """Start the failbacks that are due."""
        state = self._context.state
        hour = local_hour(state)
        self._retry_at = {vm: at for vm, at in self._retry_at.items() if state.now < at}
        for name in sorted(state.cache.away_from_preferred - self._retry_at.keys()):
            vm = state.cache.vms[name]
            node = failback_target(state, vm, state.cache.groups[name], hour)
            if node is not None:
                self._fail_back(vm, node)

    def _fail_back(self, vm: VmRow, node: NodeName) -> None:
        state, writer = self._context.state, self._context.writer
        if not vm.live:
            if not vm.should_run:
                writer.put(FailBackOffline(vm.name, node))
            return
        if isinstance(admission.migration_target(state, vm.name, node), Declined):
            return
        self._retry_at[vm.name] = state.now + RETRY_DELAY_S
        because = f"its preferred owner {node} came back"
        body = MigrateVm(vm.name, node, state.config.policy, Verify.OFF)
        writer.put(MigrateVmPlan(None, body, because, is_failback=True, keeps_soft_rules=True))
