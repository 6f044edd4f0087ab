"""What placement counts as each node's load."""

from coordinator.groups.capacity import reserved_bytes
from coordinator.txn.state import CoreState
from protocol.names import NodeName


def owned_bytes(state: CoreState) -> dict[NodeName, int]:
    """Return the memory committed on each node, including migration reservations."""
    taken = reserved_bytes(state)
    for node in state.cache.ownership.nodes():
        owned = state.cache.ownership.owned_by(node).memory_bytes
        if owned or node in taken:
            taken[node] = taken.get(node, 0) + owned
    return taken


def groups_owned(state: CoreState) -> dict[NodeName, int]:
    return {node: len(state.cache.ownership.owned_by(node).groups) for node in state.cache.nodes}
