"""Migration options: the cluster's defaults, an operator's overrides, and rate limits.

A migration's rate is fixed when it starts. Each of a node's migration slots gets an equal share of
the node's and the network's limit, whether or not the other slots are in use. So a limit is never
exceeded, and nothing is rebalanced when a migration starts or ends.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from coordinator import properties
from coordinator.store.cache import StoreCache
from coordinator.txn.state import CoreState
from protocol.migration_options import RATE_BYTES_PER_S_MIN, Compress, MigrationOptions
from protocol.names import NetworkName, NodeName


def defaults(cache: StoreCache) -> MigrationOptions:
    """Return the default options, from the cluster properties."""
    return MigrationOptions(
        streams=properties.number(cache, "MigrationStreams"),
        compress=Compress(properties.value(cache, "MigrationCompression")),
        level=properties.number(cache, "MigrationCompressionLevel"),
        delta_bytes=properties.number(cache, "MigrationDeltaCache") << 20,
        kept=bool(properties.number(cache, "MigrationKeptPages")),
        rate_bytes_per_s=properties.number(cache, "MigrationRate") * 10**6,
        downtime_s=properties.number(cache, "MigrationDowntime") / 1000,
        encrypted=bool(properties.number(cache, "MigrationEncryption")),
    )


def with_overrides(cache: StoreCache, overrides: Iterable[tuple[str, Any]]) -> MigrationOptions:
    """Return the defaults with `overrides` applied. The result is not validated."""
    return replace(defaults(cache), **dict(overrides))


def slots_per_node(cache: StoreCache) -> int:
    """Return how many concurrent migrations a node may take part in (one in Windows Server 2008
    R2).
    """
    if cache.cluster is None:
        return 1
    return properties.number(cache, "MigrationsPerNode")


def apply_node_limits(
    state: CoreState, options: MigrationOptions, *nodes: NodeName
) -> MigrationOptions:
    """Return the options with the rate capped at one slot's share of each node's limit."""
    rows = (state.cache.nodes.get(node) for node in nodes)
    limits = (
        0 if row is None else slot_share(state, row.migration_rate_bytes_per_s) for row in rows
    )
    return replace(options, rate_bytes_per_s=lowest_limit(options.rate_bytes_per_s, *limits))


def network_rates(state: CoreState) -> tuple[tuple[NetworkName, int], ...]:
    """Return one slot's share of the limit of each rate-limited network."""
    rows = sorted(state.cache.networks.items())
    shares = ((name, slot_share(state, row.migration_rate_bytes_per_s)) for name, row in rows)
    return tuple((name, rate) for name, rate in shares if rate)


def slot_share(state: CoreState, limit_bytes_per_s: int) -> int:
    """Return one slot's share of a limit; 0 for no limit."""
    if not limit_bytes_per_s:
        return 0
    return max(RATE_BYTES_PER_S_MIN, limit_bytes_per_s // slots_per_node(state.cache))


def lowest_limit(*limits_bytes_per_s: int) -> int:
    """Return the lowest limit, where 0 means no limit."""
    return min((limit for limit in limits_bytes_per_s if limit), default=0)
