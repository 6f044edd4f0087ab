"""The prediction for a drain: the order of the VMs, their targets, and the total time.

Windows Server 2008 R2 migrates one VM at a time, so the durations add up. Concurrent migrations
share one link, so only their setup overlaps. If a rate limit gives each migration a fixed share,
they run in parallel, one per slot, each for its predicted time.
"""

import heapq

from coordinator.groups.migration_slots import check_enabled
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.migration.move_types import move_type
from coordinator.migration.predictions import forecast_data
from coordinator.requests import Declined
from coordinator.storage.vm import requirements
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.messages import Figure, Forecast, WritesForecast
from protocol.names import NodeName, VmName

FIELDS = ("likely", "least", "most", "limit")


class DrainForecast:
    """The VMs in drain order, each with its forecast or the reason why it cannot move."""

    def __init__(self, node: NodeName, slots: int) -> None:
        self.node = node
        self.slots = slots
        self.pending: set[VmName] = set()
        self._order: list[VmName] = []
        self._targets: dict[VmName, NodeName] = {}
        self._setup_s: dict[VmName, float] = {}
        self._limited: set[VmName] = set()
        self._forecasts: dict[VmName, Forecast] = {}
        self._unmovable: dict[VmName, str] = {}
        self._not_live: dict[VmName, str] = {}

    def place(self, state: CoreState, vm: VmRow) -> NodeName | None:
        """Choose and record a target for `vm`. Return None if it is not live migrated."""
        if refusal := requirements.check_may_leave(state, vm):
            self.mark_unmovable(vm.name, refusal.message)
            return None
        if (chosen := move_type(state, vm)) is not None:
            self._not_live[vm.name] = chosen.value
            return None
        candidates = Candidates(state, vm, Arrival.LIVE, soon=True, planned=self._targets)
        target = check_enabled(state, self.node) or candidates.choose(None)
        if isinstance(target, Declined):
            self.mark_unmovable(vm.name, target.message)
            return None
        self._order.append(vm.name)
        self._targets[vm.name] = target
        return target

    def wait_for(self, vm: VmName, setup_s: float, *, is_limited: bool = False) -> None:
        """Expect a forecast for `vm`.

        `is_limited`: its rate does not depend on other migrations.
        """
        self.pending.add(vm)
        self._setup_s[vm] = setup_s
        if is_limited:
            self._limited.add(vm)

    def mark_unmovable(self, vm: VmName, reason: str) -> None:
        self.pending.discard(vm)
        self._unmovable[vm] = reason

    def on_forecast(self, vm: VmName, message: WritesForecast) -> None:
        self.pending.discard(vm)
        if message.forecasts:
            self._forecasts[vm] = message.forecasts[0]
        else:
            self._unmovable[vm] = message.reason or f"No prediction is available for {vm}."

    def data(self) -> dict[str, object]:
        rows = [
            {"vm": vm, "target": self._targets[vm], **forecast_data(self._forecasts[vm])}
            for vm in self._order
            if vm in self._forecasts
        ]
        return {
            "node": self.node,
            "concurrent_migrations": self.slots,
            "order": [row["vm"] for row in rows],
            "vms": rows,
            "stay": [{"vm": vm, "reason": why} for vm, why in sorted(self._unmovable.items())],
            "not_live": self._not_live,
            "total_s": {name: self._total_s(name) for name in FIELDS},
        }

    def _total_s(self, name: str) -> float:
        if self._limited >= self._forecasts.keys():
            return self._parallel_total_s(name)
        total_s = 0.0
        for vm, forecast in self._forecasts.items():
            figure: Figure = forecast.total_s
            overhead_s = min(self._setup_s[vm], figure.least)
            total_s += getattr(figure, name) - overhead_s * (1 - 1 / self.slots)
        return total_s

    def _parallel_total_s(self, name: str) -> float:
        """Return the total time if each VM, in order, starts as soon as a slot is free."""
        free_at = [0.0] * self.slots
        for vm in self._order:
            if vm in self._forecasts:
                heapq.heapreplace(free_at, free_at[0] + getattr(self._forecasts[vm].total_s, name))
        return max(free_at)
