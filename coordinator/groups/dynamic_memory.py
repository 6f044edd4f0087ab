"""Dynamic memory: what a guest needs, and how a node's memory is shared among its guests.

A synthetic guest's demand is the memory that it has committed: the pages that it uses, or more if
its setting `memory_demand` says so. Memory that is committed but never written has no pages, so an
assignment changes nothing on the node. A Linux guest has no balloon driver, and keeps its startup
memory.
"""

import itertools
from collections.abc import Iterable
from dataclasses import dataclass

from coordinator.preconditions import ways_to_turn_off
from coordinator.requests import Declined
from coordinator.store.rows import VmRow
from protocol.error_codes import ErrorCode
from protocol.names import PAGE_BYTES, VmName
from protocol.units import exact_size

STEP_BYTES = 2 << 20
"""Hyper-V assigns memory in steps of this size."""

DEFAULT_MINIMUM_BYTES = 512 << 20
_OK_BUFFER_SHARE = 0.8


def minimum_bytes(vm: VmRow) -> int:
    return vm.settings.memory_minimum or min(vm.spec.memory_bytes, DEFAULT_MINIMUM_BYTES)


def demand_bytes(vm: VmRow) -> int:
    return max(vm.spec.least_memory_bytes, vm.settings.memory_demand)


def with_buffer(demand: int, buffer_percent: int) -> int:
    """Return what a guest with this demand is assigned if its node has enough."""
    size = demand * (100 + buffer_percent) // 100
    return size + -size % STEP_BYTES


def status(vm: VmRow) -> str:
    """Return Hyper-V's MemoryStatus: Warning below the demand, Low without most of the buffer."""
    spare, demand = vm.counted_bytes - demand_bytes(vm), demand_bytes(vm)
    if spare < 0:
        return "Warning"
    return "Low" if spare < demand * vm.settings.memory_buffer / 100 * _OK_BUFFER_SHARE else "OK"


def check_limits(vm: VmRow, old: VmRow | None = None) -> Declined | None:
    """Decline limits that exclude the startup memory, or that narrow while the guest has memory."""
    if not vm.spec.dynamic_memory:
        return None
    least, startup, most = minimum_bytes(vm), vm.spec.memory_bytes, vm.settings.memory_maximum
    if not least <= startup <= most:
        message = (
            f"The startup memory of {exact_size(startup)} must be between the minimum of "
            f"{exact_size(least)} and the maximum of {exact_size(most)}: change one of them."
        )
        return Declined(ErrorCode.BAD_MEMORY, message)
    if old is None or (old.is_off and old.spec.saved is None):
        return None
    if least > minimum_bytes(old) or most < old.settings.memory_maximum:
        message = f"VM {vm.name} is not off: stop it to raise its minimum or lower its maximum."
        code = ErrorCode.VM_SAVED if old.is_off else ErrorCode.VM_ON
        return Declined(code, message, remedies=ways_to_turn_off(old))
    return None


@dataclass(frozen=True, slots=True)
class Claim:
    """One guest's claim on its node. It keeps `floor`, then needs `demand`, then wants `target`."""

    vm: VmName
    priority: int
    floor: int
    demand: int
    target: int

    @staticmethod
    def of(vm: VmRow) -> "Claim":
        floor = min(max(minimum_bytes(vm), vm.spec.least_memory_bytes), vm.counted_bytes)
        demand = demand_bytes(vm)
        wanted = max(with_buffer(demand, vm.settings.memory_buffer), minimum_bytes(vm))
        target = max(floor, min(wanted, vm.settings.memory_maximum))
        needed = max(floor, min(max(demand, minimum_bytes(vm)), target))
        return Claim(vm.name, vm.settings.memory_priority, floor, needed, target)


def share(claims: Iterable[Claim], budget_bytes: int) -> dict[VmName, int]:
    """Return each guest's memory. The sum exceeds the budget only if that of the floors does.

    Demands are met in order of priority, and then buffers. Guests of one priority that cannot all
    be satisfied get the same fraction of what they lack.
    """
    ranked = sorted(claims, key=lambda claim: -claim.priority)
    given = {claim.vm: claim.floor for claim in ranked}
    left = max(0, budget_bytes - sum(given.values()))
    for level in ("demand", "target"):
        for _, equals in itertools.groupby(ranked, key=lambda claim: claim.priority):
            lacks = {claim.vm: getattr(claim, level) - given[claim.vm] for claim in equals}
            total = sum(lacks.values())
            if total > left:
                for vm, lack in lacks.items():
                    given[vm] += lack * left // total // PAGE_BYTES * PAGE_BYTES
                return given
            for vm, lack in lacks.items():
                given[vm] += lack
            left -= total
    return given
