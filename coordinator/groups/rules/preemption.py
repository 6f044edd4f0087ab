"""Pre-emption: choosing the groups that give up their memory to one of a higher priority.

One transaction marks the victims and gives the waiting group their node, which sets its memory
aside there. A victim that runs is stopped as for a move, by its OfflineAction. Its memory counts
until its node has confirmed that, so the group starts only when the memory is really free.
"""

from dataclasses import dataclass
from functools import partial
from itertools import takewhile
from typing import NamedTuple

from coordinator import preconditions, properties
from coordinator.groups import placement_rules
from coordinator.groups.capacity import held_bytes
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.store.rows import VmRow
from coordinator.store.rule_rows import Reservation, Waiting
from coordinator.txn.state import CoreState
from protocol.names import NodeName
from protocol.windows.personalities import Feature

IDLE = -1
"""The priority of memory that is set aside for a VM that is not about to run."""


class Holder(NamedTuple):
    priority: int
    vm: VmRow


@dataclass(frozen=True, slots=True)
class Preemption:
    node: NodeName
    victims: tuple[Holder, ...]
    """Empty if the groups that are already going offline make enough room."""

    @property
    def cost(self) -> tuple[int, int]:
        priorities = [victim.priority for victim in self.victims]
        return max(priorities, default=IDLE - 1), sum(victim.vm.live for victim in self.victims)


def priority_limit(state: CoreState, vm: VmRow) -> int:
    """Return the lowest priority that is safe from the VM."""
    cache, priority = state.cache, state.priority_of(vm.name)
    if not vm.clustered or priority < properties.number(cache, "MinimumPreemptorPriority"):
        return 0
    return min(priority, properties.number(cache, "MinimumNeverPreemptPriority"))


def _holders(state: CoreState, node: NodeName) -> tuple[int, list[Holder]]:
    """Return the memory that pre-empted VMs are about to free, and who could free more."""
    cache, freeing_bytes, holders = state.cache, 0, []
    for vm in map(cache.vms.__getitem__, cache.ownership.owned_by(node).groups):
        is_moving = cache.group(vm.name).move_to is not None
        if vm.live and vm.reservation is Reservation.PREEMPTED:
            freeing_bytes += vm.held_bytes
        elif vm.is_off or vm.waiting_status is Waiting.DEPENDENCIES:
            holders += [Holder(IDLE, vm)] if held_bytes(state, vm) else []
        elif vm.held_bytes and vm.clustered and vm.on and not is_moving:
            is_busy = preconditions.check_vm_idle(state, vm) or preconditions.check_no_storage_move(
                vm
            )
            if not is_busy and vm.reservation is not Reservation.SPARED:
                holders.append(Holder(state.priority_of(vm.name), vm))
    holders.sort(
        key=lambda holder: (holder.priority, holder.vm.live, -holder.vm.held_bytes, holder.vm.name)
    )
    return freeing_bytes, holders


def _victims(holders: list[Holder], lacking_bytes: int) -> tuple[Holder, ...] | None:
    """Take holders in order until enough is free, then spare those that are not needed."""
    taken = []
    for holder in holders:
        if lacking_bytes > 0:
            taken.append(holder)
            lacking_bytes -= holder.vm.held_bytes
    for holder in reversed(taken.copy()):
        if lacking_bytes + holder.vm.held_bytes <= 0:
            taken.remove(holder)
            lacking_bytes += holder.vm.held_bytes
    return tuple(taken) if lacking_bytes <= 0 else None


def choose(state: CoreState, vm: VmRow) -> Preemption | None:
    """Return the cheapest way to make room for a VM that fits nowhere, if there is one."""
    cache = state.cache
    if not cache.supports(Feature.PREEMPTION):
        return None
    limit = priority_limit(state, vm)
    candidates = Candidates(state, vm, Arrival.START, ignoring={placement_rules.has_memory})
    nodes = sorted(candidates.nodes(), key=lambda node: node != vm.owner)
    options = []
    for node in nodes:
        freeing_bytes, holders = state.memoized(
            f"holders of {node}", (cache, cache.changes.version), partial(_holders, state, node)
        )
        below = takewhile(lambda holder: holder.priority < limit, holders)
        lower = [holder for holder in below if holder.vm.name != vm.name]
        victims = _victims(lower, candidates.need.lacking_bytes(node) - freeing_bytes)
        if victims is not None and candidates.accepts(node):
            options.append(Preemption(node, victims))
    return min(options, key=lambda option: option.cost, default=None)
