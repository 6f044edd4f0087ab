"""The network adapters of VMs, and the virtual switches of nodes."""

from typing import Any

from coordinator.networks import mac_addresses, switches
from coordinator.networks.vm_addresses import client_network
from coordinator.store.rows import NodeRow
from coordinator.txn.state import CoreState
from protocol.api.fields import typed_settings
from protocol.api.settings import AdapterSettings
from protocol.api.vms import NetworkAdapter
from protocol.names import NodeName, VmSpec
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS, NO_MAC, adapters_of, macs_of
from protocol.vm_settings.adapters import Adapter
from protocol.vm_settings.switches import EXTERNAL, SWITCH_SETTINGS, Switch

Data = dict[str, Any]


def _adapter_data(adapter: Adapter, mac: str, address: str = "") -> NetworkAdapter:
    values = {name: getattr(adapter, name) for name in ADAPTER_SETTINGS}
    settings = typed_settings(AdapterSettings, values)
    return {"number": adapter.number, "mac": mac, "address": address, **settings}


def adapters_data(spec: VmSpec) -> list[NetworkAdapter]:
    return [
        _adapter_data(adapter, mac or NO_MAC, address="" if index else spec.address)
        for index, (adapter, mac) in enumerate(zip(adapters_of(spec), macs_of(spec), strict=True))
    ]


def _host_adapter_data(node: NodeRow, switch: Switch, adapter: Adapter) -> NetworkAdapter:
    mac = adapter.static_mac or mac_addresses.of_host_adapter(node, switch.name, adapter.number)
    return _adapter_data(adapter, mac) | {"switch": switch.name}


def switch_data(state: CoreState, node: NodeName, switch: Switch) -> Data:
    data = {"node": node, **{name: getattr(switch, name) for name in SWITCH_SETTINGS}}
    data["host_adapters"] = [
        _host_adapter_data(state.cache.nodes[node], switch, adapter)
        for adapter in switch.host_adapters
    ]
    if switch.type != EXTERNAL:
        return data | {"network": "", "allow_management_os": switch.is_shared}
    clients = client_network(state)
    return data | {"network": switch.net_adapter or (clients.name if clients else "")}


def node_switches_data(state: CoreState, node: NodeName) -> list[Data]:
    return [
        switch_data(state, node, switch)
        for _, switch in sorted(switches.of_node(state, node).items())
    ]


def switches_data(state: CoreState) -> list[Data]:
    """Return each virtual switch with the connected nodes that have it."""
    by_key: dict[str, Data] = {}
    for node in sorted(state.cache.nodes):
        for key, switch in switches.of_node(state, node).items():
            by_key.setdefault(key, {"name": switch.name, "nodes": []})["nodes"].append(node)
    return [switch for _, switch in sorted(by_key.items())]
