"""Migration options: the cluster's defaults, an operator's overrides, and rate limits.

A migration's rate is fixed when it starts. Each of a node's migration slots gets an equal share of
the node's and the network's limit, whether or not the other slots are in use. So a limit is never
exceeded, and nothing is rebalanced when a migration starts or ends.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from coordinator import properties
from coordinator.groups import migration_slots
from coordinator.store.cache import StoreCache
from coordinator.txn.state import CoreState
from protocol.migration_options import RATE_BYTES_PER_S_MIN, Compress, MigrationOptions
from protocol.names import NetworkName, NodeName, VmName


def defaults(cache: StoreCache, vm: VmName | None = None) -> MigrationOptions:
    """Return the default options, from the cluster properties and the settings of `vm`'s node."""
    return MigrationOptions(
        streams=properties.number(cache, "MigrationStreams"),
        compress=_compression(cache, cache.vms[vm].owner if vm in cache.vms else None),
        level=properties.number(cache, "MigrationCompressionLevel"),
        delta_bytes=properties.number(cache, "MigrationDeltaCache") << 20,
        reuse=bool(properties.number(cache, "MigrationKeptPages")),
        rate_bytes_per_s=properties.number(cache, "MigrationRate") * 10**6,
        downtime_s=properties.number(cache, "MigrationDowntime") / 1000,
        encrypted=bool(properties.number(cache, "MigrationEncryption")),
    )


def checks_memory(cache: StoreCache) -> bool:
    return bool(properties.number(cache, "MigrationMemoryCheck"))


def _own_setting(cache: StoreCache, node: NodeName | None, name: str) -> Any:
    return dict(cache.nodes[node].settings).get(name) if node in cache.nodes else None


def _compression(cache: StoreCache, source: NodeName | None) -> Compress:
    usual = Compress(properties.value(cache, "MigrationCompression"))
    match _own_setting(cache, source, "migration_performance"):
        case None:
            return usual
        case "Compression":
            return Compress.AUTO if usual is Compress.OFF else usual
        case _:
            return Compress.OFF


def with_overrides(
    cache: StoreCache, overrides: Iterable[tuple[str, Any]], vm: VmName | None = None
) -> MigrationOptions:
    """Return the defaults with `overrides` applied. The result is not validated."""
    return replace(defaults(cache, vm), **dict(overrides))


def apply_node_limits(
    state: CoreState, options: MigrationOptions, *nodes: NodeName
) -> MigrationOptions:
    """Return the options with the rate capped at one slot's share of each node's limit."""
    rows = (state.cache.nodes.get(node) for node in nodes)
    limits = (slot_share(state, row.migration_rate_bytes_per_s, row.name) for row in rows if row)
    return replace(options, rate_bytes_per_s=lowest_limit(options.rate_bytes_per_s, *limits))


def network_rates(state: CoreState, *nodes: NodeName) -> tuple[tuple[NetworkName, int], ...]:
    """Return the share of each rate-limited network for a migration between `nodes`."""
    rows = sorted(state.cache.networks.items())
    shares = (
        (name, slot_share(state, row.migration_rate_bytes_per_s, *nodes)) for name, row in rows
    )
    return tuple((name, rate) for name, rate in shares if rate)


def slot_share(state: CoreState, limit_bytes_per_s: int, *nodes: NodeName) -> int:
    """Return one slot's share of a limit, on the node with the most slots; 0 for no limit."""
    if not limit_bytes_per_s:
        return 0
    slots = max(migration_slots.slots_per_node(state.cache, node) for node in nodes)
    return max(RATE_BYTES_PER_S_MIN, limit_bytes_per_s // slots)


def lowest_limit(*limits_bytes_per_s: int) -> int:
    """Return the lowest limit, where 0 means no limit."""
    return min((limit for limit in limits_bytes_per_s if limit), default=0)
