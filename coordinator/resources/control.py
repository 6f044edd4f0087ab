"""Start-ClusterResource, Stop-ClusterResource and Update-ClusterVirtualMachineConfiguration.

A start brings the resource's providers online first, and a stop takes its dependents offline first.
Both succeed if there is nothing to do.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.groups import placement_rules
from coordinator.groups.ownership import group_puts
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.requests import Declined, Request
from coordinator.resources import core_groups
from coordinator.resources.core_groups import ADDRESS, CLUSTER_GROUP, NETWORK_NAME
from coordinator.storage.disks import queries
from coordinator.storage.vm import group_disks, requirements
from coordinator.store.disk_rows import DiskRow, disk_key
from coordinator.store.group_properties import RESOURCE, validate_settings
from coordinator.store.group_rows import CONFIGURATION, MACHINE
from coordinator.store.rows import CLUSTER, VmPhase, VmRow, vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, RequestPlan, VmControl, WriteSet
from coordinator.vms import group_operations as operations
from coordinator.vms.groups import configuration_state
from coordinator.vms.lifecycle import is_stuck
from coordinator.vms.saving import (
    StopGroup,
    StopGroupPlan,
    offline_row,
    write_configuration,
    write_offline,
)
from coordinator.vms.stops import fail_idle_configuration
from protocol.disks import DiskRole
from protocol.error_codes import ErrorCode
from protocol.names import ResourceState, VmName

WITNESS_STAYS_ONLINE = Declined(
    ErrorCode.QUORUM_RESOURCE,
    "The witness is the quorum resource and cannot be taken offline (5068): choose a quorum mode "
    "without it.",
)


@dataclass(frozen=True, slots=True)
class SwitchResource(Request):
    """Start-ClusterResource or Stop-ClusterResource."""

    resource: str
    online: bool


class SwitchResourcePlan(Operation[SwitchResource]):
    """Bring one resource online, or take it offline."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if (named := operations.find_resource(core_state, self.body.resource)) is not None:
            return self._vm_resource(core_state, *named)
        if (disk := queries.by_name(core_state, self.body.resource)) is not None:
            return _set_disks(core_state, [disk], self.body.online)
        name = core_groups.find_resource(core_state, self.body.resource)
        if name is None:
            return operations.unknown_resource(core_state, self.body.resource)
        if name in core_groups.WITNESS_RESOURCES.values():
            return WriteSet() if self.body.online else WITNESS_STAYS_ONLINE
        return _set_access_point(core_state, name, self.body.online)

    def _vm_resource(self, state: CoreState, vm: VmRow, part: str) -> WriteSet | Declined:
        if part == MACHINE and self.body.online:
            is_on = vm.should_run and not is_stuck(state, vm)
            start = operations.StartGroupPlan(self.request, operations.StartGroup(vm.name))
            return WriteSet() if is_on else start.prepare(state)
        if part == MACHINE:
            return write_offline(state, vm) if vm.on else WriteSet()
        if self.body.online:
            return _start_configuration(state, vm)
        is_offline = vm.configuration is ResourceState.OFFLINE
        stop = StopGroupPlan(self.request, StopGroup(vm.name))
        return WriteSet() if is_offline else stop.prepare(state)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"resource": self.body.resource}


def _start_configuration(state: CoreState, vm: VmRow) -> WriteSet | Declined:
    """Bring a VM's configuration online, after the disks of its group."""
    home = queries.volume_row(state, vm.spec.home)
    if home is not None and home.offline and queries.is_csv(home):
        message = f"The configuration of VM {vm.name} is on {home.name}: bring that online first."
        return Declined(ErrorCode.VOLUME_OFFLINE, message)
    writes = WriteSet(read_set=(vm_key(vm.name),))
    if vm.configuration is not ResourceState.ONLINE:
        writes = write_configuration(state, replace(vm, configuration=ResourceState.ONLINE))
    disks = (row for row in group_disks.rows_of(state, vm.spec) if row.offline)
    puts = ((disk_key(row.id), replace(row, offline=False).data()) for row in disks)
    return replace(writes, puts=(*writes.puts, *puts))


def _set_access_point(state: CoreState, name: str, online: bool) -> WriteSet | Declined:
    """Change the state of the cluster's name or address, and of the other if it must follow."""
    cluster = state.cache.cluster
    if cluster is None:
        return preconditions.NO_CLUSTER
    offline = set(cluster.cluster_group.offline)
    offline = offline - {name, ADDRESS} if online else offline | {name, NETWORK_NAME}
    changed = core_groups.with_changes(cluster, CLUSTER_GROUP, offline=tuple(sorted(offline)))
    if changed == cluster:
        return WriteSet()
    log_entry = entries.core_changed(
        f"Resource {core_groups.resource_name(state, name)}", _describe(online)
    )
    return WriteSet(puts=((CLUSTER, changed.data()),), log_entries=(log_entry,))


def _describe(online: bool) -> str:
    return "brought online by an operator" if online else "taken offline by an operator"


def _set_disks(state: CoreState, disks: Sequence[DiskRow], online: bool) -> WriteSet | Declined:
    """Mark disks as online or offline. The VMs that have files on them go offline first.

    The disk reconciler releases a disk once those VMs have stopped.
    """
    if any(row.role is DiskRole.WITNESS for row in disks):
        return WriteSet() if online else WITNESS_STAYS_ONLINE
    users = [] if online else [vm for row in disks for vm in queries.vms_using(state, row)]
    for vm in users:
        if refusal := preconditions.check_vm_idle(state, vm) or preconditions.check_no_storage_move(
            vm
        ):
            return refusal
    if running := [vm for vm in users if vm.on][: PART_ROWS // 2]:
        return WriteSet(
            puts=tuple(put for vm in running for put in _offline_puts(state, vm)),
            log_entries=tuple(
                entries.group_going_offline(vm.name, vm.owner, vm.epoch) for vm in running
            ),
            is_partial=True,
        )
    changing = [row for row in disks if row.offline == online]
    part = changing[:PART_ROWS]
    return WriteSet(
        puts=tuple((disk_key(row.id), replace(row, offline=not online).data()) for row in part),
        log_entries=tuple(entries.core_changed(row.name, _describe(online)) for row in part),
        is_partial=len(changing) > len(part),
    )


def _offline_puts(state: CoreState, vm: VmRow) -> list[tuple[str, dict[str, Any]]]:
    group = replace(state.cache.group(vm.name), move_to=None, retry_at=None)
    return [(vm_key(vm.name), offline_row(state, vm).data()), *group_puts(state, group)]


@dataclass(frozen=True, slots=True)
class SetCoreGroupState(RequestPlan):
    """Start-ClusterGroup and Stop-ClusterGroup for a core group. The witness stays online."""

    request: RequestId
    group: str
    online: bool

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if self.group != CLUSTER_GROUP:
            return _set_disks(core_state, core_groups.available_disks(core_state), self.online)
        return _set_access_point(core_state, NETWORK_NAME if self.online else ADDRESS, self.online)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"group": self.group}


@dataclass(frozen=True, slots=True)
class SetResource(Request):
    """Change resource settings by their Windows names, such as ("RestartAction", 1)."""

    resource: str
    settings: tuple[tuple[str, Any], ...]


class SetResourcePlan(Operation[SetResource]):
    """Change a resource's settings, or say why a resource of its kind has none."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        name = core_groups.find_resource(core_state, self.body.resource)
        if name is None and queries.by_name(core_state, self.body.resource) is None:
            return self._of_vm.prepare(core_state)
        if [setting.lower() for setting, _ in self.body.settings] == ["possibleowners"]:
            return self._keep_all_owners(core_state)
        if name == ADDRESS:
            return core_groups.SetAddress(self.request, self.body.settings).prepare(core_state)
        message = (
            f"Resource {self.body.resource} has no settings that can be changed: hvlab has restart "
            "policies and possible owners only for the resources of VMs."
        )
        return Declined(ErrorCode.READ_ONLY, message, is_lab_limit=True)

    def _keep_all_owners(self, state: CoreState) -> WriteSet | Declined:
        """Accept possible owners that exclude no node, which a core resource or disk always has."""
        subject, nodes = f"Resource {self.body.resource}", state.cache.nodes
        validated = validate_settings(RESOURCE, self.body.settings, nodes, subject)
        if isinstance(validated, Declined):
            return validated
        owners = validated["PossibleOwners"]
        assert isinstance(owners, tuple)
        if len(owners) in (0, len(nodes)):
            return WriteSet()
        message = (
            f"{subject} keeps every node as a possible owner: list all nodes, or set the preferred "
            "owners of its group. Only the resources of VMs can be restricted."
        )
        return Declined(ErrorCode.READ_ONLY, message, is_lab_limit=True)

    @property
    def _of_vm(self) -> operations.ConfigureResource:
        return operations.ConfigureResource(self.request, self.body.resource, self.body.settings)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return self._of_vm.answer(state)


@dataclass(frozen=True, slots=True)
class RefreshGroup(Request):
    """Update-ClusterVirtualMachineConfiguration."""

    group: VmName


class RefreshGroupPlan(Operation[RefreshGroup]):
    """Check a VM's configuration against its possible owners, and log the result.

    The store is the only copy of the configuration, so there is nothing to read again.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = operations.find_group(core_state, self.body.group)
        if isinstance(vm, Declined):
            return vm
        result = " ".join(configuration_warnings(core_state, vm)[:8])
        log_entry = entries.configuration_refreshed(vm.name, vm.owner, result)
        return WriteSet(read_set=(vm_key(vm.name),), log_entries=(log_entry,))

    def answer(self, state: CoreState) -> dict[str, Any]:
        vm = state.cache.vms[self.body.group]
        return {"group": vm.name, "warnings": configuration_warnings(state, vm)}


def configuration_warnings(state: CoreState, vm: VmRow) -> list[str]:
    """Return a sentence for each reason why a connected possible owner could not run the VM."""
    if refusal := requirements.check_may_leave(state, vm):
        return [refusal.message]
    if blocker := requirements.start_blocker(state, vm.spec):
        return [f"VM {vm.name} cannot start: {blocker}."]
    group = state.cache.group(vm.name)
    nodes = sorted(a.node for a in queries.members(state) if group.is_possible_owner(a.node))
    not_configuration = {
        placement_rules.is_in_service,
        placement_rules.has_cleaned_up,
        placement_rules.keeps_anti_affinity,
        placement_rules.has_memory,
    }
    arrival = Arrival.QUICK if vm.live else Arrival.AT_REST
    candidates = Candidates(state, vm, arrival, ignoring=not_configuration)
    rejections = (rejection for node in nodes for rejection in candidates.rejections(node))
    return [rejection.obstacle.refusal.message for rejection in rejections]


@dataclass(frozen=True, slots=True)
class FailResource(Request):
    """Fail a resource once to exercise its restart policy (Test-ClusterResourceFailure)."""

    resource: str


class FailResourcePlan(Operation[FailResource]):
    """Test-ClusterResourceFailure: have the owner terminate the VM, then apply its policy.

    The configuration of a VM that is off fails without the owner.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        named = operations.find_resource(core_state, self.body.resource)
        if named is None:
            return _cannot_fail(core_state, self.body.resource)
        vm, part = named
        is_online = configuration_state(core_state, vm) is ResourceState.ONLINE
        if part == CONFIGURATION and is_online and not (vm.on or vm.live):
            refusal = preconditions.check_vm_idle(
                core_state, vm
            ) or preconditions.check_no_storage_move(vm)
            return refusal or fail_idle_configuration(core_state, vm, operations.INJECTED)
        if vm.phase is not VmPhase.ASSIGNED:
            message = f"Resource {self.body.resource} is not online: start group {vm.name} first."
            return preconditions.not_running(vm, message)
        if refusal := preconditions.check_vm_idle(core_state, vm):
            return refusal
        owner = core_state.agents.by_incarnation(vm.owner, vm.owner_incarnation)
        if owner is None or vm.unmonitored_at is not None:
            message = (
                f"Node {vm.owner}, which runs {vm.name}, is not connected: wait for it to "
                "reconnect."
            )
            return Declined(ErrorCode.NODE_UNREACHABLE, message)
        return WriteSet(read_set=(vm_key(vm.name),))

    def answer(self, state: CoreState) -> dict[str, Any]:
        named = operations.find_resource(state, self.body.resource)
        node = None if named is None else named[0].owner
        return {"resource": self.body.resource, "node": node}

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        if (named := operations.find_resource(state, self.body.resource)) is not None:
            vms.fail(named[0].name, named[1], operations.INJECTED)


def _cannot_fail(state: CoreState, name: str) -> Declined:
    """Return the refusal for a name that is not that of a VM's resource."""
    if core_groups.find_resource(state, name) is None and queries.by_name(state, name) is None:
        return operations.unknown_resource(state, name)
    message = f"hvlab cannot simulate a failure of resource {name}: name a resource of a VM."
    return Declined(ErrorCode.UNKNOWN_RESOURCE, message, is_lab_limit=True)
