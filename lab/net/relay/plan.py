"""The relay's address plan: the addresses it listens on and the backends it forwards to.

On a relayed network the relay owns every host's address, and each program listens on a backend
address that differs in the last octet. Programs send from their backend address, so a connection's
source and destination identify its path.
"""

import dataclasses
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from lab.net.fabric.layout import Layout, Ports, VmNetwork
from lab.net.links.impairment import impairment_between
from lab.topology.networks import TrafficClass, hosts_on

if TYPE_CHECKING:
    from lab.net.fabric.switch_config import GuestNetwork
    from lab.topology.topology import Topology

RELAY = "relay"
"""The relay's name among a lab's programs."""

NODE_BACKEND_OFFSET = 100
"""Nodes have host numbers 1 to 64, and backend addresses 101 to 164."""

SERVICE_BACKEND_OFFSET = 50
"""Coordinators and the SAN count down from 250, and their backend addresses from 200."""

PROBE_PORT = 3390
"""Each traffic class is probed over TCP and UDP at this port plus the index of the class."""

PROBES = {kind: PROBE_PORT + number for number, kind in enumerate(TrafficClass)}


@dataclass(frozen=True, slots=True)
class Listener:
    """A relay listener for one port of `host` on `network`; forwards `address` to `behind`."""

    network: str
    host: str
    address: str
    behind: str
    port: int
    kind: TrafficClass
    is_stream: bool


def backend_address(address: str) -> str:
    """Return the backend address of the program whose `address` the relay owns."""
    start, _, last = address.rpartition(".")
    number = int(last)
    backend = number + NODE_BACKEND_OFFSET if number <= 64 else number - SERVICE_BACKEND_OFFSET
    return f"{start}.{backend}"


def shaped_networks(topology: "Topology") -> tuple[str, ...]:
    """Return the networks that have traffic classes or an impaired link."""
    return tuple(
        network
        for network, spec in topology.networks.items()
        if spec.classes
        or any(
            not impairment_between(topology, network, sender, receiver).is_clean
            for sender in hosts_on(topology, network)
            for receiver in hosts_on(topology, network)
        )
    )


def relayed_networks(topology: "Topology") -> tuple[str, ...]:
    """Return the networks that go through the relay. If there are none, the lab has no relay."""
    relays_all = topology.relay or topology.condition.links
    return tuple(topology.networks) if relays_all else shaped_networks(topology)


def layout_listeners(layout: Layout) -> list[Listener]:
    """Return all listeners of a lab's relay; empty if it has no relay."""
    networks = dict.fromkeys(net for own in layout.nodes.values() for net in own)
    listeners: list[Listener] = []
    for network in networks:
        addresses = layout.hosts_on(network)
        if layout.behind.keys() >= {*addresses.values()}:
            listeners += network_listeners(network, addresses, set(layout.nodes), layout.ports)
            if network in layout.vms:
                listeners.append(_vm_listener(network, addresses, layout.vms[network]))
            if network in layout.guests:
                listeners.append(_vm_listener(network, addresses, layout.guests[network]))
    return listeners


def _vm_listener(
    network: str, addresses: dict[str, str], vms: "VmNetwork | GuestNetwork"
) -> Listener:
    """Return the virtual switch's listener.

    Clients count as being on the host with that address, so their traffic to a VM crosses the links
    between that host and the VM's node.
    """
    host = next(host for host, address in addresses.items() if address == vms.address)
    return Listener(
        network=network,
        host=host,
        address=vms.address,
        behind=vms.behind,
        port=vms.port,
        kind=TrafficClass.CLIENT,
        is_stream=True,
    )


def network_listeners(
    network: str, addresses: dict[str, str], nodes: set[str], ports: Ports
) -> Iterator[Listener]:
    """Yield the listeners for the hosts of one network."""
    stream = {
        TrafficClass.MIGRATION: ports.migration,
        TrafficClass.CSV: ports.csv,
    }
    for host, address in addresses.items():
        if host in nodes:
            wanted = [(TrafficClass.HEARTBEAT, ports.heartbeat, False)]
            wanted += [(kind, port, True) for kind, port in stream.items()]
        elif host == "san":
            wanted = [(TrafficClass.STORAGE, ports.iscsi, True)]
        else:
            wanted = [(TrafficClass.MANAGEMENT, ports.control, True)]
        for kind, port in PROBES.items():
            wanted += [(kind, port, False), (kind, port, True)]
        for kind, port, is_stream in wanted:
            yield Listener(network, host, address, backend_address(address), port, kind, is_stream)


def dump(listeners: list[Listener]) -> list[dict[str, Any]]:
    return [{**dataclasses.asdict(listener), "kind": listener.kind.value} for listener in listeners]


def load(rows: list[dict[str, Any]]) -> list[Listener]:
    return [Listener(**{**row, "kind": TrafficClass(row["kind"])}) for row in rows]
