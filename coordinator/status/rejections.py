"""Authentication failures between agents, as the connected agents report them."""

from typing import Any

from coordinator.txn.state import CoreState


def rejected_by_nodes(state: CoreState) -> list[dict[str, Any]]:
    """Return a row for each node, peer and reason. A peer's networks share one row."""
    reporters = sorted((one for one in state.agents if one.rejected), key=lambda one: one.node)
    names = _names_by_address(state) if reporters else {}
    rows: dict[tuple[str, str, str], dict[str, Any]] = {}
    for agent in reporters:
        for one in agent.rejected:
            is_node = one.peer in state.cache.nodes
            peer = one.peer if is_node else names.get(one.address, one.peer)
            row = {"node": agent.node, "peer": peer, "address": one.address, "reason": one.reason}
            key = (agent.node, peer or one.address, one.reason)
            rows.setdefault(key, {**row, "count": 0})["count"] += one.count
    return list(rows.values())


def _names_by_address(state: CoreState) -> dict[str, str]:
    """A datagram carries no name that can be read without the secret."""
    members = () if state.cache.view is None else state.cache.view.view.members
    nodes = [(member.node, member.endpoint) for member in members]
    nodes += [(agent.node, agent.hello.endpoint) for agent in state.agents]
    return {address: node for node, endpoint in nodes for _, address in endpoint.addresses}
