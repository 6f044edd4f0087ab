"""What a node has to offer: its free memory, and whether it is in service."""

from dataclasses import replace

from coordinator import properties
from coordinator.preconditions import node_paused, unknown_node
from coordinator.requests import Declined
from coordinator.store.rows import VmRow
from coordinator.txn.state import CoreState
from protocol.error_codes import NODE_STATE_CODES, ErrorCode
from protocol.names import NodeName, NodeState
from protocol.remedies import Action, Remedy
from protocol.units import MIB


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
                taken[node] = taken.get(node, 0) + vm.counted_bytes
    for agent in state.agents:
        for orphan in agent.orphans.values():
            vm = cache.vms.get(orphan.vm)
            if vm is not None and vm.owner != agent.node and orphan.attempt not in cache.unclosed:
                taken[agent.node] = taken.get(agent.node, 0) + vm.counted_bytes
    return taken


def offline_vms_hold_memory(state: CoreState) -> bool:
    """Return whether a VM that is off has its memory set aside. On Windows it takes none."""
    return bool(properties.number(state.cache, "OfflineVmsHoldMemory"))


def takes_memory(state: CoreState, vm: VmRow) -> bool:
    return not vm.is_off or offline_vms_hold_memory(state)


def held_bytes(state: CoreState, vm: VmRow) -> int:
    """Return the memory that the VM keeps from others on its owner."""
    return vm.held_bytes if takes_memory(state, vm) else 0


def needed_bytes(state: CoreState, vm: VmRow) -> int:
    """Return the memory that another node needs to take the VM as it is, on or off."""
    return vm.counted_bytes if takes_memory(state, vm) else 0


def unowned_bytes(state: CoreState, node: NodeName) -> int:
    """Return the node's memory without the host's reserve and without what its VMs hold."""
    owned = state.cache.ownership.owned_by(node)
    row = state.cache.nodes.get(node)
    taken = owned.memory_bytes
    if owned.off_bytes and not offline_vms_hold_memory(state):
        taken -= owned.off_bytes
    if row is not None and row.settings:
        taken += int(dict(row.settings).get("memory_reserve_mb") or 0) * MIB
    return node_memory_bytes(state, node) - taken


def logical_processors(state: CoreState, node: NodeName) -> int:
    """Return how many logical processors the node has, or 0 if that is not known."""
    row = state.cache.nodes.get(node)
    stated = dict(row.settings).get("logical_processors") if row is not None else None
    return int(stated or state.config.logical_processors)


def free_bytes(state: CoreState, node: NodeName) -> int:
    return unowned_bytes(state, node) - reserved_bytes(state).get(node, 0)


def accepts_groups(state: CoreState, node: NodeName) -> bool:
    """Return whether the node is Up and connected, has a lease, and may own VMs."""
    agent = state.agents.by_node(node)
    return (
        agent is not None
        and agent.welcomed
        and not state.stops_its_vms(node)
        and state.node_state(node) is NodeState.UP
        and state.may_own(node, agent.incarnation)
        and not (state.awaits_quorum or state.lacks_lease(agent))
    )


def unavailable_reason(state: CoreState, node: NodeName) -> str:
    """Return why a node that is Up accepts no groups."""
    if state.is_powering_off(node):
        return "is shutting down"
    agent = state.agents.by_node(node)
    if agent is not None and (state.awaits_quorum or state.lacks_lease(agent)):
        return "has no lease"
    return "is not connected to the coordinator"


def check_accepts_vms(
    core_state: CoreState, node: NodeName, clustered: bool = True
) -> Declined | None:
    """Return why `node` cannot accept a VM now, or None. Windows' pause holds only for groups."""
    if node not in core_state.cache.nodes:
        return unknown_node(core_state, node)
    state = core_state.node_state(node)
    if state is not NodeState.UP:
        cause = f"Node {node} is {state.value} and accepts no VMs"
        if state is NodeState.PAUSED:
            refusal = node_paused(node, f"{cause}: resume it first, or choose another.")
            return replace(refusal, is_lab_limit=not clustered)
        if core_state.cache.nodes[node].stopped and core_state.agents.by_node(node) is not None:
            message = f"{cause}: start its cluster service, or choose another."
            start = Remedy((Action.START_NODE,), node)
            return Declined(NODE_STATE_CODES[state], message, remedies=(start,))
        message = f"{cause}: wait until it is Up, or choose another."
        return Declined(NODE_STATE_CODES[state], message)
    if not accepts_groups(core_state, node):
        message = f"Node {node} {unavailable_reason(core_state, node)}: wait, or choose another."
        return Declined(ErrorCode.NODE_UNREACHABLE, message)
    return None
