"""Plans that create, change and remove a node's virtual switches, and set its MAC address range."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from coordinator import preconditions, unemulated
from coordinator.eventlog.entries import LogEntry
from coordinator.networks import mac_addresses, switches
from coordinator.requests import Declined, Request
from coordinator.store.rows import NodeRow, VmRow, node_key, vm_key
from coordinator.txn.operation import Operation
from coordinator.txn.state import CoreState
from coordinator.txn.writer import PART_ROWS, VmControl, WriteSet
from protocol.error_codes import ErrorCode
from protocol.event_ids import EventId
from protocol.names import NodeName
from protocol.naming import name_key, resolve, same_name, spellings
from protocol.suggestions import unknown_name_message
from protocol.vm_settings.adapter_list import (
    adapters_of,
    check_adapter,
    check_values,
    switches_of,
    with_adapters,
    with_changes,
)
from protocol.vm_settings.adapters import Adapter, parse_mac
from protocol.vm_settings.setting import Value
from protocol.vm_settings.switches import EXTERNAL, HOST_ADAPTER_SETTINGS, SWITCH_SETTINGS, Switch

SWITCHES_MAX = 64
HOST_ADAPTERS_MAX = 32
Changes = tuple[tuple[str, Value], ...]


@dataclass(frozen=True, slots=True)
class SetSwitch(Request):
    """Change the switch `name` of a node, or create one if that is None."""

    node: NodeName
    name: str | None
    changes: Changes


@dataclass(frozen=True, slots=True)
class RemoveSwitch(Request):
    node: NodeName
    name: str


@dataclass(frozen=True, slots=True)
class SetHostAdapter(Request):
    """Add, change or remove one of a node's own adapters on a switch."""

    node: NodeName
    switch: str
    adapter: str | None
    """The adapter's number, or None to add an adapter."""

    changes: Changes | None
    """None removes the adapter."""


@dataclass(frozen=True, slots=True)
class SetMacRange(Request):
    """Set the ends of a node's range of dynamic MAC addresses. None keeps one."""

    node: NodeName
    minimum: str | None
    maximum: str | None


def _find(state: CoreState, node: NodeName, name: str | None) -> Switch | Declined:
    """Return the switch that is to change, or a blank one for None."""
    agent = state.agents.by_node(node)
    if node not in state.cache.nodes:
        return preconditions.unknown_node(state, node)
    if agent is None:
        message = f"The agent of node {node} is not connected: start it."
        return Declined(ErrorCode.NODE_UNREACHABLE, message)
    present = switches.of_node(state, node)
    if name is None or name_key(name) in present:
        return Switch() if name is None else present[name_key(name)]
    names = [switch.name for switch in present.values()]
    message = unknown_name_message("virtual switch", name, names, f"specify one of node {node}")
    return Declined(ErrorCode.NO_SWITCH, message, other_status=404)


def _users(state: CoreState, node: NodeName, name: str) -> list[VmRow] | Declined:
    """Return the node's VMs that use a switch. Decline while one of them arrives or leaves."""
    cache = state.cache
    moving = {attempt.vm for attempt in preconditions.attempts_involving(state, node)}
    names = sorted(moving | cache.ownership.owned_by(node).groups)
    rows = [cache.vms[vm] for vm in names if vm in cache.vms]
    users = [vm for vm in rows if spellings(name, switches_of(vm.spec))]
    for vm in users:
        if refusal := (
            preconditions.check_vm_idle(state, vm)
            or preconditions.check_no_storage_move(vm)
            or (preconditions.check_no_migration(state, vm) if vm.name in moving else None)
        ):
            return refusal
    return users


def _write(state: CoreState, node: NodeName, old: Switch, new: Switch | None) -> WriteSet:
    """Replace a switch, whose name is empty if it is being created."""
    row, agent = state.cache.nodes[node], state.agents.by_node(node)
    assert agent is not None, node
    kept = [switch for switch in row.network.switches if not same_name(switch.name, old.name)]
    hidden = {*row.network.hidden, *map(name_key, spellings(old.name, agent.hello.switches))}
    listed = tuple(kept if new is None else [*kept, new])
    network = replace(row.network, switches=listed, hidden=tuple(sorted(hidden)))
    if new is None:
        change = f"{old.name!r} was removed"
    elif old.name and old.name != new.name:
        change = f"{old.name!r} was renamed to {new.name!r}"
    else:
        change = f"{new.name!r} ({new.type}) was {'changed' if old.name else 'created'}"
    return _node_write(replace(row, network=network), f"the virtual switch {change}")


def _node_write(row: NodeRow, change: str) -> WriteSet:
    entry = LogEntry(
        EventId.NODE_NETWORKING_CHANGED, "info", f"On node {row.name}, {change}.", row.name
    )
    return WriteSet(puts=((node_key(row.name), row.data()),), log_entries=(entry,))


class SetSwitchPlan(Operation[SetSwitch]):
    """The node's VMs stay connected to a switch that is renamed or changed, as on Windows."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        node = self.body.node
        old = _find(core_state, node, self.body.name)
        if isinstance(old, Declined):
            return old
        try:
            new = _changed(core_state, node, old, dict(self.body.changes))
        except ValueError as error:
            return Declined(ErrorCode.BAD_SWITCH, str(error))
        if refusal := unemulated.check(SWITCH_SETTINGS, new, old):
            return refusal
        if not same_name(old.name, new.name) and name_key(new.name) in switches.of_node(
            core_state, node
        ):
            message = f"Node {node} already has a virtual switch {new.name!r}: choose another name."
            return Declined(ErrorCode.SWITCH_EXISTS, message)
        write_set = _write(core_state, node, old, new)
        is_renamed = old.name != new.name
        if not is_renamed and (old.type, old.net_adapter) == (new.type, new.net_adapter):
            return write_set
        users = _users(core_state, node, old.name)
        if isinstance(users, Declined):
            return users
        rows = [_following(vm, old.name, new.name) for vm in users]
        puts = tuple(
            (vm_key(row.name), row.data())
            for row, vm in zip(rows, users, strict=True)
            if row.spec != vm.spec or (vm.live and vm.spec.address)
        )
        if len(puts) <= PART_ROWS:
            return replace(write_set, puts=(*write_set.puts, *puts))
        if not same_name(old.name, new.name):
            return WriteSet(puts=puts[:PART_ROWS], is_partial=True)
        message = (
            f"More than {PART_ROWS} VMs on node {node} would have to follow this change: move some "
            "to another node first."
        )
        return Declined(ErrorCode.SWITCH_IN_USE, message, is_lab_limit=True)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"node": self.body.node, "name": dict(self.body.changes).get("name", self.body.name)}

    def follow_up(self, state: CoreState, vms: VmControl) -> None:
        for vm in sorted(state.cache.ownership.owned_by(self.body.node).groups):
            if state.cache.vms[vm].revision:
                vms.reconcile_vm(vm)


def _following(vm: VmRow, old: str, new: str) -> VmRow:
    """Return the VM with the switch's new name. Its node is sent its specification again."""
    adapters = [
        replace(adapter, switch=new) if same_name(adapter.switch, old) else adapter
        for adapter in adapters_of(vm.spec)
    ]
    return replace(vm, spec=with_adapters(vm.spec, adapters), revision=vm.revision + vm.live)


def _changed(state: CoreState, node: NodeName, old: Switch, changes: Mapping[str, Any]) -> Switch:
    """Return the switch with new settings. Raises ValueError."""
    implied: dict[str, Any] = {"type": EXTERNAL} if changes.get("net_adapter") else {}
    if changes.get("type", EXTERNAL) != EXTERNAL:
        implied["net_adapter"] = ""
    new = replace(old, **{**implied, **changes})
    if changes.get("allow_management_os", new.is_shared) != new.is_shared:
        raise ValueError(
            f"The node {'always' if new.is_shared else 'never'} has an adapter on a switch of type "
            f"{new.type}: omit allow_management_os, or choose another type."
        )
    if not new.is_shared:
        new = replace(new, changed_adapters=())
    check_values(SWITCH_SETTINGS, new)
    if new.name != new.name.strip() or new.name in (".", ".."):
        raise ValueError(
            f"Invalid name {new.name!r}: expected more than dots, and no outer spaces."
        )
    if not old.name and len(switches.of_node(state, node)) >= SWITCHES_MAX:
        raise ValueError(f"Node {node} already has {SWITCHES_MAX} virtual switches: remove one.")
    if not new.net_adapter:
        return new
    if new.type != EXTERNAL:
        raise ValueError(f"A switch of type {new.type} has no network adapter: omit it.")
    agent = state.agents.by_node(node)
    known = [] if agent is None else [name for name, _ in agent.hello.endpoint.addresses]
    if not spellings(new.net_adapter, known):
        raise ValueError(
            f"Node {node} has no network adapter {new.net_adapter!r}: choose {' or '.join(known)}."
        )
    return replace(new, net_adapter=resolve(new.net_adapter, known))


class RemoveSwitchPlan(Operation[RemoveSwitch]):
    """VMs that are off keep naming the switch, and cannot start on this node without it."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        node = self.body.node
        old = _find(core_state, node, self.body.name)
        if isinstance(old, Declined):
            return old
        users = _users(core_state, node, old.name)
        if isinstance(users, Declined):
            return users
        if running := [vm.name for vm in users if vm.live]:
            message = (
                f"The virtual switch {old.name!r} of node {node} is used by the running VM "
                f"{running[0]}: disconnect, stop or move it first."
            )
            return Declined(ErrorCode.SWITCH_IN_USE, message)
        return _write(core_state, node, old, None)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"node": self.body.node, "name": self.body.name}


class SetHostAdapterPlan(Operation[SetHostAdapter]):
    """The adapters carry no traffic, so the node is not told."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        body = self.body
        switch = _find(core_state, body.node, body.switch)
        if isinstance(switch, Declined):
            return switch
        adapters = {str(adapter.number): adapter for adapter in switch.host_adapters}
        if body.adapter is None:
            old = Adapter(number=max(map(int, adapters), default=0) + 1, name=switch.name)
        elif body.adapter in adapters:
            old = adapters[body.adapter]
        else:
            message = (
                f"Node {body.node} has no adapter {body.adapter[:100]!r} on the switch "
                f"{switch.name!r}: give a number from its host_adapters."
            )
            return Declined(ErrorCode.UNKNOWN_ADAPTER, message)
        if body.changes is None:
            del adapters[str(old.number)]
        else:
            try:
                new = _changed_host_adapter(old, dict(body.changes))
            except ValueError as error:
                return Declined(ErrorCode.BAD_ADAPTER, str(error))
            if refusal := unemulated.check(HOST_ADAPTER_SETTINGS, new, old):
                return refusal
            adapters[str(old.number)] = new
        if len(adapters) > HOST_ADAPTERS_MAX:
            message = f"A node can have {HOST_ADAPTERS_MAX} adapters on a switch: remove one."
            return Declined(ErrorCode.BAD_ADAPTER, message, is_lab_limit=True)
        changed = switch.with_host_adapters(tuple(adapters.values()))
        return _write(core_state, body.node, switch, changed)

    def answer(self, state: CoreState) -> dict[str, Any]:
        return {"node": self.body.node, "name": self.body.switch}


def _changed_host_adapter(old: Adapter, changes: Mapping[str, Any]) -> Adapter:
    """Return a node's adapter with new settings. Raises ValueError."""
    if "switch" in changes:
        raise ValueError("A node's adapter stays on its switch: remove it, and add another.")
    if changes.get("legacy"):
        raise ValueError("A node cannot have a legacy adapter: add a synthetic one.")
    new = with_changes(old, changes)
    check_adapter(new)
    return new


class SetMacRangePlan(Operation[SetMacRange]):
    """Adapters keep the addresses that they have."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        body = self.body
        row = core_state.cache.nodes.get(body.node)
        if row is None:
            return preconditions.unknown_node(core_state, body.node)
        first, last = mac_addresses.mac_range(row)
        try:
            first, last = parse_mac(body.minimum or first), parse_mac(body.maximum or last)
        except ValueError as error:
            return Declined(ErrorCode.BAD_MAC, str(error))
        if first > last or first[:6] != last[:6]:
            message = (
                f"Invalid range of MAC addresses, {first} to {last}: the first must not be larger, "
                "and both must begin with the same three bytes."
            )
            return Declined(ErrorCode.BAD_MAC, message)
        network = replace(row.network, mac_minimum=first, mac_maximum=last)
        change = f"dynamic MAC addresses now range from {first} to {last}"
        return _node_write(replace(row, network=network), change)

    def answer(self, state: CoreState) -> dict[str, Any]:
        first, last = mac_addresses.mac_range(state.cache.nodes[self.body.node])
        return {"node": self.body.node, "mac_minimum": first, "mac_maximum": last}
