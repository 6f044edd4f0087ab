"""Converts the physical adapters of a collected cluster's external switches."""

from collections import defaultdict
from typing import Any

from lab.topology.checks import NETWORKS_MAX
from lab.topology.uplinks import ADAPTERS_MAX
from protocol.naming import name_key
from protocol.vm_settings.switches import EXTERNAL
from windows.importing.collected import Cluster, Network, Switch
from windows.importing.hosts import Nodes, switch_name
from windows.importing.networks import Networks
from windows.importing.report import Report


def with_switch_networks(cluster: Cluster, report: Report) -> Cluster:
    """Return the cluster with a network for each external switch that only VMs use.

    The cluster does not list such a network, because no node has an address on it. It can still
    fail, and the switch does not depend on any of the others.
    """
    used = {name_key(adapter.switch_name) for vm in cluster.vms for adapter in vm.adapters}
    taken = {name_key(network.name) for network in cluster.networks}
    added: dict[str, str] = {}
    attached: dict[str, list[str]] = defaultdict(list)

    def connect(node: str, switch: Switch) -> Switch:
        key = name_key(switch.name)
        if not _is_connected(switch) or switch.networks or key not in used:
            return switch
        if key not in added:
            name = f"Switch {switch.name}"
            if name_key(name) in taken or len(cluster.networks) + len(added) >= NETWORKS_MAX:
                return switch
            added[key] = name
            report.add(f"network {name}", "added for a virtual switch that only VMs use")
        attached[added[key]].append(node)
        return switch.model_copy(update={"networks": (added[key],)})

    nodes = []
    for node in cluster.nodes:
        switches = tuple(connect(node.name, switch) for switch in node.switches)
        nodes.append(node.model_copy(update={"switches": switches}))
    networks = [
        Network.model_validate({"Name": name, "Role": "None", "State": "Up", "Nodes": members})
        for name, members in attached.items()
    ]
    return cluster.model_copy(
        update={"nodes": tuple(nodes), "networks": (*cluster.networks, *networks)}
    )


def add_uplinks(nodes: Nodes, networks: Networks) -> None:
    """Give the entries of `nodes` the uplinks that are completely known."""
    for name, entry in nodes.entries.items():
        own = entry.get("networks", networks.entries)
        external = set(entry.get("switches", ())) - set(entry.get("switch_types", ()))
        uplinks: dict[str, dict[str, Any]] = {}
        for switch in filter(_is_connected, nodes.collected[name].switches):
            keys = [networks.keys.get(name_key(network), "") for network in switch.networks]
            if keys and set(keys) <= set(own) and switch_name(switch) in external:
                keys.sort(key=lambda key: networks.entries[key]["role"] != "ClusterAndClient")
                uplinks[switch_name(switch)] = {
                    "adapters": min(switch.connected_adapters, ADAPTERS_MAX),
                    "networks": list(dict.fromkeys(keys)),
                }
        if uplinks:
            entry["uplinks"] = uplinks


def _is_connected(switch: Switch) -> bool:
    return switch.switch_type == EXTERNAL and switch.connected_adapters > 0
