"""The nodes' virtual switches. A VM runs only on nodes that have the switches of its adapters."""

from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network

from coordinator.networks import mac_addresses
from coordinator.requests import Declined
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import NodeName, VmName, VmSpec
from protocol.naming import name_key
from protocol.vm_settings.adapter_list import adapters_of, switches_of, with_adapters
from protocol.vm_settings.switches import EXTERNAL, Switch


def of_node(state: CoreState, node: NodeName) -> dict[str, Switch]:
    """Return a node's switches by their `name_key`. A disconnected node has none."""
    agent, row = state.agents.by_node(node), state.cache.nodes.get(node)
    if agent is None:
        return {}
    switches = {name_key(name): Switch(name) for name in agent.hello.switches}
    if row is not None:
        switches = {
            key: switch for key, switch in switches.items() if key not in row.network.hidden
        }
        switches |= {name_key(switch.name): switch for switch in row.network.switches}
    return switches


def missing(state: CoreState, node: NodeName, spec: VmSpec) -> list[str]:
    """Return the VM's switches that `node` lacks."""
    needed = switches_of(spec)
    present = of_node(state, node) if needed else {}
    return [name for name in needed if name_key(name) not in present]


def adapter_problem(state: CoreState, node: NodeName, spec: VmSpec) -> str:
    """Return why `node` cannot connect the adapters even with their switches, or ""."""
    if not mac_addresses.has_room(state, node, spec):
        return "its range of MAC addresses is used up, and must be widened"
    return ""


def quoted(names: list[str] | tuple[str, ...]) -> str:
    return " and ".join(map(repr, names))


def check(state: CoreState, node: NodeName, vm: VmName, spec: VmSpec) -> Declined | None:
    """Decline if `node` cannot connect the VM's adapters."""
    if names := missing(state, node, spec):
        message = (
            f"Node {node} has no virtual switch {quoted(names)}, which VM {vm} uses (21502): "
            "create a switch with that name there."
        )
        return Declined(ErrorCode.NO_SWITCH, message)
    if problem := adapter_problem(state, node, spec):
        message = f"Node {node} cannot connect the network adapters of VM {vm}: {problem}."
        return Declined(ErrorCode.NO_ADAPTER, message)
    return None


def spec_for_node(state: CoreState, node: NodeName, spec: VmSpec) -> VmSpec:
    """Return `spec` as `node` is sent it: each adapter names the segment that its switch is on."""
    if not spec.address:
        return spec
    present = of_node(state, node)

    def segment(name: str) -> str:
        switch = present.get(name_key(name))
        if not name:
            return ""
        if switch is None or switch.type != EXTERNAL:
            return f"node/{node}/{name_key(name)}"
        is_client = not switch.net_adapter or _has_address(state, switch.net_adapter, spec.address)
        return "" if is_client else f"network/{switch.net_adapter}"

    adapters = [replace(adapter, segment=segment(adapter.switch)) for adapter in adapters_of(spec)]
    return with_adapters(spec, adapters)


def _has_address(state: CoreState, name: str, address: str) -> bool:
    return any(
        IPv4Address(address) in IPv4Network(subnet)
        for network in state.config.networks
        if network.name == name
        for subnet in (network.subnet, network.vms, network.linux_vms)
        if subnet
    )
