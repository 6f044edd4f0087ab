"""Selection of the nodes to validate, and the facts that the coordinator already has."""

from typing import Any

from coordinator.groups.releases import release_of
from coordinator.networks.networks import current_networks, networks_data
from coordinator.requests import Declined
from coordinator.status.quorum import quorum_data
from coordinator.status.storage import disks_data, volumes_data
from coordinator.storage.disks import queries
from coordinator.txn.state import CoreState
from coordinator.validation.advice import configuration_warnings
from coordinator.validation.facts import Facts, NodeFacts
from coordinator.vms.groups import groups_data
from protocol.disks import DiskId
from protocol.error_codes import ErrorCode
from protocol.names import NodeName
from protocol.suggestions import unknown_name_message

NOT_CONNECTED = "it is not connected to the coordinator."


def select_nodes(state: CoreState, named: tuple[NodeName, ...]) -> tuple[NodeName, ...] | Declined:
    """Return the nodes to validate together. Naming one cluster member includes all members."""
    members = state.cache.nodes.keys()
    unclustered = {agent.node for agent in state.agents} - members
    if not named:
        named = tuple(members or unclustered)
    for node in named:
        if node not in members | unclustered:
            known = sorted(members | unclustered)
            hint = f"the known nodes are {', '.join(known)}" if known else "no node is connected"
            message = unknown_name_message("node", node, known, hint)
            return Declined(ErrorCode.UNKNOWN_NODE, message, unknown_name=node)
    if not named:
        return Declined(ErrorCode.NO_NODES, "There are no nodes to validate: start some first.")
    chosen = set(named) | (members if members & set(named) else set())
    return tuple(sorted(chosen))


def has_cluster(state: CoreState, nodes: tuple[NodeName, ...]) -> bool:
    """Return whether any of the nodes is a member of the cluster."""
    return state.cache.cluster is not None and bool(state.cache.nodes.keys() & set(nodes))


def gather(state: CoreState, nodes: tuple[NodeName, ...]) -> Facts:
    """Return the facts that need no measurement."""
    return Facts(
        tuple(_node(state, node) for node in nodes),
        current_networks(state),
        state.cache.timing,
        disks_in_use(state),
        cluster=_cluster(state) if has_cluster(state, nodes) else None,
        advice=configuration_warnings(state),
        disk_names={row.id: row.name for row in queries.sorted_disks(state)},
    )


def disks_in_use(state: CoreState) -> dict[DiskId, str]:
    """Describe the use of each disk that belongs to this cluster or another one."""
    others = state.neighbours.disks.items()
    return {
        **{disk: f"a disk of cluster {cluster}" for disk, cluster in others},
        **{row.id: f"{row.name} ({row.role.value})" for row in queries.sorted_disks(state)},
    }


def _node(state: CoreState, node: NodeName) -> NodeFacts:
    agent = state.agents.by_node(node)
    if agent is None:
        return NodeFacts(node, error=NOT_CONNECTED)
    return NodeFacts(
        node,
        agent.hello.endpoint,
        agent.hello.processor,
        agent.installation,
        personality=release_of(state, node),
    )


def _cluster(state: CoreState) -> dict[str, Any]:
    return {
        "disks": disks_data(state),
        "networks": networks_data(state),
        "groups": tuple(groups_data(state)),
        "volumes": volumes_data(state),
        "quorum": quorum_data(state, True),
    }
