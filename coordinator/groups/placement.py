"""VM placement: filter the nodes, then pick the one with the fewest groups, as 2008 R2 does."""

from collections.abc import Set
from dataclasses import replace

from coordinator.groups import processors
from coordinator.storage.vm import requirements
from coordinator.store.group_rows import GroupRow
from coordinator.txn.state import CoreState
from protocol.names import NodeName, NodeState, VmName
from protocol.naming import name_key

NO_GROUP = GroupRow(VmName(""))
"""Stand-in group for a VM that does not exist yet: no preferred owners and no classes."""


def node_memory_bytes(state: CoreState, node: NodeName) -> int:
    agent = state.agents.by_node(node)
    if agent is not None:
        return agent.hello.memory_bytes
    row = state.cache.nodes.get(node)
    return 0 if row is None else row.memory_bytes


def reserved_bytes(state: CoreState) -> dict[NodeName, int]:
    """Return the memory that migrations, including orphaned ones, reserve on non-owner nodes."""
    cache = state.cache
    taken: dict[NodeName, int] = {}
    for attempt in cache.unclosed.values():
        vm = cache.vms.get(attempt.vm)
        for node in (attempt.source, attempt.target):
            if vm is not None and node is not None and node != vm.owner:
                taken[node] = taken.get(node, 0) + vm.spec.memory_bytes
    for agent in state.agents:
        for orphan in agent.orphans.values():
            vm = cache.vms.get(orphan.vm)
            if vm is not None and vm.owner != agent.node and orphan.attempt not in cache.unclosed:
                taken[agent.node] = taken.get(agent.node, 0) + vm.spec.memory_bytes
    return taken


def owned_bytes(state: CoreState) -> dict[NodeName, int]:
    """Return the memory committed on each node, including migration reservations."""
    taken = reserved_bytes(state)
    for node in state.cache.ownership.nodes():
        owned = state.cache.ownership.owned_by(node).memory_bytes
        if owned or node in taken:
            taken[node] = taken.get(node, 0) + owned
    return taken


def free_bytes(state: CoreState, node: NodeName) -> int:
    taken = reserved_bytes(state).get(node, 0) + state.cache.ownership.owned_by(node).memory_bytes
    return node_memory_bytes(state, node) - taken


def groups_owned(state: CoreState) -> dict[NodeName, int]:
    return {node: len(state.cache.ownership.owned_by(node).groups) for node in state.cache.nodes}


def accepts_groups(state: CoreState, node: NodeName) -> bool:
    """Return whether the node is Up and connected, has a lease, and may own VMs."""
    agent, row = state.agents.by_node(node), state.cache.nodes.get(node)
    return (
        agent is not None
        and agent.welcomed
        and (row is None or not row.stopped)
        and state.node_state(node) is NodeState.UP
        and state.may_own(node, agent.incarnation)
        and not (state.is_split or state.lacks_lease(agent))
    )


def node_list(state: CoreState, group: GroupRow) -> list[NodeName]:
    """Return the preferred owners in order, followed by the other nodes by id."""
    nodes = state.cache.nodes
    preferred = [node for node in group.preferred if node in nodes]
    others = sorted(nodes.keys() - set(preferred), key=lambda node: (nodes[node].id, node))
    return preferred + others


def eligible_nodes(
    state: CoreState,
    memory_bytes: int,
    group: GroupRow = NO_GROUP,
    avoid: Set[NodeName] = frozenset(),
    already_on: NodeName | None = None,
    soon: bool = False,
) -> list[NodeName]:
    """Return the possible owners that accept groups and have enough memory, in node list order.

    A VM with files on shared volumes needs a node that reaches them, and cannot be placed while
    fencing is pending. A VM that is not highly available can run only on its current node. On
    `already_on`, the VM's own memory counts as free. With `soon`, nodes that are reconnecting to
    its volumes are included.

    AntiAffinityClassNames is a soft constraint, ignored if no node satisfies it.
    """
    reserved, ownership = reserved_bytes(state), state.cache.ownership
    vm = state.cache.vms.get(group.name)
    stays_on = None if vm is None else requirements.pinned_node(state, vm)
    found = []
    for node in node_list(state, group):
        if node in avoid or not group.is_possible_owner(node) or stays_on not in (None, node):
            continue
        if vm is not None and not requirements.may_run(state, node, vm.spec, soon):
            continue
        if vm is not None and not processors.fits(state, node, vm):
            continue
        available_bytes = (
            node_memory_bytes(state, node)
            - reserved.get(node, 0)
            - ownership.owned_by(node).memory_bytes
        )
        if node == already_on:
            available_bytes += memory_bytes
        if available_bytes >= memory_bytes and accepts_groups(state, node):
            found.append(node)
    classes = group.names("AntiAffinityClassNames")
    conflict_free = [
        node for node in found if not _has_affinity_conflict(state, node, group.name, classes)
    ]
    return conflict_free or found


def without_anti_affinity(group: GroupRow) -> GroupRow:
    """Return `group` as an explicit move sees it: anti-affinity guides only automatic placement."""
    kept = tuple(pair for pair in group.settings if pair[0] != "AntiAffinityClassNames")
    return replace(group, settings=kept)


def _has_affinity_conflict(
    state: CoreState, node: NodeName, group: VmName, classes: tuple[str, ...]
) -> bool:
    """Return whether `node` has another group in one of the anti-affinity classes."""
    known = state.cache.ownership.owned_by(node).classes
    return any(known.get(name_key(name), frozenset()) - {group} for name in classes)


def best_node(
    state: CoreState,
    memory_bytes: int,
    avoid: Set[NodeName] = frozenset(),
    already_on: NodeName | None = None,
    group: GroupRow = NO_GROUP,
    soon: bool = False,
) -> NodeName | None:
    """Return the first eligible preferred owner, else the eligible node with the fewest groups.

    Ties are broken by node list order.
    """
    found = eligible_nodes(state, memory_bytes, group, avoid, already_on, soon)
    preferred = set(group.preferred)
    for node in found:
        if node in preferred:
            return node
    ownership = state.cache.ownership
    counts = [
        (len(ownership.owned_by(n).groups) - (n == already_on), nth) for nth, n in enumerate(found)
    ]
    return found[min(counts)[1]] if found else None


def next_node(
    state: CoreState, memory_bytes: int, group: GroupRow, failed_on: NodeName, avoid: Set[NodeName]
) -> NodeName | None:
    """Return the failover target: the next eligible node in the node list, wrapping around."""
    names = node_list(state, group)
    at = names.index(failed_on) + 1 if failed_on in names else 0
    found = set(eligible_nodes(state, memory_bytes, group, avoid | {failed_on}))
    return next((node for node in (*names[at:], *names[:at]) if node in found), None)
