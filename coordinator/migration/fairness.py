"""Node fairness: live migrate VMs off nodes that are short of memory, one at a time.

A target must stay within the limit, so a move never causes another.
"""

from collections.abc import Set
from dataclasses import dataclass, field

from coordinator import properties
from coordinator.eventlog import placement as entries
from coordinator.groups.capacity import accepts_groups, node_memory_bytes
from coordinator.groups.ownership import is_cold_start
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.migration import admission
from coordinator.migration.attempts import MigrateVmPlan
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.storage.vm import requirements
from coordinator.store.rows import VmRow
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from protocol.names import Incarnation, NodeName, Verify, VmName
from protocol.windows.personalities import Feature

ON_JOIN, ALWAYS = 1, 2
LIMITS_PERCENT = {1: 80, 2: 70, 3: 60}
"""By AutoBalancerLevel."""

PERIOD_S = 1800.0
JOIN_DELAY_S = 5.0
"""Lets the groups that wait for a node, or fail back to it, go first."""

PATIENCE_S = 30.0
"""How long a round lasts without a migration. A node that has just joined may lack its volumes."""


def _running(state: CoreState, node: NodeName) -> list[VmRow]:
    owned = map(state.cache.vms.__getitem__, state.cache.ownership.owned_by(node).groups)
    return [vm for vm in owned if vm.live]


def headroom_bytes(state: CoreState, limit_percent: int) -> dict[NodeName, int]:
    """Return how far each node that is Up is below the limit. It is negative above."""
    return {
        node: node_memory_bytes(state, node) * limit_percent // 100
        - sum(vm.counted_bytes for vm in _running(state, node))
        for node in state.cache.nodes
        if accepts_groups(state, node)
    }


def _target(state: CoreState, vm: VmRow, roomy: Set[NodeName]) -> NodeName | None:
    """Choose among `roomy` a node that breaks no affinity and no preference of the VM."""
    group = state.cache.group(vm.name)
    if vm.owner in group.preferred:
        roomy = set() if group.number("AutoFailbackType") else roomy & set(group.preferred)
    if not roomy or not requirements.may_start(state, vm.spec):
        return None
    candidates = Candidates(state, vm, Arrival.LIVE)

    def allows(node: NodeName) -> bool:
        return (
            node in roomy
            and not candidates.penalty(node)
            and not isinstance(admission.migration_target(state, vm.name, node), Declined)
        )

    return candidates.best_node(allows)


def next_move(
    state: CoreState, headroom: dict[NodeName, int], tried: Set[VmName]
) -> tuple[VmRow, NodeName] | None:
    """From the fullest node, move the smallest VM that is enough, or else the largest."""
    for lacking, source in sorted((room, node) for node, room in headroom.items() if room < 0):
        vms = (vm for vm in _running(state, source) if vm.clustered and vm.name not in tried)
        surplus = {vm.name: vm.counted_bytes + lacking for vm in vms}
        for name in sorted(surplus, key=lambda vm: (surplus[vm] < 0, abs(surplus[vm]), vm)):
            vm = state.cache.vms[name]
            roomy = {node for node, room in headroom.items() if room >= vm.counted_bytes}
            if target := _target(state, vm, roomy):
                return vm, target
    return None


@dataclass(slots=True)
class _Round:
    next_at: float
    ends_at: float
    tried: set[VmName] = field(default_factory=set)
    reported: set[NodeName] = field(default_factory=set)


class NodeFairness(Component):
    """Runs the rounds. Nothing is stored, so a new leader begins a new period."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._members: set[Incarnation] = set()
        self._period_began_at = 0.0
        self._round: _Round | None = None

    def tick(self) -> None:
        state = self._context.state
        cache, now = state.cache, state.now
        members = set(cache.view.held_incarnations.values() if cache.view else ())
        has_joined = bool(self._members and members - self._members) and not is_cold_start(state)
        self._members = members
        mode = cache.supports(Feature.NODE_FAIRNESS) * properties.number(cache, "AutoBalancerMode")
        is_due = (
            mode == ALWAYS and now >= max(self._period_began_at, state.leading_since) + PERIOD_S
        )
        if is_due:
            self._period_began_at = now
        if mode < ON_JOIN:
            self._round = None
        elif is_due or has_joined:
            self._round = _Round(now + JOIN_DELAY_S * has_joined, now + PATIENCE_S)
        if self._round is not None and now >= self._round.next_at:
            self._advance(state, self._round)

    def _advance(self, state: CoreState, current: _Round) -> None:
        if state.cache.unclosed:  # the loads are about to change
            current.ends_at = state.now + PATIENCE_S
            return
        limit = LIMITS_PERCENT[properties.number(state.cache, "AutoBalancerLevel")]
        headroom = headroom_bytes(state, limit)
        if state.now > current.ends_at or min(headroom.values(), default=0) >= 0:
            self._round = None
            return
        current.next_at = state.now + 1.0
        if (move := next_move(state, headroom, current.tried)) is None:
            return
        (vm, target), writer = move, self._context.writer
        current.tried.add(vm.name)
        current.ends_at = state.now + PATIENCE_S
        if vm.owner not in current.reported:
            current.reported.add(vm.owner)
            percent = limit - headroom[vm.owner] * 100 // node_memory_bytes(state, vm.owner)
            writer.put(LogEvents((entries.overloaded(vm.owner, percent, limit),)))
        because = f"node fairness found more than {limit} % of the memory of {vm.owner} in use"
        request = MigrateVm(vm.name, target, state.config.policy, Verify.OFF)
        writer.put(MigrateVmPlan(None, request, because=because))
