"""Plans for groups and resources: change settings, move a group, reset its failures."""

import enum
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions, unemulated
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.groups.restarting import reset_restarts
from coordinator.preconditions import require_feature
from coordinator.requests import Declined, Request
from coordinator.storage.disks import queries
from coordinator.storage.vm import requirements
from coordinator.storage.vm.memory import (
    FORCED_SHUTDOWN_TIMEOUT_S,
    SHUTDOWN_TIMEOUT_S,
    saves_on_stop,
)
from coordinator.store.group_properties import (
    GROUP,
    NONE,
    RESOURCE,
    OfflineAction,
    Value,
    unused_by_configuration,
    validate_settings,
)
from coordinator.store.group_rows import (
    CONFIGURATION,
    KINDS,
    MACHINE,
    GroupRow,
    ResourceRow,
    Settings,
    group_key,
)
from coordinator.store.rows import VIEW, VmPhase, VmRow, vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import RequestPlan, VmControl, WriteSet
from coordinator.vms import saving, vm_checks
from coordinator.vms.lifecycle import StartVm, StartVmPlan, owner_answer
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, NodeState, VmName
from protocol.naming import name_key, resolve, same_name
from protocol.suggestions import unknown_name_message
from protocol.windows.personalities import Feature

INJECTED = "an operator injected a failure"
COLD_MOVE = "it is stopped here and cold-started there; to keep it running, live migrate it"


class MoveType(enum.Enum):
    """How a running VM goes offline for a move."""

    QUICK = "Quick"
    TURN_OFF = "TurnOff"
    SHUTDOWN = "Shutdown"
    SHUTDOWN_FORCE = "ShutdownForce"


_TYPES_BY_ACTION: dict[int, MoveType] = {
    OfflineAction.SAVE: MoveType.QUICK,
    OfflineAction.TURN_OFF: MoveType.TURN_OFF,
    OfflineAction.SHUT_DOWN: MoveType.SHUTDOWN,
    OfflineAction.FORCE_SHUT_DOWN: MoveType.SHUTDOWN_FORCE,
}
_SHUTDOWN_TIMEOUTS_S = {
    MoveType.SHUTDOWN: SHUTDOWN_TIMEOUT_S,
    MoveType.SHUTDOWN_FORCE: FORCED_SHUTDOWN_TIMEOUT_S,
}


def find_group(state: CoreState, group: VmName) -> VmRow | Declined:
    """Return the VM of a group. A VM that is not clustered has none."""
    vm = state.cache.vms.get(group)
    if vm is not None:
        return vm if vm.clustered else saving.not_clustered(vm)
    names = (*state.cache.vms, *vm_checks.CORE_GROUPS)
    message = unknown_name_message("group", group, names, "specify an existing group")
    return Declined(ErrorCode.UNKNOWN_GROUP, message)


def already_moving(vm: VmRow) -> Declined:
    message = f"Group {vm.name} is moving to another node: wait until it is Online."
    return Declined(ErrorCode.VM_PENDING, message)


def unknown_resource(state: CoreState, name: str) -> Declined:
    names = [state.cache.group(vm).resource_name(part) for vm in state.cache.vms for part in KINDS]
    names += [row.name for row in queries.sorted_disks(state)]
    message = unknown_name_message("resource", name, names, "specify an existing resource")
    return Declined(ErrorCode.UNKNOWN_RESOURCE, message)


def find_resource(state: CoreState, name: str) -> tuple[VmRow, str] | None:
    """Resolve a resource name, case-insensitively, to its VM and its part of the group."""
    for part in (CONFIGURATION, MACHINE):
        for group in state.cache.group_index.by_label[name_key(name)]:
            if group.name in state.cache.vms and same_name(name, group.resource_name(part)):
                return state.cache.vms[group.name], part
        prefix = f"{KINDS[part]} "
        if not name.lower().startswith(prefix.lower()):
            continue
        wanted = name[len(prefix) :]
        vm = state.cache.vms.get(VmName(resolve(wanted, state.cache.spellings_of(wanted))))
        if vm is not None and vm.clustered and not getattr(state.cache.group(vm.name), part).label:
            return vm, part
    return None


def hashable(settings: tuple[tuple[str, Any], ...]) -> tuple[tuple[str, Any], ...]:
    """Convert list values to tuples, because plans must be hashable."""
    return tuple((name, tuple(v) if isinstance(v, list) else v) for name, v in settings)


def with_settings(known: Settings, more: Mapping[str, Value]) -> Settings:
    return tuple(sorted({**dict(known), **more}.items()))


def _format_settings(settings: Mapping[str, Value]) -> str:
    plain = {name: list(v) if isinstance(v, tuple) else v for name, v in settings.items()}
    return ", ".join(f"{name} = {value}" for name, value in plain.items())


@dataclass(frozen=True, slots=True)
class SetGroup(Request):
    """Change group settings by their Windows names, such as ("FailoverThreshold", 2)."""

    group: VmName
    settings: tuple[tuple[str, Any], ...]


class SetGroupPlan(Operation[SetGroup]):
    """`(Get-ClusterGroup X).Setting = value`: apply the settings atomically."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = find_group(core_state, self.body.group)
        if isinstance(vm, Declined):
            return vm
        validated = validate_settings(
            GROUP, self.body.settings, core_state.cache.nodes, f"Group {vm.name}"
        )
        if isinstance(validated, Declined):
            return validated
        if validated.get("ResiliencyPeriod", NONE) != NONE and (
            refusal := require_feature(core_state, Feature.COMPUTE_RESILIENCY, "ResiliencyPeriod")
        ):
            return refusal
        if validated.get("PersistentState") == 1 and not vm.on:
            message = f"Group {vm.name} is off: start it to set its PersistentState to 1."
            return Declined(ErrorCode.GROUP_OFF, message, is_lab_limit=True)
        row = core_state.cache.group(vm.name)
        changed = replace(row, settings=with_settings(row.settings, validated))
        if "PreferredOwners" in validated and core_state.committed_view is not None:
            # Preferred owners that are already members trigger failback only after they rejoin.
            incarnations = (
                core_state.committed_view.incarnation_of(node) for node in changed.preferred
            )
            changed = replace(
                changed,
                passed=tuple(
                    incarnation for incarnation in incarnations if incarnation is not None
                ),
            )
        return WriteSet(
            read_set=(vm_key(vm.name),),
            puts=((group_key(vm.name), changed.data()),),
            log_entries=(
                entries.group_configured(vm.name, f"Group {vm.name}", _format_settings(validated)),
            ),
        )

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {
            "group": self.body.group,
            "settings": state.cache.group(self.body.group).effective_settings(),
        }


@dataclass(frozen=True, slots=True)
class ConfigureResource(RequestPlan):
    """`(Get-ClusterResource X).Setting = value`: apply the settings atomically."""

    request: RequestId
    resource: str
    settings: tuple[tuple[str, Any], ...]

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        named = find_resource(core_state, self.resource)
        if named is None:
            return unknown_resource(core_state, self.resource)
        vm, part = named
        name = core_state.cache.group(vm.name).resource_name(part)
        validated = validate_settings(
            RESOURCE, self.settings, core_state.cache.nodes, f"Resource {name}"
        )
        if isinstance(validated, Declined):
            return validated
        if part == CONFIGURATION and (problem := next(unused_by_configuration(validated), None)):
            return unemulated.refusal(problem)
        if "DefaultMoveType" in validated and (
            refusal := preconditions.require_feature(
                core_state, Feature.MOVE_TYPES, "DefaultMoveType"
            )
        ):
            return refusal
        row = core_state.cache.group(vm.name)
        resource: ResourceRow = getattr(row, part)
        resource = replace(resource, settings=with_settings(resource.settings, validated))
        period, retry = (resource.number(n) for n in ("RestartPeriod", "RetryPeriodOnFailure"))
        if retry < period:
            message = (
                f"RetryPeriodOnFailure ({retry} ms) must be at least RestartPeriod ({period} ms)."
            )
            return Declined(ErrorCode.OUT_OF_RANGE, message)
        changed = with_part(row, part, resource)
        return WriteSet(
            read_set=(vm_key(vm.name),),
            puts=((group_key(vm.name), changed.data()),),
            log_entries=(
                entries.group_configured(vm.name, f"Resource {name}", _format_settings(validated)),
            ),
        )

    def answer(self, state: CoreState) -> dict[str, Any]:
        named = find_resource(state, self.resource)
        if named is None:
            return {"resource": self.resource}
        vm, part = named
        group = state.cache.group(vm.name)
        resource: ResourceRow = getattr(group, part)
        return {"resource": group.resource_name(part), "settings": resource.effective_settings()}


def with_part(row: GroupRow, part: str, resource: ResourceRow) -> GroupRow:
    if part == CONFIGURATION:
        return replace(row, configuration=resource)
    return replace(row, machine=resource)


@dataclass(frozen=True, slots=True)
class StartGroup(Request):
    """Bring a VM's group or a core group online (Start-ClusterGroup)."""

    group: VmName


class StartGroupPlan(Operation[StartGroup]):
    """Start-ClusterGroup: start the VM of a group."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = core_state.cache.vms.get(self.body.group)
        if vm is not None and not vm.clustered:
            return saving.not_clustered(vm)
        is_paused = vm is not None and core_state.node_state(vm.owner) is NodeState.PAUSED
        if vm is not None and is_paused and not vm.should_run and core_state.cache.is_strict:
            message = (
                f"Group {vm.name} is on the paused node {vm.owner}: resume it, or move the group."
            )
            return preconditions.node_paused(vm.owner, message)  # MS-CMRP 3.1.4.2.50
        return StartVmPlan(self.request, StartVm(self.body.group)).prepare(core_state)

    def answer(self, state: CoreState) -> dict[str, object]:
        return owner_answer(state, self.body.group)

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.body.group)


@dataclass(frozen=True, slots=True)
class MoveGroup(Request):
    """Take a group offline and bring it online on `node` (Move-ClusterGroup).

    If `node` is None, placement chooses.
    """

    group: VmName
    node: NodeName | None
    type: MoveType | None = None


class MoveGroupPlan(Operation[MoveGroup]):
    """Move-ClusterGroup: take a group offline and bring it online on another node.

    Depending on `type`, or else on its OfflineAction, a running VM is saved and resumed (quick
    migration) or stopped and cold-started.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = find_group(core_state, self.body.group)
        if isinstance(vm, Declined):
            return vm
        if refusal := preconditions.check_vm_idle(core_state, vm) or self._check_type(
            core_state, vm
        ):
            return refusal
        if self.body.type is not None and vm.phase is VmPhase.ASSIGNED:
            shutdown_s = _SHUTDOWN_TIMEOUTS_S.get(self.body.type, 0.0)
            vm = replace(vm, saves=self.body.type is MoveType.QUICK, shutdown_s=shutdown_s)
        node = self._target(core_state, vm)
        group = core_state.cache.group(vm.name)
        if isinstance(node, Declined):
            is_there = node.code == ErrorCode.SAME_NODE and group.move_to is None
            if is_there and core_state.cache.is_strict:
                return WriteSet()  # MS-CMRP 3.1.4.2.53
            return node
        if vm.live:
            is_saved = saves_on_stop(vm, group)
            detail = "it is saved here and resumed there" if is_saved else COLD_MOVE
            row = vm
            group = replace(group, move_to=node if vm.on else None)
        else:
            detail = "it was not running"
            row = replace(vm, owner=node, waiting="")
            group = replace(group, move_to=node if vm.should_run else None)
        log_entry = entries.group_moved(vm.name, vm.owner, node, detail)
        if vm.phase is VmPhase.ASSIGNED and (self.body.type is not None or vm.saves is None):
            asked = self.body.type or _TYPES_BY_ACTION[group.machine.number("OfflineAction")]
            log_entry = replace(log_entry, details={"move_type": asked.value})
        return WriteSet(
            read_set=(VIEW,),
            puts=((vm_key(vm.name), row.data()), (group_key(vm.name), group.data())),
            log_entries=(log_entry,),
        )

    def _check_type(self, state: CoreState, vm: VmRow) -> Declined | None:
        if self.body.type is None or vm.phase is not VmPhase.ASSIGNED:
            return None
        if state.cache.group(vm.name).move_to is not None:
            return already_moving(vm)
        if self.body.type is MoveType.QUICK and not vm.spec.home:
            message = (
                f"VM {vm.name} has no shared storage for its saved state, so a quick migration is "
                "not possible: live migrate it, or move it with the type TurnOff."
            )
            is_local = requirements.is_local(state, vm.spec)
            return Declined(ErrorCode.NOT_HIGHLY_AVAILABLE, message, is_lab_limit=not is_local)
        return None

    def _target(self, state: CoreState, vm: VmRow) -> NodeName | Declined:
        group = state.cache.group(vm.name)
        if vm.phase is VmPhase.STOPPING:
            message = f"Group {vm.name} is going offline: wait until it is Offline, then move it."
            return Declined(ErrorCode.VM_PENDING, message)
        if self.body.node != vm.owner and (refusal := requirements.check_may_leave(state, vm)):
            return refusal
        if self.body.node == vm.owner:
            message = f"Group {vm.name} is already on node {vm.owner}: choose another node."
            return Declined(ErrorCode.SAME_NODE, message)
        arrival = Arrival.AT_REST
        if vm.live:
            arrival = Arrival.QUICK if saves_on_stop(vm, group) else Arrival.COLD
        return Candidates(state, vm, arrival, soon=True).choose(self.body.node)

    def answer(self, state: CoreState) -> dict[str, Any]:
        vm = state.cache.vms[self.body.group]
        group = state.cache.group(vm.name)
        detail = "cold" if vm.live else "at rest"
        detail = "saved" if vm.live and saves_on_stop(vm, group) else detail
        return {
            "group": vm.name,
            "from": vm.owner,
            "node": group.move_to or vm.owner,
            "how": detail,
        }

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        vms.reconcile_vm(self.body.group)


@dataclass(frozen=True, slots=True)
class ResetGroupFailures(Request):
    """Forget a group's restarts and failovers, so that its thresholds apply anew."""

    group: VmName


class ResetGroupFailuresPlan(Operation[ResetGroupFailures]):
    """Set the counts to 0. The group's state and a scheduled retry stay as they are."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if self.body.group in vm_checks.CORE_GROUPS:
            return WriteSet()  # their counts are always 0
        vm = find_group(core_state, self.body.group)
        if isinstance(vm, Declined):
            return vm
        group = core_state.cache.group(vm.name)
        row = replace(reset_restarts(group), failovers=0, retry_at=group.retry_at)
        log_entry = entries.group_configured(vm.name, f"Group {vm.name}", "failure counts = 0")
        return WriteSet(
            read_set=(vm_key(vm.name),),
            puts=((group_key(vm.name), row.data()),),
            log_entries=(log_entry,),
        )

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"group": self.body.group}
