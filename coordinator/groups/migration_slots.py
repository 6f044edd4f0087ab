"""Whether a node may take part in one more live migration, as its source or its target."""

from collections.abc import Mapping

from coordinator import properties
from coordinator.preconditions import attempts_involving
from coordinator.requests import Declined
from coordinator.store.cache import StoreCache
from coordinator.store.rows import AttemptRow
from coordinator.txn.state import CoreState
from protocol.error_codes import ErrorCode
from protocol.names import NodeName
from protocol.remedies import Action, Remedy
from protocol.windows.personalities import Feature

NO_RESERVED_SLOTS: Mapping[NodeName, int] = {}


def slots_per_node(cache: StoreCache, node: NodeName) -> int:
    """Return how many concurrent migrations `node` may take part in."""
    row = cache.nodes.get(node)
    own = None if row is None else dict(row.settings).get("migrations_max")
    if own is None or cache.supports(Feature.CLUSTER_MIGRATION_LIMIT):
        return properties.number(cache, "MigrationsPerNode")
    return int(own)


def blocking_attempt(state: CoreState, node: NodeName) -> AttemptRow | None:
    """Return an attempt that must end before `node` can join another, or None if a slot is free.

    Windows Server 2008 R2 allows one migration per node at a time.
    """
    attempts = attempts_involving(state, node)
    return attempts[0] if len(attempts) >= slots_per_node(state.cache, node) else None


def check_slot(
    state: CoreState, node: NodeName, kept: Mapping[NodeName, int] = NO_RESERVED_SLOTS
) -> Declined | None:
    """Check that `node` has a free migration slot.

    `kept` counts slots held for queued migrations.
    """
    slots = slots_per_node(state.cache, node)
    attempt = blocking_attempt(state, node)
    if attempt is not None:
        limit = "one" if slots == 1 else str(slots)
        message = (
            f"Node {node} is busy with migration attempt {attempt.id} of VM {attempt.vm}, and its "
            f"limit is {limit} at a time: wait for that migration to end."
        )
        return Declined(ErrorCode.NODE_BUSY, message)
    if kept.get(node) and len(attempts_involving(state, node)) + kept[node] >= slots:
        message = (
            f"Node {node} is reserved for a migration that is ahead in the queue: wait for it."
        )
        return Declined(ErrorCode.NODE_BUSY, message)
    return None


def check_enabled(state: CoreState, node: NodeName) -> Declined | None:
    """Check that the node's Hyper-V settings allow live migrations."""
    row = state.cache.nodes.get(node)
    if row is None or row.host_settings["migration_enabled"]:
        return None
    message = f"Live migration is disabled on node {node}: turn on migration_enabled there."
    enable = Remedy((Action.ENABLE_MIGRATION,), node)
    return Declined(ErrorCode.MIGRATION_DISABLED, message, remedies=(enable,))
