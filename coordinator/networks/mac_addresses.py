"""Assigns dynamic MAC addresses from a node's range. No two VMs of a cluster get the same."""

import zlib
from collections.abc import Iterator
from dataclasses import replace
from itertools import islice

from coordinator.store.rows import NodeRow
from coordinator.txn.state import CoreState
from protocol.names import NodeName, VmName, VmSpec
from protocol.vm_settings.adapter_list import adapters_of, macs_of, with_adapters
from protocol.windows.personalities import Feature


def mac_range(node: NodeRow) -> tuple[str, str]:
    """Return the first and last address. The default has Microsoft's prefix and the node's id."""
    prefix, chosen = f"00155D{node.id % 256:02X}", node.network
    return chosen.mac_minimum or f"{prefix}0000", chosen.mac_maximum or f"{prefix}FFFF"


def of_host_adapter(node: NodeRow, switch: str, number: int) -> str:
    """Return the dynamic address of a node's own adapter, from outside the default ranges."""
    suffix = (zlib.crc32(switch.encode()) + number) % 0x10000
    return f"00155D{(node.id + 128) % 256:02X}{suffix:04X}"


def _free(state: CoreState, node: NodeName, spec: VmSpec) -> Iterator[str]:
    """Yield the unused addresses, from a place that depends on the VM: few are then skipped."""
    first, last = (int(end, 16) for end in mac_range(state.cache.nodes[node]))
    count, own = last - first + 1, macs_of(spec)
    start = zlib.crc32(str(spec.seed).encode())
    for step in range(count):
        mac = f"{first + (start + step) % count:012X}"
        if mac not in state.cache.vm_index.by_mac and mac not in own:
            yield mac


def has_room(state: CoreState, node: NodeName, spec: VmSpec) -> bool:
    """Return whether `node` has an address for each adapter that has none yet."""
    if not has_own_range(state, node):
        return True
    needed = macs_of(spec).count("")
    return len(list(islice(_free(state, node, spec), needed))) == needed


def without_taken(state: CoreState, vm: VmName, spec: VmSpec) -> VmSpec:
    """Return `spec` without the dynamic addresses that other VMs have, as a copy's would be."""
    by_mac = state.cache.vm_index.by_mac
    adapters = [
        replace(adapter, dynamic_mac="")
        if any(other.name != vm for other in by_mac[adapter.dynamic_mac])
        else adapter
        for adapter in adapters_of(spec)
    ]
    return with_adapters(spec, adapters)


def without_foreign(state: CoreState, node: NodeName, spec: VmSpec) -> VmSpec:
    """Return `spec` without the dynamic addresses that a cold start on `node` replaces.

    Hyper-V replaces those outside the host's range. A saved VM resumes with the ones that it has.
    """
    row = state.cache.nodes.get(node)
    if row is None or spec.saved is not None or not state.cache.supports(Feature.MAC_REGENERATION):
        return spec
    first, last = mac_range(row)
    adapters = [
        adapter if first <= adapter.dynamic_mac <= last else replace(adapter, dynamic_mac="")
        for adapter in adapters_of(spec)
    ]
    return with_adapters(spec, adapters)


def has_own_range(state: CoreState, node: NodeName) -> bool:
    """Return whether an operator has set the node's range. Only such a range can be used up."""
    row = state.cache.nodes.get(node)
    return row is not None and bool(row.network.mac_minimum or row.network.mac_maximum)


def with_assigned(state: CoreState, node: NodeName, spec: VmSpec) -> VmSpec:
    """Return `spec` with an address for each adapter, for a start on a node that `has_room`."""
    macs = macs_of(spec)
    if all(macs):
        return spec
    free = _free(state, node, spec)
    adapters = [
        adapter if mac else replace(adapter, dynamic_mac=next(free, ""))
        for adapter, mac in zip(adapters_of(spec), macs, strict=True)
    ]
    return with_adapters(spec, adapters)
