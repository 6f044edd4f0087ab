"""Protected networks: live migrate a VM whose virtual switch has lost its link."""

from dataclasses import dataclass

from coordinator.eventlog.entries import LogEntry
from coordinator.groups.health import Limits
from coordinator.groups.migration_slots import check_enabled, check_slot
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.migration.attempts import MigrateVmPlan
from coordinator.migration.migrate_request import MigrateVm
from coordinator.networks import links
from coordinator.storage.vm.requirements import check_source, may_start
from coordinator.store.group_rows import MACHINE
from coordinator.store.rows import VmPhase, VmRow
from coordinator.txn.component import Component
from coordinator.txn.context import CoreContext, LogEvents
from coordinator.txn.state import CoreState
from protocol.event_ids import EventId
from protocol.names import Epoch, NodeName, Verify, VmName


@dataclass(slots=True)
class _Outage:
    act_at: float
    epoch: Epoch
    is_logged: bool = False


class ProtectedNetworks(Component):
    """Acts on a link that stays down for the IsAlive interval of the VM's resource.

    The same time passes before a failed migration is repeated. Outages are not stored, so a new
    leader waits again.
    """

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._outages: dict[tuple[VmName, NodeName], _Outage] = {}

    def tick(self) -> None:
        state = self._context.state
        known, self._outages = self._outages, {}
        for node in links.nodes_with_failed_links(state):
            for name in state.by_priority(state.cache.ownership.owned_by(node).groups):
                vm = state.cache.vms[name]
                if vm.phase is VmPhase.ASSIGNED and (switch := links.lost_switch(state, node, vm)):
                    outage = known.get((name, node)) or _Outage(_next_check(state, vm), vm.epoch)
                    self._outages[name, node] = outage
                    if state.now >= outage.act_at:
                        self._recover(vm, switch, outage)

    def _recover(self, vm: VmRow, switch: str, outage: _Outage) -> None:
        state, writer = self._context.state, self._context.writer
        because = f"its virtual switch {switch!r} has lost its link on node {vm.owner}"
        if not outage.is_logged:
            outage.is_logged = True
            resource = state.cache.group(vm.name).resource_name(MACHINE)
            text = f"A protected network of resource {resource} is down: {because}."
            writer.put(
                LogEvents(
                    (
                        LogEntry(
                            EventId.PROTECTED_NETWORK_DOWN,
                            "warning",
                            text,
                            vm.owner,
                            vm.name,
                            vm.epoch,
                        ),
                    )
                )
            )
        if vm.epoch != outage.epoch:  # a migration has failed, or the VM was restarted
            outage.act_at, outage.epoch = _next_check(state, vm), vm.epoch
        elif _target(state, vm) is not None:
            # The plan chooses again, when it can see where the VMs before this one are going.
            request = MigrateVm(vm.name, None, state.config.policy, Verify.OFF)
            writer.put(MigrateVmPlan(None, request, because=because))


def _next_check(state: CoreState, vm: VmRow) -> float:
    return state.now + Limits.from_resource(state.cache.group(vm.name).machine).is_alive_s


def _target(state: CoreState, vm: VmRow) -> NodeName | None:
    """Return the best node that has all of the VM's protected networks and can take it now."""
    if check_source(state, vm) or check_enabled(state, vm.owner) or check_slot(state, vm.owner):
        return None
    return Candidates(state, vm, Arrival.LIVE).best_node() if may_start(state, vm.spec) else None
