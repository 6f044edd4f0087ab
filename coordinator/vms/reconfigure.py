"""Plans that change a VM's settings, name or node, and a node's default paths."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from coordinator import hot_plug, preconditions
from coordinator.drives import firmware
from coordinator.eventlog import entries
from coordinator.groups import dynamic_memory, releases
from coordinator.groups.capacity import free_bytes, takes_memory
from coordinator.groups.placement import Candidates
from coordinator.groups.placement_rules import Arrival
from coordinator.networks.vm_addresses import NEEDS_ADDRESS
from coordinator.requests import Declined, Request
from coordinator.storage.disks import queries
from coordinator.storage.vm import critical_error, namesakes, vhds
from coordinator.storage.volumes import reserve
from coordinator.store.group_rows import group_key
from coordinator.store.rows import VIEW, HotPlug, VmRow, node_key, vm_key
from coordinator.store.tombstones import deleted_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import WriteSet
from coordinator.vms import adapters, vm_checks
from coordinator.vms.group_operations import MoveGroup, MoveGroupPlan
from coordinator.vms.lifecycle import group_keys
from coordinator.vms.live_changes import write_change
from coordinator.vms.program_changes import ProgramChange, with_program_change
from protocol.advice import advise
from protocol.error_codes import ErrorCode
from protocol.names import PAGE_BYTES, Epoch, NodeName, VmName
from protocol.units import exact_size, format_size
from protocol.vm_settings.adapter_list import with_first_switch
from protocol.vm_settings.setting import Kind, Value, VmSetting, When
from protocol.vm_settings.table import (
    DEFAULT_SETTINGS,
    SETTINGS,
    STORED_SETTINGS,
    StoredSettings,
    spec_values,
    with_spec_values,
)
from protocol.windows.personalities import Feature
from protocol.workload import SERVICE_BYTES_MIN


@dataclass(frozen=True, slots=True)
class SetVm(Request):
    """Change the settings of a VM, by their names in the table. An empty switch disconnects it."""

    vm: VmName
    changes: Mapping[str, Value] = field(hash=False)
    program: ProgramChange | None = None


class SetVmPlan(Operation[SetVm]):
    """Apply all given settings or none. Most take effect at the VM's next start.

    A setting that keeps its value is accepted in any state.
    """

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        body = self.body
        vm = core_state.cache.vms.get(body.vm)
        if vm is None:
            return preconditions.unknown_vm(core_state, body.vm)
        changes = dict(body.changes)
        own_version = (DEFAULT_SETTINGS.version, releases.version_of(core_state, vm.settings))
        if changes.pop("version", own_version[0]) not in own_version:
            message = (
                f"The version of VM {vm.name} changes only by {advise('vm upgrade', vm.name)}."
            )
            return Declined(ErrorCode.FIXED_SETTING, message)
        row = _with_changes(vm, changes)
        summary = _describe(body.changes)
        if body.program is not None:
            changed = with_program_change(core_state, row, body.program)
            if isinstance(changed, Declined):
                return changed
            row = changed
            summary = ", ".join(filter(None, [summary, *body.program.describe()]))
        refusal = (
            self._check_state(core_state, vm, changes)
            or (
                vm_checks.check_spec(core_state, row.spec, stays_off=vm.is_off)
                if _is_rechecked(vm, row)
                else None
            )
            or vm_checks.check_settings(row.spec, row.settings)
            or dynamic_memory.check_limits(row, vm)
            or _check_memory(core_state, vm, row)
            or _check_room_to_save(core_state, vm, row)
            or firmware.check_change(vm, row)
            or critical_error.check_change(core_state, body.changes)
            or _check_switch(core_state, vm, row)
            or vm_checks.check_emulated(row, vm)
        )
        if refusal is not None:
            return refusal
        return write_change(core_state, vm, row, summary)

    def _check_state(
        self, state: CoreState, old: VmRow, changes: Mapping[str, Value]
    ) -> Declined | None:
        before = _values(old)
        for setting in sorted(SETTINGS.values(), key=lambda entry: entry.changes):
            if setting.name not in changes or setting.changes is When.ALWAYS:
                continue
            is_same = changes[setting.name] == before[setting.name]
            if not is_same and setting.name == "memory" and old.is_started:
                if refusal := _check_live_resize(state, old, _with_changes(old, changes)):
                    return refusal
            elif not is_same or setting.name == "compatible":  # refused even if it is kept
                subject = f"its {setting.label.lower()}"
                if setting.changes is When.AT_CREATION:
                    message = f"VM {old.name} keeps {subject} for life: create a new VM instead."
                    return Declined(ErrorCode.FIXED_SETTING, message)
                may_be_saved = setting.changes is When.OFF_OR_SAVED
                changeable = preconditions.vm_to_change(state, old.name, subject, may_be_saved)
                return changeable if isinstance(changeable, Declined) else None
        return None

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"vm": self.body.vm}


def _given(**settings: Any) -> dict[str, Any]:
    return {name: value for name, value in settings.items() if value is not None}


def _values(row: VmRow) -> dict[str, Value]:
    return spec_values(row.spec) | row.settings.values()


def _with_changes(row: VmRow, changes: Mapping[str, Value]) -> VmRow:
    settings = StoredSettings.read({**row.settings.values(), **changes})
    spec = with_first_switch(row.spec, str(changes.get("switch", row.spec.switch)))
    spec = with_spec_values(spec, changes)
    if row.live and spec.memory_bytes != row.spec.memory_bytes:
        spec = replace(spec, booted_bytes=row.spec.booted_pages * PAGE_BYTES)
    elif not row.live and spec != row.spec and spec.saved is None:
        spec = replace(spec, booted_bytes=0)
    return replace(row, spec=spec, settings=settings)


def _check_live_resize(state: CoreState, old: VmRow, new: VmRow) -> Declined | None:
    """A guest gives up only memory that it does not use. An idle guest needs none of its pages."""
    obstacle, used_pages = "", old.spec.usable_pages
    if old.spec.dynamic_memory:
        obstacle = "With dynamic memory, only the minimum and the maximum change while the VM runs"
    elif new.spec.pages < used_pages and old.spec.workload.name != "idle":
        obstacle = f"Its guest is using {exact_size(used_pages * PAGE_BYTES)}"
    return hot_plug.check(state, old, "its memory", Feature.RUNTIME_MEMORY_RESIZE, obstacle)


def _describe(changes: Mapping[str, Value]) -> str:
    return ", ".join(
        f"{name} = {_format_value(setting, changes[name])}"
        for name, setting in SETTINGS.items()
        if name in changes
    )


def _format_value(setting: VmSetting, value: Value) -> str:
    match setting.kind:
        case Kind.MEMORY:
            return exact_size(int(value))
        case Kind.FLAG:
            return "on" if value else "off"
        case Kind.TEXT if setting in STORED_SETTINGS:  # free text, where the others are names
            return repr(str(value)[:80])
        case _:
            return str(value) or "none"


def _is_rechecked(old: VmRow, new: VmRow) -> bool:
    """Whether more has changed than the switch and the processor compatibility."""
    return old.spec != replace(new.spec, switch=old.spec.switch, compatible=old.spec.compatible)


def _check_room_to_save(state: CoreState, old: VmRow, new: VmRow) -> Declined | None:
    """More memory, or the stop action Save, enlarges the reserve of a VM that has started."""
    added = reserve.needed_bytes(state, new) - reserve.needed_bytes(state, old)
    if added <= 0 or not reserve.is_held(old):
        return None
    row = queries.volume_row(state, old.spec.home)
    subject = f"the added room to save VM {old.name}"
    return None if row is None else vhds.check_space(state, row, [added], subject)


def _check_memory(state: CoreState, old: VmRow, new: VmRow) -> Declined | None:
    size, before = new.spec.memory_bytes, old.spec.memory_bytes
    if size == before:
        return None
    if new.spec.workload.name == "service" and size < SERVICE_BYTES_MIN:
        message = f"The service workload needs a VM of at least {exact_size(SERVICE_BYTES_MIN)}."
        return Declined(ErrorCode.BAD_MEMORY, message, is_lab_limit=True)
    if not takes_memory(state, old):
        return None
    available = free_bytes(state, old.owner) + before
    if size > max(before, available):
        message = (
            f"Node {old.owner} has {format_size(max(0, available))} of memory for VM {old.name}, "
            f"but {format_size(size)} is needed: move the VM to another node or free up memory."
        )
        return Declined(ErrorCode.NO_MEMORY, message, is_lab_limit=old.is_off)
    return None


def _check_switch(state: CoreState, old: VmRow, new: VmRow) -> Declined | None:
    if new.spec.switch == old.spec.switch:
        return None
    if new.spec.workload.name == "service" and not new.spec.switch:
        message = f"{NEEDS_ADDRESS}, so the VM must keep a switch."
        return Declined(ErrorCode.NO_ADDRESS, message, is_lab_limit=True, other_status=422)
    return adapters.check_change(state, old, new.spec)


@dataclass(frozen=True, slots=True)
class RenameVm(Request):
    vm: VmName
    name: VmName


class RenameVmPlan(Operation[RenameVm]):
    """Rename a VM with its group. Its folder keeps its name, as on Windows."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = self._vm_to_rename(core_state)
        if isinstance(vm, Declined):
            return vm
        refusal = (
            vm_checks.check_vm_name(self.body.name)
            or vm_checks.check_name_free(core_state, self.body.name, other_than=vm.name)
            or preconditions.check_no_migration(core_state, vm)
        )
        if refusal is not None:
            return refusal
        if self.body.name == vm.name:
            return WriteSet(read_set=(vm_key(vm.name),))
        # Nodes reject epochs that they have seen under the new name, and under the old one.
        epoch = max(vm.epoch, namesakes.highest_epoch(core_state, self.body.name))
        spec = replace(vm.spec, folder="" if vm.folder == self.body.name else vm.folder)
        epoch = Epoch(epoch + 1) if vm.live else epoch
        row = replace(vm, name=self.body.name, spec=spec, epoch=epoch, kept_epoch=Epoch(0))
        row = replace(row, carried_steps=core_state.guest_steps(vm))  # no report has the new name
        row = hot_plug.begin(row, HotPlug(old_name=vm.name))
        puts = [
            (vm_key(row.name), row.data()),
            (deleted_key(vm.name), namesakes.tombstone(core_state, vm.name).data()),
        ]
        if (group := core_state.cache.groups.get(vm.name)) is not None:
            puts.append((group_key(row.name), replace(group, name=row.name).data()))
        return WriteSet(
            puts=tuple(puts),
            deletes=(vm_key(vm.name), *group_keys(core_state, vm.name)),
            log_entries=(entries.vm_renamed(vm.name, row.name, row.owner),),
            revised=row.name if row.live else None,
        )

    def _vm_to_rename(self, state: CoreState) -> VmRow | Declined:
        vm = state.cache.vms.get(self.body.vm)
        if vm is not None and vm.is_started:
            return hot_plug.check(state, vm, "its name") or vm
        return preconditions.vm_to_change(state, self.body.vm, "its name", may_be_saved=True)

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"vm": self.body.name}


@dataclass(frozen=True, slots=True)
class MoveStoppedVm(Request):
    """Give a VM that is off to another node."""

    vm: VmName
    node: NodeName


class MoveStoppedVmPlan(Operation[MoveStoppedVm]):
    """Move-VM of a VM that is off or saved: only its owner changes."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        vm = preconditions.vm_to_change(core_state, self.body.vm, "its node", may_be_saved=True)
        if isinstance(vm, Declined):
            return vm
        if vm.clustered:
            return MoveGroupPlan(self.request, MoveGroup(vm.name, self.body.node)).prepare(
                core_state
            )
        if self.body.node == vm.owner:
            message = f"VM {vm.name} is already on node {vm.owner}: choose another node."
            return Declined(ErrorCode.SAME_NODE, message)
        if refusal := Candidates(core_state, vm, Arrival.AT_REST).check(self.body.node):
            return refusal
        return WriteSet(
            read_set=(VIEW,),
            puts=((vm_key(vm.name), replace(vm, owner=self.body.node).data()),),
            log_entries=(
                entries.group_configured(vm.name, f"VM {vm.name}", f"node = {self.body.node}"),
            ),
        )

    def answer(self, state: CoreState) -> dict[str, object]:
        return {"vm": self.body.vm}


@dataclass(frozen=True, slots=True)
class SetDefaultPaths(Request):
    """Set-VMHost: change the node's default folders that are not None."""

    node: NodeName
    vm_path: str | None = None
    vhd_path: str | None = None


class SetDefaultPathsPlan(Operation[SetDefaultPaths]):
    """Record the folders that New-VM and New-VHD use on a node when they are given none."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        body = self.body
        node = core_state.cache.nodes.get(body.node)
        if node is None:
            return preconditions.unknown_node(core_state, body.node)
        row = replace(node, **_given(vm_path=body.vm_path, vhd_path=body.vhd_path))
        return WriteSet(puts=((node_key(row.name), row.data()),))

    def answer(self, state: CoreState) -> dict[str, object]:
        row = state.cache.nodes[self.body.node]
        return {"node": row.name, "vm_path": row.vm_path, "vhd_path": row.vhd_path}
