"""Status data of nodes."""

from typing import Any

from coordinator.connectivity.agents import Agent
from coordinator.groups.capacity import free_bytes, logical_processors, node_memory_bytes
from coordinator.groups.migration_slots import slots_per_node
from coordinator.groups.releases import release_of
from coordinator.membership import dropouts, joining, shutdown
from coordinator.membership.shutdown import RunState, run_state
from coordinator.networks.mac_addresses import mac_range
from coordinator.quorum import service
from coordinator.status import disk_io, flags
from coordinator.store import ids
from coordinator.store.rows import NodeRow
from coordinator.txn.state import CoreState
from coordinator.vms.host_settings import effective_settings
from protocol import processors
from protocol.api.fields import typed_settings
from protocol.api.nodes import Node, NodeFacts, NodeLine, Processor, WindowsRelease
from protocol.api.settings import HostSettings
from protocol.installation import Management
from protocol.names import NodeName, NodeState
from protocol.windows.personalities import Personality

Data = dict[str, Any]

EARLY_ROUTES_S = 3.0
"""A waiting node repeats its routes every second. Older ones are those of a frozen node."""


def node_states(state: CoreState) -> list[NodeLine]:
    """Return each node's line in the cluster status, without its VMs."""
    votes = _votes(state)
    return [_line(state, row, votes) for _, row in sorted(state.cache.nodes.items())]


def _line(state: CoreState, row: NodeRow, votes: dict[NodeName, int]) -> NodeLine:
    return {
        "name": row.name,
        "state": shown_state(state, row.name).value,
        "votes": votes.get(row.name, 0),
        "status_information": flags.node_flags(row),
        "join_reason": joining.wait_reason(state, row.name),
    }


def _votes(state: CoreState) -> dict[NodeName, int]:
    row = state.cache.view
    return {} if row is None else dict(row.view.votes.votes)


def shown_state(state: CoreState, node: NodeName) -> NodeState:
    """Return the node's state for the API.

    It differs from `CoreState.node_state` where no view can follow the facts: a node that waits for
    quorum is Joining, and a silent one that no responsive node hears is Down. So are the nodes of a
    stopped cluster.
    """
    agent, cluster = state.agents.by_node(node), state.cache.cluster
    if cluster is not None and shutdown.run_state(state) is shutdown.RunState.STOPPED:
        is_waiting = agent is not None and node in cluster.started
        return NodeState.JOINING if is_waiting else NodeState.DOWN
    if state.resigned_at is not None and state.is_mirror:
        return NodeState.UNKNOWN
    if state.is_taking_over and agent is None and state.committed_incarnation(node):
        return NodeState.UNKNOWN
    if state.resigned_at is not None:
        is_waiting = agent is not None and not state.cache.nodes[node].stopped
        return NodeState.JOINING if is_waiting else NodeState.DOWN
    if state.is_node_lost(node):
        return NodeState.DOWN
    node_state = state.node_state(node)
    if agent is not None and node_state is NodeState.UP and _awaits_first_lease(state, agent):
        return NodeState.JOINING
    if node_state is NodeState.PAUSED and agent is not None and state.cache.is_strict:
        # After a restart, a script waits for Paused, and expects its resume to make the node Up.
        return node_state if _has_joined(state, agent) else NodeState.JOINING
    return node_state


def _awaits_first_lease(state: CoreState, agent: Agent) -> bool:
    """Return whether a starting cluster still refuses VMs, because no lease has been reported."""
    if state.is_mirror:  # a follower gets no reports of leases
        return False
    is_starting = agent.has_reported and not agent.has_reported_lease
    return is_starting and state.awaits_quorum and not state.is_split


def with_lists(state: CoreState, facts: NodeFacts) -> Node:
    """Add a node's VMs and routes to the result of `node_facts`."""
    name = NodeName(facts["name"])
    agent = state.agents.by_node(name)
    routes = () if agent is None or state.is_mirror else agent.routes
    if agent and not agent.has_reported and state.now - agent.early_routes_at < EARLY_ROUTES_S:
        routes = agent.early_routes
    vms = sorted(state.cache.ownership.owned_by(name).groups)
    return {
        **facts,
        "vms": list(vms),
        "running_vms": [vm for vm in vms if state.cache.vms[vm].live],
        "routes": [{"node": r.node, "network": r.network, "up": r.up} for r in routes],
    }


def node_facts(state: CoreState, name: NodeName) -> NodeFacts:
    row, agent = state.cache.nodes[name], state.agents.by_node(name)
    memory_bytes = node_memory_bytes(state, name)
    endpoint = None if agent is None else agent.hello.endpoint
    # A follower's agents are assumed from the rows, and have reported nothing.
    reporter = None if state.is_mirror else agent
    hello = None if reporter is None else reporter.hello
    line = _line(state, row, _votes(state))
    has_joined = agent is not None and _has_joined(state, agent)
    personality = release_of(state, name)
    mac_minimum, mac_maximum = mac_range(row)
    drain = row.drain if row.paused else None
    is_returning = row.drain is not None and bool(row.drain.failback)
    return {
        **line,
        "quarantined_until": state.to_wall(row.quarantined_until),
        "dropouts": len(dropouts.recent_dropouts(state, row)),
        "id": row.id,
        "guid": ids.guid(state.cache, "node", f"{name}/{row.joined_at!r}"),
        "weight": row.weight,
        "personality": personality.value,
        "release": release_data(personality),
        "vm_path": row.vm_path,
        "vhd_path": row.vhd_path,
        **typed_settings(HostSettings, effective_settings(state.cache, row)),
        "migration_slots": slots_per_node(state.cache, name),
        "mac_minimum": mac_minimum,
        "mac_maximum": mac_maximum,
        "stopped": row.stopped,
        "stopped_without_quorum": service.is_stopped(state, name),
        "draining": row.draining,
        "drain_status": row.drain_status,
        "drain_target": None if drain is None else drain.target,
        "drain_reason": "" if drain is None else drain.failure,
        "failback_status": "InProgress" if is_returning else row.failback_result or "NotInitiated",
        "paused": row.paused,
        "validation": {"report": row.validation, "result": row.approval} if row.approval else None,
        "migration_rate_bytes_per_s": row.migration_rate_bytes_per_s,
        "connected": reporter is not None and reporter.welcomed,
        "joined": None if line["state"] == NodeState.UNKNOWN.value else has_joined,
        "incarnation": None if agent is None else agent.incarnation,
        "memory_bytes": memory_bytes,
        "memory_free_bytes": max(0, free_bytes(state, name)),
        "memory_kept_bytes": None if reporter is None else sum(reporter.cached_images.values()),
        "lease_s": None if reporter is None else _lease_s(reporter),
        "silent_s": None if reporter is None else max(0.0, state.now - reporter.heard_at),
        "disk_io": disk_io.of_node(state, reporter),
        "tracker": None if hello is None else hello.tracker,
        "processor": None if hello is None else processor_data(hello.processor),
        "linux_guests": None if hello is None else hello.linux_problem == "",
        "linux_problem": None if hello is None else hello.linux_problem or None,
        "addresses": {} if endpoint is None else dict(endpoint.addresses),
    }


def _lease_s(agent: Agent) -> float | None:
    """A node that has just connected may hold a lease that it has not reported yet."""
    is_unreported = agent.welcomed and not agent.has_reported
    return None if is_unreported else agent.lease_s


def _has_joined(state: CoreState, agent: Agent) -> bool:
    """Return whether the node's present run is a member. The state Paused does not tell."""
    is_in_view = state.committed_incarnation(agent.node) == agent.incarnation
    return is_in_view and state.regroup.is_confirmed(agent.incarnation)


def processor_data(processor: processors.Processor) -> Processor:
    return {
        "name": processor.name,
        "maker": processor.maker.value,
        "family": processor.family,
        "model": processor.model,
        "features": list(processor.features),
    }


def release_data(personality: Personality) -> WindowsRelease:
    release = personality.release
    return {
        "title": release.title,
        "version": release.version,
        "service_pack": release.service_pack,
        "functional_level": release.functional_level,
        "vm_versions": list(release.vm_versions),
    }


def installations_data(state: CoreState) -> tuple[Data, ...]:
    """Return the installation settings of all connected nodes, members or not."""
    return tuple(_installation(state, agent) for agent in state.agents)


def _installation(state: CoreState, agent: Agent) -> Data:
    installation, endpoint = agent.installation, agent.hello.endpoint
    release = release_of(state, agent.node)
    services = {
        "heartbeats": f"UDP {endpoint.heartbeat_port}",
        "live migration": f"TCP {endpoint.migration_port}",
        "shared volumes": f"TCP {endpoint.csv_port}",
    }
    return {
        "node": agent.node,
        "member": agent.node in state.cache.nodes,
        "personality": release.value,
        "release": release_data(release),
        "strict": state.config.strict,
        "features": release.features(strict=state.config.strict),
        "edition": installation.edition.in_release(release).value,
        "failover_clustering": installation.clustering,
        "remote_management": {
            method.value: method in installation.managed_by for method in Management
        },
        "memory_bytes": agent.hello.memory_bytes,
        "logical_processors": logical_processors(state, agent.node),
        "cluster_service_stopped": _is_service_stopped(state, agent.node),
        "addresses": dict(endpoint.addresses),
        "services": {name: port for name, port in services.items() if not port.endswith(" 0")},
    }


def _is_service_stopped(state: CoreState, node: NodeName) -> bool:
    """Return whether the node is a member whose cluster service does not run."""
    row = state.cache.nodes.get(node)
    if row is None:
        return False
    return row.stopped or run_state(state) is RunState.STOPPED or service.is_stopped(state, node)


def available_data(state: CoreState) -> tuple[Data, ...]:
    """Return the connected nodes that belong to no cluster."""
    return tuple(
        {
            "name": agent.node,
            "memory_bytes": agent.hello.memory_bytes,
            "tracker": agent.hello.tracker,
            "addresses": dict(agent.hello.endpoint.addresses),
        }
        for agent in state.agents
        if not agent.welcomed and agent.hello.cluster is None
    )
