"""Plans that make a VM highly available, or remove its role and keep the VM."""

from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.groups import placement_rules, processors
from coordinator.groups.placement import Candidates, describe
from coordinator.groups.placement_rules import Arrival
from coordinator.networks import switches
from coordinator.requests import Declined, Request
from coordinator.storage.vm import group_disks, requirements
from coordinator.store.rows import VmRow, vm_key
from coordinator.txn.state import CoreState
from coordinator.txn.writer import RequestPlan, WriteSet
from coordinator.vms.lifecycle import group_keys
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, ResourceState, VmName
from protocol.units import format_size
from protocol.vm_settings.adapter_list import switches_of

SUCCESS, WARNING = "Success", "Warning"


@dataclass(frozen=True, slots=True)
class SetVmRole(Request):
    """Make a VM a cluster group, or remove its group and keep the VM."""

    vm: VmName
    clustered: bool


@dataclass(frozen=True, slots=True)
class AddRole(RequestPlan):
    """Add-ClusterVirtualMachineRole: make a VM a cluster group. It may be running."""

    request: RequestId
    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.vm)
        if requirements.is_local(core_state, vm.spec):
            message = (
                f"VM {vm.name} cannot be made highly available: "
                f"{requirements.local_files_reason(vm)}, which other nodes cannot reach. Move its "
                "files to a shared volume first "
                f"(`{requirements.advise_shared_volume(core_state, vm.name)}`)."
            )
            return Declined(ErrorCode.LOCAL_STORAGE, message)
        if vm.clustered:
            message = f"VM {vm.name} is highly available already."
            return Declined(ErrorCode.ALREADY_CLUSTERED, message)
        if refusal := preconditions.check_no_transfer(vm):
            return refusal
        return WriteSet(
            puts=((vm_key(vm.name), replace(vm, clustered=True).data()),),
            log_entries=(entries.role_added(vm.name, vm.owner),),
        )

    def answer(self, state: CoreState) -> dict[str, Any]:
        return report(state, state.cache.vms[self.vm])


def report(state: CoreState, vm: VmRow) -> dict[str, Any]:
    """Return the findings on whether the VM can fail over and migrate to the other nodes."""
    others = set(state.cache.nodes) - {vm.owner}
    absent = {node for node in others if state.agents.by_node(node) is None}
    spec = vm.spec
    # A pause is no property of the VM, and a saved state on its node gets a warning of its own.
    ignoring = {placement_rules.is_in_service, placement_rules.may_leave_its_node}
    candidates = Candidates(
        state,
        _as_started(state, vm),
        Arrival.QUICK,
        ignoring=ignoring,
        memory_bytes=spec.memory_bytes,
    )
    unreported = [
        rejection for node in sorted(others - absent) for rejection in candidates.rejections(node)
    ]

    def take_failing(check: placement_rules.Check) -> set[NodeName]:
        failing = {rejection.node for rejection in unreported if rejection.rule.check is check}
        unreported[:] = [rejection for rejection in unreported if rejection.rule.check is not check]
        return failing

    volumes = ", ".join(spec.volumes)
    size = format_size(spec.memory_bytes)
    switch_names = switches.quoted(switches_of(spec))
    checks = [
        _check("Role", f"Group {vm.name} was created with its two resources on node {vm.owner}."),
        _check(
            "Nodes",
            "All other nodes are connected.",
            absent,
            "Not connected, and so not checked",
        )
        if others
        else _warning("Nodes", "The cluster has no other node to fail over to."),
        _check(
            "Storage",
            f"Its files are on {volumes}, which the other nodes can reach."
            if volumes
            else "The cluster has no shared volumes, so the VM has no files to reach.",
            take_failing(placement_rules.reaches_its_files),
            f"It cannot run on nodes that do not reach {volumes}",
        ),
        _check(
            "Network",
            f"The other nodes have the virtual switch {switch_names}."
            if switch_names
            else "It is connected to no virtual switch.",
            take_failing(placement_rules.connects_its_adapters),
            f"It cannot run on nodes without the virtual switch {switch_names}",
        ),
        _check(
            "Processor",
            "The other nodes offer the processor features that it uses.",
            take_failing(placement_rules.has_its_processor_features),
            "It can fail over but not migrate to nodes with other processor features",
        ),
        _check(
            "Memory",
            f"The other nodes have {size} of memory free.",
            take_failing(placement_rules.has_memory),
            f"It cannot run on nodes without {size} of memory free",
        ),
    ]
    if unreported:
        text = f"It cannot move to every node: {describe(unreported)}."
        checks.append(_warning("Placement", text))
    if spec.saved is not None and spec.saved.node:
        text = f"Its saved state is on node {spec.saved.node}, so it must resume there first."
        checks.append(_warning("Saved state", text))
    result = WARNING if any(check["result"] == WARNING for check in checks) else SUCCESS
    return {"vm": vm.name, "result": result, "checks": checks}


def _as_started(state: CoreState, vm: VmRow) -> VmRow:
    """Return the VM with the processor that it has, or would get on its owner."""
    agent = state.agents.by_node(vm.owner)
    if vm.live or vm.spec.saved is not None or agent is None:
        return vm
    return replace(vm, spec=processors.with_host_processor(vm.spec, agent.hello.processor))


def _check(
    name: str, success: str, failing: set[NodeName] | None = None, problem: str = ""
) -> dict[str, str]:
    if failing:
        return _warning(name, f"{problem}: {', '.join(sorted(failing))}.")
    return {"name": name, "result": SUCCESS, "message": success}


def _warning(name: str, message: str) -> dict[str, str]:
    return {"name": name, "result": WARNING, "message": message}


@dataclass(frozen=True, slots=True)
class RemoveRole(RequestPlan):
    """Remove-ClusterGroup: delete the group and its settings. The VM stays, running or not."""

    request: RequestId
    vm: VmName

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, self.vm)
        if not vm.clustered:
            message = f"VM {vm.name} is not a cluster group: it has no role to remove."
            return Declined(ErrorCode.NOT_CLUSTERED, message)
        if disks := group_disks.rows_of(core_state, vm.spec):
            message = (
                f"The files of VM {vm.name} are on {disks[0].name}, which belongs to its group: "
                "export the VM and import it onto a shared volume first."
            )
            return Declined(ErrorCode.DEDICATED_DISK, message, is_lab_limit=True)
        refusal = preconditions.check_vm_idle(core_state, vm) or preconditions.check_no_migration(
            core_state, vm
        )
        if refusal is not None:
            return refusal
        if (target := core_state.cache.group(vm.name).move_to) is not None:
            message = f"Group {vm.name} is moving to node {target}: wait until it is there."
            return Declined(ErrorCode.VM_BUSY, message)
        # Its configuration resource goes too, and with it a failure that only that resource had.
        row = replace(vm, clustered=False, configuration=ResourceState.ONLINE)
        return WriteSet(
            puts=((vm_key(vm.name), (row if vm.on else replace(row, failed="")).data()),),
            deletes=group_keys(core_state, vm.name),
            log_entries=(entries.role_removed(vm.name, vm.owner),),
        )

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"vm": self.vm}
