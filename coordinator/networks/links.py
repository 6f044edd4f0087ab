"""Whether a node's virtual switches have a link.

An external switch has lost its link when the node's adapter on the switch's network has no carrier,
or when heartbeats show that the interface is Failed. A network that has failed on every node counts
for none of them, because no node is a better place for a VM.
"""

from coordinator.networks import switches
from coordinator.networks.interfaces import InterfaceState
from coordinator.networks.networks import health_by_network
from coordinator.networks.vm_addresses import client_network
from coordinator.requests import Declined
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import NetworkName, NodeName
from protocol.naming import name_key
from protocol.vm_settings.adapter_list import adapters_of
from protocol.vm_settings.switches import EXTERNAL
from protocol.windows.personalities import Feature


def _failed_links(state: CoreState) -> set[tuple[NodeName, NetworkName]]:
    if not state.cache.supports(Feature.PROTECTED_NETWORKS):
        return set()
    unplugged = {
        (agent.node, network)
        for agent in state.agents
        for network in agent.no_carrier
        if any(network not in other.no_carrier for other in state.agents)
    }
    return unplugged | {
        (node, network)
        for network, health in health_by_network(state).items()
        for node, interface in health.interfaces.items()
        if interface is InterfaceState.FAILED
    }


def nodes_with_failed_links(state: CoreState) -> list[NodeName]:
    return sorted({node for node, _ in _failed_links(state)})


def lost_switch(state: CoreState, node: NodeName, vm: VmRow) -> str:
    """Return the switch of a protected adapter that has no link on `node`, or an empty string."""
    protected = [
        adapter.switch
        for adapter in adapters_of(vm.spec)
        if adapter.switch and adapter.protected_network
    ]
    if not (vm.clustered and protected and (failed := _failed_links(state))):
        return ""
    present, clients = switches.of_node(state, node), client_network(state)
    for switch in filter(None, (present.get(name_key(name)) for name in protected)):
        network = switch.net_adapter or (clients.name if clients else "")
        if switch.type == EXTERNAL and (node, network) in failed:
            return switch.name
    return ""


def check(state: CoreState, node: NodeName, vm: VmRow) -> Declined | None:
    """Decline to migrate the VM to a node where one of its protected networks is down."""
    if not (switch := lost_switch(state, node, vm)):
        return None
    message = (
        f"The virtual switch {switch!r}, which VM {vm.name} uses, has no link on node {node}: "
        "repair it, or choose another node."
    )
    return Declined(ErrorCode.SWITCH_DISCONNECTED, message)
