"""Resume-ClusterNode -Failback: return the groups that a drain moved away."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from coordinator.eventlog import entries
from coordinator.groups.capacity import check_accepts_vms
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.membership.pauses import FailbackMode
from coordinator.migration import admission
from coordinator.migration.attempts import MigrateVmPlan
from coordinator.migration.failback import FailBackOffline, in_window, local_hour
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.store import ids
from coordinator.store.rows import Drain, NodeRow, VmRow, node_key
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.names import NodeName, NodeState, Verify, VmName

PATIENCE_S = 10.0
"""How long a refusal must last to be final. A node that just rejoined may lack its volumes."""


def _drained_vms(state: CoreState, drain: Drain, known: Mapping[VmName, str]) -> dict[VmName, str]:
    """Return the VMId of each drained VM. All VMs are searched only if `known` is outdated."""
    cache, drained = state.cache, set(drain.groups)
    is_current = all(
        guid in drained and name in cache.vms and ids.vm_guid(cache, cache.vms[name]) == guid
        for name, guid in known.items()
    )
    if known and is_current:
        return dict(known)
    guids = ((name, ids.vm_guid(cache, vm)) for name, vm in cache.vms.items())
    return {name: guid for name, guid in guids if guid in drained}


def groups_to_return(
    state: CoreState, node: NodeName, drain: Drain, drained: Iterable[VmName]
) -> list[VmRow]:
    """Return the drained groups that are still elsewhere, highest priority first."""
    cache = state.cache
    away = (vm for vm in drained if cache.vms[vm].owner != node and cache.vms[vm].clustered)
    by_policy = drain.failback == FailbackMode.POLICY.value
    return [
        cache.vms[name]
        for name in state.by_priority(away)
        if not by_policy or cache.group(name).number("AutoFailbackType")
    ]


def _is_due(state: CoreState, vm: VmRow, drain: Drain) -> bool:
    group = state.cache.group(vm.name)
    return drain.failback != FailbackMode.POLICY.value or in_window(
        start=group.number("FailbackWindowStart"),
        end=group.number("FailbackWindowEnd"),
        hour=local_hour(state),
    )


def is_returning(state: CoreState, vm: VmRow, node: NodeName, drain: Drain) -> bool:
    """Return whether the failback to `node` wants to move this drained group now."""
    return (
        state.node_state(node) in (NodeState.UP, NodeState.JOINING)
        and bool(groups_to_return(state, node, drain, [vm.name]))
        and _is_due(state, vm, drain)
    )


@dataclass(frozen=True, slots=True)
class EndFailback(InternalPlan):
    node: NodeName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.cache.nodes.get(self.node)
        if row is None or row.drain is None or not row.drain.failback:
            return None
        drained = _drained_vms(core_state, row.drain, {})
        away = tuple(vm.name for vm in groups_to_return(core_state, self.node, row.drain, drained))
        ended = replace(row, drain=None, failback_result="Failed" if away else "Completed")
        return WriteSet(
            puts=((node_key(self.node), ended.data()),),
            log_entries=(entries.failback_ended(self.node, away),),
        )


class ResumeFailback(Component):
    """Advances the failbacks. Tries are not stored, so a new leader starts again from zero."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._tried: dict[NodeName, dict[VmName, set[int]]] = {}
        """The epochs at which a migration was requested. A failed one raises the epoch."""

        self._refused_since: dict[NodeName, dict[VmName, float]] = {}
        self._drained: dict[tuple[NodeName, tuple[str, ...]], dict[VmName, str]] = {}

    def tick(self) -> None:
        state = self._context.state
        if state.cache.cluster is None or state.cache.cluster.stopped:
            return
        for name, row in sorted(state.cache.nodes.items()):
            if row.drain is None or not row.drain.failback:
                self._tried.pop(name, None)
                self._refused_since.pop(name, None)
                self._drained = {key: vms for key, vms in self._drained.items() if key[0] != name}
            elif check_accepts_vms(state, name) is None:
                self._advance(row, row.drain)

    def _advance(self, row: NodeRow, drain: Drain) -> None:
        state, is_waiting = self._context.state, False
        known = self._drained.get((row.name, drain.groups), {})
        drained = self._drained[row.name, drain.groups] = _drained_vms(state, drain, known)
        for vm in groups_to_return(state, row.name, drain, drained):
            if vm.name in drain.cancelled:
                continue
            if not _is_due(state, vm, drain) or self._try(vm, row.name):
                is_waiting = True
        if not is_waiting and not any(a.target == row.name for a in state.cache.unclosed.values()):
            self._context.writer.put(EndFailback(row.name))

    def _try(self, vm: VmRow, node: NodeName) -> bool:
        """Start the group's return if possible. Return False if it is not going to happen."""
        state, writer = self._context.state, self._context.writer
        tried = self._tried.setdefault(node, {}).setdefault(vm.name, set())
        refused = self._refused_since.setdefault(node, {})
        if vm.attempt is not None:
            return True
        if len(tried - {vm.epoch}) >= state.config.drain_tries:
            return False
        if vm.live:
            checked = admission.migration_target(state, vm.name, node)
            if not isinstance(checked, Declined):
                tried.add(vm.epoch)
                because = f"node {node} was resumed with failback"
                body = MigrateVm(vm.name, node, state.config.policy, Verify.OFF)
                writer.put(MigrateVmPlan(None, body, because, is_failback=True))
            if not isinstance(checked, Declined) or checked.code.clears_by_itself:
                refused.pop(vm.name, None)
                return True
        elif Candidates(state, vm, Arrival.AT_REST).is_among_best(node):
            writer.put(FailBackOffline(vm.name, node, f"node {node} was resumed with failback"))
        return state.now - refused.setdefault(vm.name, state.now) < PATIENCE_S
