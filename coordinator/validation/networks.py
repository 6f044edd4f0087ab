"""The Network tests."""

from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, ip_interface

from coordinator.config import Network
from coordinator.validation.facts import Facts, NodeFacts
from coordinator.validation.listing import by_node, finding, lonely, names
from coordinator.validation.words import Finding, Table, inapplicable
from protocol.messages.validations import Topic, WayTried
from protocol.names import NodeName

REACHED_S = 2.0
LOSS_MAX = 0.1
"""A cluster tolerates some lost heartbeats. A higher loss rate than this gets a warning."""


def binding_order(facts: Facts) -> Finding:
    found = finding(facts)
    columns = ("Network", "Address", "Adapter", "MTU")
    found.tables = by_node(facts, columns, lambda node: node.rows(Topic.INTERFACES))
    return found


def network_configuration(facts: Facts) -> Finding:
    """Check each network's adapters, addresses and MTUs, and add the configuration warnings."""
    found, rows = finding(facts), []
    for network in facts.networks:
        here = {node.name: _address(node, network) for node in facts.measured}
        on = [f"{name} {address}" for name, address in here.items() if address]
        role = {0: "not used by the cluster", 1: "cluster only"}.get(
            network.role, "cluster and client"
        )
        rows.append((network.name, network.subnet, role, names(on)))
        if missing := [name for name, address in here.items() if not address]:
            found.warn(f"Network {network.name} has no adapter on {names(missing)}.")
        for name in _strangers(here, network):
            found.fail(
                f"Node {name} has the address {here[name]} on network {network.name}, which is "
                f"outside its subnet {network.subnet}."
            )
        if len(mtus := _mtus(facts, network)) > 1:
            found.warn(
                f"Adapters on network {network.name} have different MTUs: {names(sorted(mtus))}."
            )
    if facts.networks and not any(network.role for network in facts.networks):
        found.fail("No network is enabled for cluster use: set the role of one to 1 or 3.")
    for message in facts.advice:
        found.warn(message)
    found.tables = [Table("Networks", ("Network", "Subnet", "Use", "Adapters"), tuple(rows))]
    return found


def _address(node: NodeFacts, network: Network) -> str:
    return dict(node.endpoint.addresses).get(network.name, "")


def _strangers(here: Mapping[NodeName, str], network: Network) -> list[NodeName]:
    """Return the nodes whose address is outside the network's subnet.

    If no node's address is inside it, as on loopback, the subnet is only a label and none is
    returned.
    """
    subnet = IPv4Network(network.subnet, strict=False)
    fits = {name: IPv4Address(address) in subnet for name, address in here.items() if address}
    return [name for name, is_fit in fits.items() if not is_fit] if any(fits.values()) else []


def _mtus(facts: Facts, network: Network) -> set[str]:
    adapters = [one for node in facts.measured for one in _adapters(node)]
    return {one.mtu for one in adapters if one.network == network.name and one.mtu}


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
    found = finding(facts)
    addresses = Counter(at for node in facts.measured for _, at in node.endpoint.addresses)
    for address, count in sorted(addresses.items()):
        if count > 1:
            found.fail(
                f"The address {address} is assigned {count} times: each adapter needs a unique "
                "address."
            )
    for node in facts.measured:
        if len(node.endpoint.addresses) == 1:
            found.warn(
                f"Node {node.name} has only one adapter, which is a single point of failure."
            )
        for subnet, adapters in _shared_subnets(node):
            found.warn(f"Node {node.name} has {names(adapters)} in the same subnet, {subnet}.")
    if not found.lines:
        found.ok("Every adapter has a unique address and a separate subnet.")
    return found


def _shared_subnets(node: NodeFacts) -> Iterator[tuple[str, list[str]]]:
    """Yield the subnets with more than one device.

    All addresses of a device count as one adapter.
    """
    at: dict[str, dict[str, str]] = {}
    for one in _adapters(node):
        if one.subnet:
            at.setdefault(one.subnet, {})[one.device] = one.network
    for subnet, devices in at.items():
        if len(devices) > 1:
            yield subnet, sorted(devices.values())


def subnets(facts: Facts) -> Finding:
    return inapplicable(
        "Each hvlab network is a single subnet, so no name changes its address on failover."
    )


def communication(facts: Facts) -> Finding:
    """Check every pair of interfaces in both directions."""
    if (alone := lonely(facts)) is not None:
        return alone
    found, rows = finding(facts), []
    for node in facts.measured:
        for way in node.ways:
            if way.node == node.name:
                continue
            rows.append(_row(node, way))
            if way.network == way.there:
                _judge(found, facts, node, way)
    _lone_ways(found, facts)
    if not found.lines:
        found.ok("Every pair of nodes can communicate on each network that they share.")
    columns = ("From", "To", "Result", "Round trip", "Lost")
    found.tables = [Table("Interface pairs", columns, tuple(rows))]
    return found


def _row(node: NodeFacts, way: WayTried) -> tuple[str, ...]:
    there = f"{way.node} - {way.there}"
    strange = "not reached (different networks)"
    silent = "not reached" if way.network == way.there else strange
    lost = f"{way.sent - way.heard} of {way.sent}"
    delay = f"{way.delay_s * 1000:.2f} ms" if way.heard else ""
    return f"{node.name} - {way.network}", there, "reached" if way.heard else silent, delay, lost


def _judge(found: Finding, facts: Facts, node: NodeFacts, way: WayTried) -> None:
    ends = f"{node.name} and {way.node} are on network {way.network}"
    matters = any(n.role for n in facts.networks if n.name == way.network)
    if not way.heard:
        say = found.fail if matters else found.warn
        say(f"{ends}, but {node.name} could not reach {way.node} within {REACHED_S:g} s.")
    elif way.heard < way.sent * (1 - LOSS_MAX):
        lost = way.sent - way.heard
        found.warn(f"{ends}, and {lost} of {way.sent} datagrams from {node.name} were lost.")
    elif way.delay_s > facts.timing.delay_s:
        found.warn(
            f"{ends}, and a round trip takes {way.delay_s * 1000:.0f} ms, longer than the "
            f"heartbeat interval of {facts.timing.delay_s * 1000:.0f} ms."
        )


def _lone_ways(found: Finding, facts: Facts) -> None:
    """Warn about node pairs that have only one cluster network working in both directions."""
    usable = {network.name for network in facts.networks if network.role}
    heard = {
        (node.name, way.node, way.network)
        for node in facts.measured
        for way in node.ways
        if way.heard and way.network == way.there and way.network in usable
    }
    nodes = [node.name for node in facts.measured]
    for place, one in enumerate(nodes):
        for other in nodes[place + 1 :]:
            both = [n for n in sorted(usable) if {(one, other, n), (other, one, n)} <= heard]
            if len(both) == 1:
                found.warn(
                    f"Nodes {one} and {other} can communicate only over network {both[0]}, which "
                    "is a single point of failure."
                )


def firewall(facts: Facts) -> Finding:
    """Check that the TCP services are reachable wherever datagrams arrive."""
    if (alone := lonely(facts)) is not None:
        return alone
    found = finding(facts)
    for node in facts.measured:
        for way in node.ways:
            if way.node != node.name and way.heard:
                for door in way.shut:
                    found.fail(f"Node {node.name} reaches {way.node}, but not {door}.")
    if not found.lines:
        found.ok("Heartbeat, migration and volume traffic is allowed between all nodes.")
    return found
