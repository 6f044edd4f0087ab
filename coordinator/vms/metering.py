"""Resource metering: adds up the load and the memory of the VMs that have it enabled.

The sums follow a VM from node to node. They are not stored, so a new leader begins a new period.
"""

from dataclasses import dataclass
from typing import Any

from coordinator import preconditions
from coordinator.events import RequestId
from coordinator.preconditions import vm_remedy
from coordinator.requests import Accepted, Declined, Request
from coordinator.store import ids
from coordinator.store.rows import VmRow
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.vms import load
from coordinator.vms.reconfigure import SetVmPlan
from protocol.error_codes import ErrorCode
from protocol.names import VmName
from protocol.remedies import Action


@dataclass(frozen=True, slots=True)
class MeasureVm(Request):
    """Report a VM's metering period. With `resets`, a new period then begins."""

    vm: VmName
    resets: bool = False


@dataclass(slots=True)
class _Meter:
    """The sums of one period. A sum is None once the VM has had a load that is not known."""

    began_at: float
    sampled_at: float
    processor_s: float | None = 0.0
    sent_bytes: float | None = 0.0
    memory_byte_s: float = 0.0
    memory_min_bytes: int = 0
    memory_max_bytes: int = 0

    def sample(self, state: CoreState, vm: VmRow) -> None:
        """Count the VM's present use for the time since the last sample."""
        elapsed_s = state.now - self.sampled_at
        self.sampled_at = state.now
        self.processor_s = _add(self.processor_s, load.busy_processors(state, vm), elapsed_s)
        self.sent_bytes = _add(self.sent_bytes, load.sent_bytes_per_s(state, vm), elapsed_s)
        if vm.live:
            self.memory_byte_s += vm.counted_bytes * elapsed_s
            self.memory_min_bytes = min(self.memory_min_bytes or vm.counted_bytes, vm.counted_bytes)
            self.memory_max_bytes = max(self.memory_max_bytes, vm.counted_bytes)

    def data(self) -> dict[str, Any]:
        duration_s = self.sampled_at - self.began_at
        mean_bytes = self.memory_byte_s / duration_s if duration_s else self.memory_max_bytes
        return {
            "duration_s": duration_s,
            "processor_s": self.processor_s,
            "sent_bytes": None if self.sent_bytes is None else round(self.sent_bytes),
            "memory_mean_bytes": round(mean_bytes),
            "memory_min_bytes": self.memory_min_bytes,
            "memory_max_bytes": self.memory_max_bytes,
        }


def _add(total: float | None, rate: float | None, elapsed_s: float) -> float | None:
    return None if total is None or rate is None else total + rate * elapsed_s


class Metering(Component):
    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._meters: dict[str, _Meter] = {}
        """By VMId, which a rename keeps."""

    def subscribe(self, to: Subscriptions) -> None:
        to.request(MeasureVm, self._on_request)
        to.commit(SetVmPlan, self._on_settings_changed)

    def tick(self) -> None:
        cache = self._context.state.cache
        self._meters = {ids.vm_guid(cache, vm): self._sample(vm) for vm in cache.vm_index.metered()}

    def on_leadership_lost(self) -> None:
        self._meters.clear()

    def _sample(self, vm: VmRow) -> _Meter:
        state = self._context.state
        blank = _Meter(began_at=state.now, sampled_at=state.now)
        meter = self._meters.setdefault(ids.vm_guid(state.cache, vm), blank)
        meter.sample(state, vm)
        return meter

    def _end_period(self, vm: VmRow) -> None:
        self._meters.pop(ids.vm_guid(self._context.state.cache, vm), None)

    def _on_settings_changed(self, plan: SetVmPlan) -> None:
        vm = self._context.state.cache.vms.get(plan.body.vm)
        if vm is not None and vm.settings.resource_metering:
            self._sample(vm)
        elif vm is not None:
            self._end_period(vm)

    def _on_request(self, request: RequestId, body: MeasureVm) -> None:
        self._context.answer(request, self._measure(body))

    def _measure(self, body: MeasureVm) -> Accepted | Declined:
        vm = self._context.state.cache.vms.get(body.vm)
        if vm is None:
            return preconditions.unknown_vm(self._context.state, body.vm)
        if not vm.settings.resource_metering:
            message = f"VM {vm.name} is not metered: enable its resource metering first."
            enable = vm_remedy(vm, Action.ENABLE_METERING)
            return Declined(ErrorCode.NOT_METERED, message, remedies=(enable,))
        report = self._sample(vm).data()
        if body.resets:
            self._end_period(vm)
            self._sample(vm)
        return Accepted(report)
