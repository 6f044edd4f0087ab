"""Network health, and the choice of networks for cluster traffic and live migration."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from coordinator.config import Network
from coordinator.connectivity.agents import Agent
from coordinator.networks.host_networks import incoming_order
from coordinator.networks.interfaces import (
    InterfaceState,
    NetworkHealth,
    NetworkState,
    PathReport,
    network_health,
)
from coordinator.store.network_rows import MigrationNetworksRow, effective_networks
from coordinator.txn.state import CoreState
from protocol.links import NetworkLinks
from protocol.messages import RouteReport
from protocol.names import Endpoint, Member, NetworkName, NodeName, NodeState, VmName

Data = dict[str, Any]

UP_STATES = (NodeState.UP, NodeState.PAUSED)


def current_networks(state: CoreState) -> tuple[Network, ...]:
    """Return the configured networks with operator overrides applied."""
    return effective_networks(state.config.networks, state.cache.networks)


def display_name(state: CoreState, network: NetworkName) -> str:
    """Return the name that an operator gave the network, or else the topology's."""
    row = state.cache.networks.get(network)
    return network if row is None else row.label or network


# ---- Network selection


def csv_network(
    networks: Sequence[Network], health: Mapping[NetworkName, NetworkHealth] | None = None
) -> NetworkName | None:
    """Return the network for CSV and cluster traffic: the lowest metric among roles 1 and 3.

    Networks that are Up are preferred, so the traffic fails over automatically.
    """
    best = min(
        (network for network in networks if network.role > 0),
        key=lambda n: (_is_degraded(health, n.name), n.metric, n.name),
        default=None,
    )
    return None if best is None else best.name


def csv_order(
    networks: Sequence[Network], health: Mapping[NetworkName, NetworkHealth]
) -> tuple[NetworkName, ...]:
    """Return the CSV network followed by its fallbacks, in order."""
    usable = (network for network in networks if network.role > 0)
    order = sorted(usable, key=lambda n: (_is_degraded(health, n.name), n.metric, n.name))
    return tuple(network.name for network in order)


def _is_down(health: Mapping[NetworkName, NetworkHealth] | None, network: NetworkName) -> bool:
    return health is not None and health[network].network is NetworkState.DOWN


def _is_degraded(health: Mapping[NetworkName, NetworkHealth] | None, network: NetworkName) -> bool:
    return health is not None and health[network].network is not NetworkState.UP


def default_order(
    networks: Sequence[Network], health: Mapping[NetworkName, NetworkHealth] | None = None
) -> tuple[NetworkName, ...]:
    """Return the default migration order: networks without a gateway first, then by metric.

    The CSV network comes after all others except those that are down.
    """
    csv = csv_network(networks, health)
    usable = sorted(
        (n for n in networks if n.role > 0),
        key=lambda n: (_is_down(health, n.name), n.name == csv, n.gateway, n.metric, n.name),
    )
    return tuple(network.name for network in usable)


def migration_setting(state: CoreState) -> MigrationNetworksRow:
    """Return the operator's migration network setting, or else the configured one."""
    config = state.config
    return state.cache.migration or MigrationNetworksRow(
        config.migration_order, config.migration_exclude
    )


def migration_order(
    state: CoreState,
    setting: MigrationNetworksRow,
    health: Mapping[NetworkName, NetworkHealth] | None = None,
) -> tuple[NetworkName, ...]:
    """Return the networks that live migration may use under `setting`, in order of preference."""
    if setting.order and not setting.fallback:
        return _with_defaults(setting, ())
    defaults = default_order(current_networks(state), health or health_by_network(state))
    return _with_defaults(setting, defaults)


def _with_defaults(
    setting: MigrationNetworksRow, defaults: tuple[NetworkName, ...]
) -> tuple[NetworkName, ...]:
    order = setting.order
    if setting.fallback or not order:
        order += defaults
    return tuple(name for name in dict.fromkeys(order) if name not in setting.exclude)


def migration_networks(
    state: CoreState, source: Member, target: Member, vm: VmName | None = None
) -> tuple[NetworkName, ...]:
    """Return the networks to try between two members, with those reported down last.

    If `vm` is not clustered, the target's own networks apply.
    """
    both = _attached_networks(source.endpoint) & _attached_networks(target.endpoint)
    setting = migration_setting(state)
    order = migration_order(state, setting)
    if not state.config.networks:
        order = tuple(sorted(both - set(setting.exclude)))
    if vm in state.cache.vms and not state.cache.vms[vm].clustered:
        order = incoming_order(state, target.node, order)
    usable = [name for name in order if name in both]
    down = {
        route.network
        for node, peer in ((source.node, target.node), (target.node, source.node))
        if (agent := state.agents.by_node(node)) is not None
        for route in agent.routes
        if route.node == peer and not route.up
    }
    return tuple(sorted(usable, key=lambda name: name in down))


# ---- Member addresses


def as_member(state: CoreState, agent: Agent) -> Member:
    """Return the agent as a view member, with only its addresses on cluster networks.

    Networks with role 0 are omitted, so they carry no heartbeats or lease grants.
    """
    member = agent.as_member()
    return replace(member, endpoint=cluster_endpoint(current_networks(state), member.endpoint))


def is_reachable(state: CoreState, agent: Agent) -> bool:
    """Return whether the agent is on a cluster network, which heartbeats need (code 1569)."""
    endpoint = agent.hello.endpoint
    return not endpoint.addresses or bool(
        cluster_endpoint(current_networks(state), endpoint).addresses
    )


def with_all_addresses(state: CoreState, member: Member) -> Member:
    """Return the member with all its addresses, since a migration may use a role 0 network."""
    agent = state.agents.by_incarnation(member.node, member.incarnation)
    return member if agent is None else agent.as_member()


def cluster_endpoint(networks: Iterable[Network], endpoint: Endpoint) -> Endpoint:
    """Return the endpoint without its addresses on role 0 networks."""
    excluded = {network.name for network in networks if network.role == 0}
    kept = tuple(pair for pair in endpoint.addresses if pair[0] not in excluded)
    return endpoint if kept == endpoint.addresses else replace(endpoint, addresses=kept)


def _attached_networks(endpoint: Endpoint) -> set[NetworkName]:
    return {network for network, _ in endpoint.addresses}


def _endpoints(state: CoreState) -> dict[NodeName, Endpoint]:
    """Return each node's current or last known endpoint."""
    row = state.cache.view
    endpoints = {} if row is None else {m.node: m.endpoint for m in row.view.members}
    endpoints.update((agent.node, agent.hello.endpoint) for agent in state.agents)
    return {node: endpoints[node] for node in sorted(state.cache.nodes) if node in endpoints}


# ---- Health


def health_by_network(state: CoreState) -> dict[NetworkName, NetworkHealth]:
    """Return the health of every configured network, from the members' route reports."""
    endpoints = _endpoints(state)
    is_up = {node: state.node_state(node) in UP_STATES for node in endpoints}
    networks = current_networks(state)
    routes = {
        a.node: a.routes for a in state.agents if state.in_committed_view(a.node, a.incarnation)
    }
    inputs = networks, endpoints, is_up, routes
    return state.memoized(
        "network health", inputs, lambda: _compute_health(networks, endpoints, is_up, routes)
    )


def _compute_health(
    networks: Sequence[Network],
    endpoints: Mapping[NodeName, Endpoint],
    is_up: Mapping[NodeName, bool],
    routes: Mapping[NodeName, tuple[RouteReport, ...]],
) -> dict[NetworkName, NetworkHealth]:
    reports = _reports(routes, is_up)
    return {
        network.name: network_health(
            {
                node: is_up[node]
                for node, endpoint in endpoints.items()
                if network.name in _attached_networks(endpoint)
            },
            reports.get(network.name, ()) if network.role > 0 else (),
        )
        for network in networks
    }


def _reports(
    routes: Mapping[NodeName, tuple[RouteReport, ...]], is_up: Mapping[NodeName, bool]
) -> dict[NetworkName, list[PathReport]]:
    """Return the reports of networks that miss a node that is up. All others are healthy."""
    down = {
        route.network
        for reported in routes.values()
        for route in reported
        if not route.up and is_up.get(route.node)
    }
    reports: dict[NetworkName, list[PathReport]] = {network: [] for network in down}
    for node, reported in routes.items() if down else ():
        for route in reported:
            if route.network in down:
                reports[route.network].append(PathReport(node, route.node, route.up))
    return reports


# ---- Status data


def networks_data(state: CoreState) -> tuple[Data, ...]:
    networks, health, endpoints = (
        current_networks(state),
        health_by_network(state),
        _endpoints(state),
    )
    csv = csv_network(networks, health)
    is_known = state.resigned_at is None and not state.is_mirror  # only a leader gets the routes
    return tuple(
        {
            "name": network.name,
            "display_name": display_name(state, network.name),
            "state": (health[network.name].network if is_known else NetworkState.UNKNOWN).value,
            "role": network.role,
            "metric": network.metric,
            "subnet": network.subnet,
            "auto_metric": network.auto_metric,
            "gateway": network.gateway,
            "csv": network.name == csv,
            "rate_bytes_per_s": network.rate_bytes_per_s,
            "links": None if network.links is None else _links_data(network.links),
            "migration_rate_bytes_per_s": _rate_bytes_per_s(state, network.name),
            "failed_interfaces": _failed_interfaces(health[network.name]),
            "interfaces": [
                {
                    "node": node,
                    "address": dict(endpoints[node].addresses)[network.name],
                    "state": (state if is_known else InterfaceState.UNKNOWN).value,
                }
                for node, state in health[network.name].interfaces.items()
            ],
        }
        for network in networks
    )


def _links_data(links: NetworkLinks) -> Data:
    return {
        "default": asdict(links.default),
        "half_duplex": links.half_duplex,
        "nics": [asdict(nic) for nic in links.nics],
        "wans": [asdict(wan) | {"nodes": list(wan.nodes)} for wan in links.wans],
        "classes": [asdict(kind) for kind in links.classes],
    }


def _failed_interfaces(health: NetworkHealth) -> dict[NodeName, str]:
    """Leave out the interfaces of nodes that are down, which are Unavailable."""
    failed = (InterfaceState.FAILED, InterfaceState.UNREACHABLE)
    return {node: state.value for node, state in health.interfaces.items() if state in failed}


def _rate_bytes_per_s(state: CoreState, network: NetworkName) -> int:
    row = state.cache.networks.get(network)
    return 0 if row is None else row.migration_rate_bytes_per_s


def migration_networks_data(state: CoreState) -> Data:
    setting = migration_setting(state)
    health = health_by_network(state)
    warnings = _warnings(state, setting, health)
    effective = migration_order(state, setting, health)
    omitted = (n.name for n in current_networks(state) if n.role > 0 and n.name not in effective)
    of_hosts = {name for node in state.cache.nodes for name in incoming_order(state, node, ())}
    return {
        "order": list(setting.order),
        "exclude": list(setting.exclude),
        "fallback": setting.fallback,
        "banned": list(dict.fromkeys((*setting.exclude, *omitted))),
        "configured": list(_with_defaults(setting, default_order(current_networks(state)))),
        "effective": list(effective),
        "of_hosts": sorted(of_hosts - set(effective)),
        "warnings": list(warnings),
        "warning": " ".join(warnings),
    }


def _warnings(
    state: CoreState, setting: MigrationNetworksRow, health: Mapping[NetworkName, NetworkHealth]
) -> tuple[str, ...]:
    """Return warnings about the migration order that results from `setting`."""
    networks = {n.name: n for n in current_networks(state)}
    order = [networks[n] for n in migration_order(state, setting, health) if n in networks]
    if not order:
        return ()
    first = next((n for n in order if health[n.name].network is NetworkState.UP), order[0])
    warnings = []
    if first.name == csv_network(tuple(networks.values()), health):
        warnings.append(
            f"Live migration and Cluster Shared Volumes share network {first.name}:"
            " put another network before it."
        )
    if first.gateway:
        warnings.append(
            f"Live migration uses network {first.name}, which has a default gateway and carries "
            "management traffic: put a private network before it."
        )
    warnings += [
        f"Network {n.name} has role 0: its state is unknown until a migration tries it."
        for n in order
        if n.role == 0
    ]
    warnings += [
        f"Network {name} is in the order, but it is excluded and will not be used."
        for name in setting.order
        if name in setting.exclude
    ]
    if len(order) == 1:
        warnings.append(
            f"Network {first.name} is the only migration network: there is no fallback if it fails."
        )
    return tuple(warnings)
