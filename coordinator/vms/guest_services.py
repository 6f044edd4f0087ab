"""Records whether a Linux guest is ready, and passes on the settings that a node acts on."""

from dataclasses import dataclass, replace

from coordinator.eventlog import power as power_entries
from coordinator.store.rows import VmRow, vm_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from protocol.messages.power import GuestHeartbeat
from protocol.names import VmName, VmSpec


def with_node_settings(spec: VmSpec, vm: VmRow) -> VmSpec:
    """Return `spec` as it is sent to a node that is to run the guest."""
    spec = replace(spec, processor_limit=vm.settings.running_percent)
    if spec.guest is None:
        return spec
    return replace(spec, syncs_time=vm.settings.time_sync_service)


def reported_readiness(state: CoreState, vm: VmRow) -> bool | None:
    """Return what the running guest says, or else what is stored, as just after a migration."""
    owner = state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
    report = None if owner is None else owner.vms.get(vm.name)
    if report is None or report.guest is None or report.epoch != vm.epoch or not report.running:
        return vm.is_ready
    if report.guest.heartbeat is GuestHeartbeat.NO_CONTACT:
        return False
    return report.guest.is_ready and report.guest.heartbeat is GuestHeartbeat.OK


@dataclass(frozen=True, slots=True)
class RecordReadiness(InternalPlan):
    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None or not vm.live:
            return None
        is_ready = reported_readiness(core_state, vm)
        if is_ready == vm.is_ready:
            return None
        log_entry = power_entries.guest_ready(vm.name, vm.owner, vm.epoch)
        return WriteSet(
            puts=((vm_key(vm.name), replace(vm, is_ready=is_ready).data()),),
            log_entries=(log_entry,) if is_ready else (),
        )
