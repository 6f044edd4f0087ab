"""How the pages of a migration travel: the cluster's defaults, what an operator chose, and limits.

A rate is fixed when a migration begins. Where a node takes part in several at once each has its
share of the node's limit, and of a network's, whether the others are under way or not: so a limit
is never exceeded, and nothing has to be divided anew when one begins or ends.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from coordinator import properties
from coordinator.store.cache import StoreCache
from coordinator.txn.state import CoreState
from protocol.migration_options import RATE_BYTES_PER_S_MIN, Compress, MigrationOptions
from protocol.names import NetworkName, NodeName


def usual(cache: StoreCache) -> MigrationOptions:
    """What a migration does of which nothing else was said: the properties of the cluster."""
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


def chosen(cache: StoreCache, choices: Iterable[tuple[str, Any]]) -> MigrationOptions:
    """The defaults with these choices; nothing of it is checked."""
    return replace(usual(cache), **dict(choices))


def places(cache: StoreCache) -> int:
    """In how many migrations a node takes part at once: in 2008 R2 one."""
    if cache.cluster is None:
        return 1
    return properties.number(cache, "MigrationsPerNode")


def limited(state: CoreState, travel: MigrationOptions, *nodes: NodeName) -> MigrationOptions:
    """`travel` at a rate that none of the nodes is harmed by."""
    rows = (state.cache.nodes.get(node) for node in nodes)
    limits = (0 if row is None else share(state, row.migration_rate_bytes_per_s) for row in rows)
    return replace(travel, rate_bytes_per_s=least(travel.rate_bytes_per_s, *limits))


def network_rates(state: CoreState) -> tuple[tuple[NetworkName, int], ...]:
    """What of each limited network's rate one migration has."""
    rows = sorted(state.cache.networks.items())
    shares = ((name, share(state, row.migration_rate_bytes_per_s)) for name, row in rows)
    return tuple((name, rate) for name, rate in shares if rate)


def share(state: CoreState, limit_bytes_per_s: int) -> int:
    """Of a limit, for one of the places that a node has; 0 for no limit."""
    if not limit_bytes_per_s:
        return 0
    return max(RATE_BYTES_PER_S_MIN, limit_bytes_per_s // places(state.cache))


def least(*limits_bytes_per_s: int) -> int:
    """The lowest of limits, of which 0 is none."""
    return min((limit for limit in limits_bytes_per_s if limit), default=0)
