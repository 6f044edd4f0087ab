"""The Network tests."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, ip_interface

from coordinator.config import Network
from coordinator.validation import timeouts
from coordinator.validation.facts import Facts, NodeFacts
from coordinator.validation.findings import Finding, Table, inapplicable
from coordinator.validation.listing import (
    examine_nodes,
    join_names,
    new_finding,
    new_listing,
    require_two_nodes,
    tables_by_node,
)
from protocol.messages.validations import NO_RESPONSE, PathProbe, Topic
from protocol.names import NodeName

REACH_TIMEOUT_S = 2.0
LOSS_MAX = 0.1
"""A cluster tolerates some lost heartbeats. A higher loss rate than this gets a warning."""


def binding_order(facts: Facts) -> Finding:
    result = new_listing(facts)
    columns = ("Network", "Address", "Adapter", "MTU")
    result.tables = tables_by_node(facts, columns, lambda node: node.rows(Topic.INTERFACES))
    return result


def network_configuration(facts: Facts) -> Finding:
    """Check each network's adapters, addresses and MTUs, and add the configuration warnings."""
    result = new_finding(facts)
    rows = []
    for network in facts.networks:
        addresses = {node.name: _address(node, network) for node in facts.measured}
        on = [f"{name} {address}" for name, address in addresses.items() if address]
        role = {0: "not used by the cluster", 1: "cluster only"}.get(
            network.role, "cluster and client"
        )
        result.examine(f"network {network.name}", len(on), "adapters")
        rows.append((network.name, network.subnet, role, join_names(on)))
        if missing := [name for name, address in addresses.items() if not address]:
            result.warn(f"Network {network.name} has no adapter on {join_names(missing)}.")
        for name in _nodes_outside_subnet(addresses, network):
            result.fail(
                f"Node {name} has the address {addresses[name]} on network {network.name}, which "
                f"is outside its subnet {network.subnet}."
            )
        if len(mtus := _mtus(facts, network)) > 1:
            result.warn(
                f"Adapters on network {network.name} have different MTUs: "
                f"{join_names(sorted(mtus))}."
            )
    if facts.networks and not any(network.role for network in facts.networks):
        result.fail("No network is enabled for cluster use: set the role of one to 1 or 3.")
    for message in facts.advice:
        result.warn(message)
    result.tables = [Table("Networks", ("Network", "Subnet", "Use", "Adapters"), tuple(rows))]
    return result


def _address(node: NodeFacts, network: Network) -> str:
    return dict(node.endpoint.addresses).get(network.name, "")


def _nodes_outside_subnet(addresses: Mapping[NodeName, str], network: Network) -> list[NodeName]:
    """Return the nodes whose address is outside the network's subnet.

    If no node's address is inside it, as on loopback, the subnet is only a label and none is
    returned.
    """
    subnet = IPv4Network(network.subnet, strict=False)
    fits = {name: IPv4Address(address) in subnet for name, address in addresses.items() if address}
    return [name for name, is_fit in fits.items() if not is_fit] if any(fits.values()) else []


def _mtus(facts: Facts, network: Network) -> set[str]:
    adapters = [adapter for node in facts.measured for adapter in _adapters(node)]
    return {adapter.mtu for adapter in adapters if adapter.network == network.name and adapter.mtu}


@dataclass(frozen=True, slots=True)
class Adapter:
    """A network adapter. `subnet` is empty if the node could not identify the device."""

    network: str
    subnet: str
    device: str
    mtu: str


def _adapters(node: NodeFacts) -> Iterator[Adapter]:
    """Yield the adapters that the node lists, skipping malformed rows."""
    for row in node.rows(Topic.INTERFACES):
        with suppress(ValueError):
            network, address, device, mtu = row
            subnet = str(ip_interface(address).network) if "/" in address else ""
            yield Adapter(network, subnet, device, mtu)


def ip_configuration(facts: Facts) -> Finding:
    """Check for unique addresses, one adapter per subnet, and more than one adapter per node."""
    result = examine_nodes(facts, "addresses", lambda node: node.endpoint.addresses)
    addresses = Counter(at for node in facts.measured for _, at in node.endpoint.addresses)
    for address, count in sorted(addresses.items()):
        if count > 1:
            result.fail(
                f"The address {address} is assigned {count} times: each adapter needs a unique "
                "address."
            )
    for node in facts.measured:
        if len(node.endpoint.addresses) == 1:
            result.warn(
                f"Node {node.name} has only one adapter, which is a single point of failure."
            )
        for subnet, adapters in _shared_subnets(node):
            result.warn(
                f"Node {node.name} has {join_names(adapters)} in the same subnet, {subnet}."
            )
    if not result.lines:
        result.ok("Every adapter has a unique address and a separate subnet.")
    return result


def _shared_subnets(node: NodeFacts) -> Iterator[tuple[str, list[str]]]:
    """Yield the subnets with more than one device.

    All addresses of a device count as one adapter.
    """
    at: dict[str, dict[str, str]] = {}
    for adapter in _adapters(node):
        if adapter.subnet:
            at.setdefault(adapter.subnet, {})[adapter.device] = adapter.network
    for subnet, devices in at.items():
        if len(devices) > 1:
            yield subnet, sorted(devices.values())


def subnets(facts: Facts) -> Finding:
    return inapplicable(
        "Each hvlab network is a single subnet, so no name changes its address on failover."
    )


def communication(facts: Facts) -> Finding:
    """Check every pair of interfaces in both directions."""
    if (unmet := require_two_nodes(facts)) is not None:
        return unmet
    result = _examine_pairs(facts, _shared_paths, "tested no shared network with")
    rows = []
    for node in facts.measured:
        for path in node.paths:
            if path.node == node.name:
                continue
            rows.append(_row(node, path))
            if path.network == path.peer_network:
                _check_path(result, facts, node, path)
    _check_redundancy(result, facts)
    if not result.lines:
        result.ok("Every pair of nodes can communicate on each network that they share.")
    columns = ("From", "To", "Result", "Round trip", "Lost")
    result.tables = [Table("Interface pairs", columns, tuple(rows))]
    return result


def _shared_paths(node: NodeFacts) -> list[PathProbe]:
    return [
        path for path in node.paths if path.node != node.name and path.network == path.peer_network
    ]


def _answered_paths(node: NodeFacts) -> list[PathProbe]:
    return [path for path in node.paths if path.node != node.name and path.received]


def _examine_pairs(
    facts: Facts, paths_of: Callable[[NodeFacts], list[PathProbe]], lacks: str
) -> Finding:
    """Start a finding on pairs of nodes. A path to one peer says nothing about another."""
    finding = new_finding(facts)
    names = {node.name for node in facts.measured}
    for node in facts.measured:
        paths = paths_of(node)
        finding.examined[node.name] = len(paths)
        if others := names - {node.name} - {path.node for path in paths}:
            finding.skip(f"Node {node.name} {lacks} {join_names(sorted(others))}.")
    return finding


def _row(node: NodeFacts, path: PathProbe) -> tuple[str, ...]:
    peer_interface = f"{path.node} - {path.peer_network}"
    cross_network = "not reached (different networks)"
    unreached = "not reached" if path.network == path.peer_network else cross_network
    lost = f"{path.sent - path.received} of {path.sent}"
    delay = f"{path.delay_s * 1000:.2f} ms" if path.received else ""
    return (
        f"{node.name} - {path.network}",
        peer_interface,
        "reached" if path.received else unreached,
        delay,
        lost,
    )


def _check_path(finding: Finding, facts: Facts, node: NodeFacts, path: PathProbe) -> None:
    ends = f"{node.name} and {path.node} are on network {path.network}"
    is_cluster_network = any(n.role for n in facts.networks if n.name == path.network)
    load = f" At the time, {facts.overload}." if facts.overload else ""
    if not path.received:
        text = f"{ends}, but {node.name} could not reach {path.node} within {REACH_TIMEOUT_S:g} s."
        if is_cluster_network:
            finding.time_out(text, _overload(facts, node, path))
        else:
            finding.warn(text)
    elif path.received < path.sent * (1 - LOSS_MAX):
        lost = path.sent - path.received
        finding.warn(
            f"{ends}, and {lost} of {path.sent} datagrams from {node.name} were lost.{load}"
        )
    elif path.delay_s > facts.timing.delay_s:
        finding.warn(
            f"{ends}, and a round trip takes {path.delay_s * 1000:.0f} ms, longer than the "
            f"heartbeat interval of {facts.timing.delay_s * 1000:.0f} ms.{load}"
        )


def _overload(facts: Facts, node: NodeFacts, path: PathProbe) -> str:
    peers = (peer for peer in facts.nodes if peer.name == path.node)
    return timeouts.possible_overload(facts, node, *peers)


def _check_redundancy(finding: Finding, facts: Facts) -> None:
    """Warn about node pairs that have only one cluster network working in both directions."""
    usable = {network.name for network in facts.networks if network.role}
    working = {
        (node.name, path.node, path.network)
        for node in facts.measured
        for path in node.paths
        if path.received and path.network == path.peer_network and path.network in usable
    }
    nodes = [node.name for node in facts.measured]
    for index, first in enumerate(nodes):
        for other in nodes[index + 1 :]:
            both = [n for n in sorted(usable) if {(first, other, n), (other, first, n)} <= working]
            if len(both) == 1:
                finding.warn(
                    f"Nodes {first} and {other} can communicate only over network {both[0]}, which "
                    "is a single point of failure."
                )


def firewall(facts: Facts) -> Finding:
    """Check that the TCP services are reachable wherever datagrams arrive."""
    if (unmet := require_two_nodes(facts)) is not None:
        return unmet
    result = _examine_pairs(facts, _answered_paths, "did not reach")
    for node in facts.measured:
        for path in _answered_paths(node):
            for service in path.closed_ports:
                text = f"Node {node.name} reaches {path.node}, but not {service}."
                overload = _overload(facts, node, path) if NO_RESPONSE in service else ""
                result.time_out(text, overload)
    if not result.lines:
        result.ok("Heartbeat, migration and volume traffic is allowed between all nodes.")
    return result
