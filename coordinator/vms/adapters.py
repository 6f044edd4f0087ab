"""Plans that add, change and remove a VM's network adapters."""

from dataclasses import dataclass, replace

from coordinator import hot_plug, preconditions, unemulated
from coordinator.drives import firmware
from coordinator.networks import mac_addresses, switches
from coordinator.networks.switch_plans import Changes
from coordinator.preconditions import require_feature
from coordinator.requests import Declined, Request
from coordinator.storage.vm import requirements
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from coordinator.vms.live_changes import SpecChange
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmName, VmSpec
from protocol.naming import same_name
from protocol.vm_settings import adapter_list
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS, adapters_of, with_adapters
from protocol.vm_settings.adapters import Adapter
from protocol.vm_settings.setting import When
from protocol.windows.personalities import Feature

_FEATURES = {
    **dict.fromkeys(
        (
            *("dhcp_guard", "router_guard", "port_mirroring", "ieee_priority_tag", "allow_teaming"),
            *("maximum_bandwidth", "minimum_bandwidth", "bandwidth_weight", "iov_weight", "acls"),
        ),
        Feature.ADAPTER_FEATURES,
    ),
    "protected_network": Feature.PROTECTED_NETWORKS,
    "isolation_mode": Feature.NETWORK_ISOLATION,
}
"""The settings that Windows Server 2008 R2 lacks."""


@dataclass(frozen=True, slots=True)
class AddAdapter(Request):
    vm: VmName
    settings: Changes


@dataclass(frozen=True, slots=True)
class SetAdapter(Request):
    """Change the adapter whose number or name is `adapter`."""

    vm: VmName
    adapter: str
    changes: Changes


@dataclass(frozen=True, slots=True)
class RemoveAdapter(Request):
    vm: VmName
    adapter: str


def _find(vm: VmRow, wanted: str) -> Adapter | Declined:
    adapters = adapters_of(vm.spec)
    matches = [adapter for adapter in adapters if str(adapter.number) == wanted]
    matches = matches or [adapter for adapter in adapters if same_name(adapter.name, wanted)]
    if len(matches) == 1:
        return matches[0]
    listed = ", ".join(f"{adapter.number} ({adapter.name})" for adapter in matches or adapters)
    message = (
        f"VM {vm.name} has {'several network adapters' if matches else 'no network adapter'} "
        f"{wanted[:100]!r}: {f'specify one of {listed}' if listed else 'add one'}."
    )
    return Declined(ErrorCode.UNKNOWN_ADAPTER, message, other_status=409 if matches else None)


def _check_off(state: CoreState, vm: VmRow, subject: str) -> Declined | None:
    changeable = preconditions.vm_to_change(state, vm.name, subject)
    return changeable if isinstance(changeable, Declined) else None


def _check_pluggable(state: CoreState, vm: VmRow, is_first: bool) -> Declined | None:
    obstacle = ""
    lab_obstacle = ""
    if vm.settings.generation == 1:
        obstacle = "Only a VM of generation 2 can do that while it runs"
    elif is_first and vm.spec.workload.name == "service":
        lab_obstacle = "Its service workload is bound to the first adapter"
    return hot_plug.check(
        state, vm, "its network adapters", Feature.HOT_ADD_ADAPTERS, obstacle, lab_obstacle
    )


def _with_addresses(state: CoreState, vm: VmRow, spec: VmSpec) -> VmSpec | Declined:
    """Give a running VM's new adapter the dynamic MAC address that a start would assign."""
    if not vm.live:
        return spec
    if mac_addresses.has_room(state, vm.owner, spec):
        return mac_addresses.with_assigned(state, vm.owner, spec)
    message = f"Node {vm.owner} has no free MAC address: widen its range, or give a static address."
    return Declined(ErrorCode.NO_MAC_ADDRESS, message)


def check_personality(state: CoreState, spec: VmSpec, old: VmSpec | None = None) -> Declined | None:
    """Decline a setting that `old` does not have, if the cluster's version of Windows lacks it."""
    before = {} if old is None else {existing.number: existing for existing in adapters_of(old)}
    for adapter in adapters_of(spec):
        for name, feature in _FEATURES.items():
            setting = ADAPTER_SETTINGS[name]
            kept = getattr(before.get(adapter.number), name, setting.default)
            is_new = getattr(adapter, name) not in (kept, setting.default)
            if is_new and (refusal := require_feature(state, feature, f"The setting {name}")):
                return refusal
    return None


def check_emulated(spec: VmSpec, old: VmSpec | None = None) -> Declined | None:
    """Decline a setting that `old` does not have, if hvlab cannot apply it."""
    before = {} if old is None else {existing.number: existing for existing in adapters_of(old)}
    for adapter in adapters_of(spec):
        if refusal := unemulated.check(ADAPTER_SETTINGS, adapter, before.get(adapter.number)):
            return refusal
    return None


def check_change(state: CoreState, vm: VmRow, spec: VmSpec) -> Declined | None:
    """Decline new adapters that are invalid, or that the VM's node could not connect.

    Only the switches that are new to the VM must exist, so that faults can be repaired one by one.
    """
    try:
        adapter_list.check_adapters(spec)
    except ValueError as error:
        return Declined(ErrorCode.BAD_ADAPTER, str(error))
    if refusal := check_personality(state, spec, vm.spec) or firmware.check(spec, vm.settings):
        return refusal
    if refusal := check_emulated(spec, vm.spec):
        return refusal
    known = adapter_list.switches_of(vm.spec)
    node = vm.owner if vm.live else requirements.pinned_node(state, vm)
    for name in adapter_list.switches_of(spec):
        only = replace(vm.spec, switch=name, adapters=None, mac=adapter_list.NO_MAC)
        if name not in known and (refusal := _check_new_switch(state, vm.name, only, node)):
            return refusal
    return None


def _check_new_switch(
    state: CoreState, vm: VmName, spec: VmSpec, node: NodeName | None
) -> Declined | None:
    """Decline the one switch of `spec` if `node` cannot connect it, or without one if none can."""
    if node is not None:
        return switches.check(state, node, vm, spec)
    hosts = [host for host in sorted(state.cache.nodes) if not switches.missing(state, host, spec)]
    if not hosts:
        message = (
            f"VM {vm} cannot be connected: no node has a virtual switch {spec.switch!r} (21502). "
            "Create a switch with that name first."
        )
        return Declined(ErrorCode.NO_SWITCH, message)
    refusals = [switches.check(state, host, vm, spec) for host in hosts]
    return refusals[0] if all(refusals) else None


def _describe(changes: Changes) -> str:
    return ", ".join(f"{name} = {value!r:.80}" for name, value in changes)


class AddAdapterPlan(SpecChange[AddAdapter]):
    def change(self, state: CoreState, vm: VmRow) -> VmSpec | Declined:
        if refusal := _check_pluggable(state, vm, is_first=not adapters_of(vm.spec)):
            return refusal
        try:
            spec = adapter_list.with_new_adapter(vm.spec, dict(self.body.settings))
        except ValueError as error:
            return Declined(ErrorCode.BAD_ADAPTER, str(error))
        return check_change(state, vm, spec) or _with_addresses(state, vm, spec)

    def describe(self) -> str:
        return f"a network adapter was added ({_describe(self.body.settings) or 'not connected'})"


class SetAdapterPlan(SpecChange[SetAdapter]):
    """A setting that keeps its value is accepted in any state."""

    def change(self, state: CoreState, vm: VmRow) -> VmSpec | Declined:
        old = _find(vm, self.body.adapter)
        if isinstance(old, Declined):
            return old
        try:
            new = adapter_list.changed(vm.spec, old, dict(self.body.changes))
        except ValueError as error:
            return Declined(ErrorCode.BAD_ADAPTER, str(error))
        for name, setting in ADAPTER_SETTINGS.items():
            is_hardware = setting.changes is When.OFF and getattr(old, name) != getattr(new, name)
            if is_hardware and (refusal := _check_off(state, vm, f"an adapter's {name}")):
                return refusal
        spec = with_adapters(
            vm.spec, (new if adapter == old else adapter for adapter in adapters_of(vm.spec))
        )
        return check_change(state, vm, spec) or spec

    def describe(self) -> str:
        return f"network adapter {self.body.adapter}: {_describe(self.body.changes)}"


class RemoveAdapterPlan(SpecChange[RemoveAdapter]):
    def change(self, state: CoreState, vm: VmRow) -> VmSpec | Declined:
        old = _find(vm, self.body.adapter)
        if isinstance(old, Declined):
            return old
        spec = with_adapters(
            vm.spec, (adapter for adapter in adapters_of(vm.spec) if adapter != old)
        )
        return _check_pluggable(state, vm, is_first=old == adapters_of(vm.spec)[0]) or spec

    def describe(self) -> str:
        return f"network adapter {self.body.adapter} was removed"
