"""The processor and network load that a VM reports.

It is a model. All nodes of a lab share one machine, so a measurement would tell how busy that
machine is, and a test of a balancer would not repeat.
"""

from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.messages import VmReport
from protocol.names import Hold
from protocol.vm_settings.adapter_list import has_frames
from protocol.workload import PASSIVE_WORKLOADS, rate_bytes_per_s

BYTES_PER_PROCESSOR_S = 200e6
"""The rate of memory writes at which a synthetic guest's only thread counts as fully busy."""


def _report(state: CoreState, vm: VmRow) -> VmReport | None:
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    return None if owner is None else owner.vms.get(vm.name)


def _is_running(state: CoreState, vm: VmRow) -> bool:
    """A VM that has just started or arrived runs before its node's next report says so."""
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    if owner is None or not vm.live or vm.paused or not owner.is_online(vm.name, vm.epoch):
        return False
    report = _report(state, vm)
    return report is None or not report.holds & (Hold.FAULT | Hold.LEASE | Hold.SUSPEND)


def busy_processors(state: CoreState, vm: VmRow) -> float | None:
    """Return how many processors the VM keeps busy, or None for a Linux guest without a demand."""
    if not _is_running(state, vm):
        return 0.0
    limit = vm.settings.running_percent / 100
    if vm.settings.processor_demand:
        percent = min(vm.settings.processor_demand, vm.settings.running_percent)
        return vm.settings.processor_count * percent / 100
    if vm.spec.guest is not None:
        return None
    return min(limit, _written_bytes_per_s(state, vm) / BYTES_PER_PROCESSOR_S)


def _written_bytes_per_s(state: CoreState, vm: VmRow) -> float:
    """A guest that has just started or arrived has no measured rate, so its workload's counts."""
    report = _report(state, vm)
    if report is not None and report.steps and report.dirty_bytes_per_s is not None:
        return report.dirty_bytes_per_s
    parts = vm.spec.workload.parts
    return sum(rate_bytes_per_s(part) for part in parts if part.name not in PASSIVE_WORKLOADS)


def sent_bytes_per_s(state: CoreState, vm: VmRow) -> int | None:
    """Return what the VM sends, or None if it has no demand but may have real traffic."""
    if not vm.spec.switch or not _is_running(state, vm):
        return 0
    return vm.settings.network_demand or (None if has_frames(vm.spec) else 0)
