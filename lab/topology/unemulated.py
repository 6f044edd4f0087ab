"""Refuses the values of a topology that hvlab cannot apply, before a lab is started or changed.

This is no part of parsing, because the topology of an existing lab may have any of them.
"""

from collections.abc import Iterator

from lab.common.errors import NotEmulated
from lab.topology.fabric_support import fabric_refusals
from lab.topology.topology import Topology
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.setting import unemulated_changes
from protocol.vm_settings.table import SETTINGS
from protocol.windows.personalities import Personality
from protocol.workload import find_unused_option


def require_emulated(topology: Topology, fabric: str, stored: Topology | None = None) -> None:
    """Raise NotEmulated for the first such value that `stored` does not have already."""
    known = set() if stored is None else set(_refusals(stored, fabric))
    for refusal in _refusals(topology, fabric):
        if refusal not in known:
            raise NotEmulated(refusal)


def _refusals(topology: Topology, fabric: str) -> Iterator[str]:
    for name, vm in topology.vms.items():
        for message in unemulated_changes(SETTINGS, dict(vm), is_linux=vm.guest == "linux"):
            yield f"vms.{name}: {message}"
        if unused := find_unused_option(vm.parsed_workload, [vm.disk] if vm.disk else []):
            yield f"vms.{name}: {unused}"
        for adapter in vm.adapters or ():
            for message in unemulated_changes(ADAPTER_SETTINGS, dict(adapter)):
                yield f"vms.{name}.adapters: {message}"
    yield from _property_refusals(topology)
    yield from fabric_refusals(topology, fabric)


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
