"""Refuses the values of a topology that hvlab cannot apply, before a lab is started or changed.

This is no part of parsing, because the topology of an existing lab may have any of them.
"""

from collections.abc import Iterator

from lab.common.errors import NotEmulated
from lab.topology.constants import LOOPBACK
from lab.topology.fabric_support import fabric_refusals
from lab.topology.topology import Topology
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.host import HOST_SETTINGS
from protocol.vm_settings.setting import unemulated_changes
from protocol.vm_settings.table import SETTINGS
from protocol.windows.personalities import Personality
from protocol.workload import find_unused_option

MEMBER_KEYS = {"weight", "switch_types", "uplinks", *HOST_SETTINGS}
"""The keys of a node that are set through its cluster."""


def require_emulated(topology: Topology, way: str = "", stored: Topology | None = None) -> None:
    """Raise NotEmulated for the first such value that `stored` does not have already.

    Without a `way` of running, only the values count that none can apply.
    """
    known = set() if stored is None else set(_refusals(stored, way))
    for refusal in _refusals(topology, way):
        if refusal not in known:
            raise NotEmulated(refusal)


def _refusals(topology: Topology, way: str) -> Iterator[str]:
    for name, vm in topology.vms.items():
        for message in unemulated_changes(SETTINGS, dict(vm), is_linux=vm.guest == "linux"):
            yield f"vms.{name}: {message}"
        if unused := find_unused_option(vm.parsed_workload, [vm.disk] if vm.disk else []):
            yield f"vms.{name}: {unused}"
        for adapter in vm.adapters or ():
            for message in unemulated_changes(ADAPTER_SETTINGS, dict(adapter)):
                yield f"vms.{name}.adapters: {message}"
        if vm.configuration:
            # Deferred: this loads much of the coordinator.
            from coordinator.store.group_properties import unused_by_configuration

            for message in unused_by_configuration(vm.configuration):
                yield f"vms.{name}.configuration: {message}"
    yield from _node_refusals(topology)
    yield from _property_refusals(topology)
    yield from fabric_refusals(topology, way)
    if way == LOOPBACK:
        yield from _bus_refusals(topology)


def _bus_refusals(topology: Topology) -> Iterator[str]:
    """The simulation gives such disks to every node, but a live node needs a portal for them."""
    if topology.san is None or topology.san.needs_network:
        return
    for node in topology.nodes:
        if set(topology.networks_of(node)).isdisjoint(topology.networks_of_san):
            yield (
                f"san.networks: node {node} has no path to the disks on {topology.san.bus}: "
                "add one of its networks"
            )


def _node_refusals(topology: Topology) -> Iterator[str]:
    members = topology.members
    for name, node in topology.nodes.items():
        for message in unemulated_changes(HOST_SETTINGS, dict(node)):
            yield f"nodes.{name}: {message}"
        if members and name not in members:
            for key in node.model_dump(include=MEMBER_KEYS, exclude_defaults=True):
                yield (
                    f"nodes.{name}.{key}: the cluster keeps this setting, and the node has no "
                    "Failover Clustering: remove the key, and set it once the node has joined"
                )


def _property_refusals(topology: Topology) -> Iterator[str]:
    if not topology.properties:
        return
    from coordinator.properties import PROPERTIES  # deferred: it loads much of the coordinator

    values = {
        "SameSubnetDelay": round(topology.clocks.delay_s * 1000),
        "SameSubnetThreshold": topology.clocks.threshold,
        **topology.properties,
    }
    for name, value in topology.properties.items():
        if message := PROPERTIES[name].refusal(value, Personality(topology.personality), values):
            yield f"properties: {message}"
