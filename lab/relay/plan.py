"""Who is behind the relay: the addresses that it owns, and where the programs really listen.

On a network that is relayed the relay owns everybody's address, and each program listens on one
behind it: the same address with another last number. Who dials an address of the network reaches
the relay, which knows the way from the two addresses: programs send from their own.
"""

import dataclasses
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from lab.links.impairment import Impairment, path
from lab.topology.networks import TrafficClass, hosts_on, nic
from protocol.units import exact_bit_rate

if TYPE_CHECKING:
    from lab.fabric.layout import Layout, Ports
    from lab.topology.topology import Topology

BEHIND_BY = 100
"""Nodes are hosts 1 to 64 and then 101 to 164 behind the relay."""

BEHIND_FROM_TOP = 50
"""Coordinators and the san count down from 250, and from 200 behind the relay."""

RATE_BYTES_PER_S_MAX = 312_500_000
"""2.5 Gbit/s takes half a processor of the relay. A faster wire is as fast as the machine."""

PROBE_PORT = 3390
"""TCP and UDP: what a class does is measured at this port and the number of the class."""

PROBES = {kind: PROBE_PORT + number for number, kind in enumerate(TrafficClass)}


def client_port(port: int) -> int:
    """Where clients of proxied VMs find what is at `port` of others: it takes rights to listen
    below 1024.
    """
    return port if port >= 1024 else 8000 + port


@dataclass(frozen=True, slots=True)
class VmNetwork:
    """VMs have their addresses in `subnet`, and their adapters are plugged in at `address`: the
    relay as a virtual switch, which itself listens at `behind`.
    """

    subnet: str
    address: str
    behind: str
    port: int


@dataclass(frozen=True, slots=True)
class Door:
    """One address of the relay: `host` on `network`, and the port of a class behind it."""

    network: str
    host: str
    address: str
    behind: str
    port: int
    kind: TrafficClass
    is_stream: bool


def behind(address: str) -> str:
    """Where a program listens whose address is the relay's."""
    start, _, last = address.rpartition(".")
    number = int(last)
    return f"{start}.{number + BEHIND_BY if number <= 64 else number - BEHIND_FROM_TOP}"


def carried(impairment: Impairment) -> Impairment:
    """What the relay makes of it: a rate that it could not keep up with is none."""
    too_fast = impairment.rate_bytes_per_s > RATE_BYTES_PER_S_MAX
    return replace(impairment, rate_bytes_per_s=0) if too_fast else impairment


def remarks(topology: "Topology") -> tuple[str, ...]:
    """What networks of this topology do not do on loopback, a sentence each."""
    found = []
    for network in topology.networks:
        nics = [nic(topology, host, network) for host in hosts_on(topology, network)]
        fastest = max(one.rate or 0 for one in nics)
        if fastest > RATE_BYTES_PER_S_MAX:
            found.append(
                f"{network}: {exact_bit_rate(fastest)} is more than the fabric loopback can hold "
                "back; it is as fast as the machine"
            )
        if any(one.mtu for one in nics):
            found.append(f"{network}: the fabric loopback has no MTU; netns has")
    return tuple(found)


def shaped_networks(topology: "Topology") -> tuple[str, ...]:
    """The networks on which some link does something; the others go direct."""
    return tuple(
        network
        for network, words in topology.networks.items()
        if words.classes
        or any(
            not carried(path(topology, network, here, there)).is_clean
            for here in hosts_on(topology, network)
            for there in hosts_on(topology, network)
        )
    )


def relayed_networks(topology: "Topology") -> tuple[str, ...]:
    """The networks that go through the relay; none: the lab has no relay."""
    return tuple(topology.networks) if topology.relay else shaped_networks(topology)


def doors_of(layout: "Layout") -> list[Door]:
    """All that the relay of a lab listens on; empty where it has none."""
    networks = dict.fromkeys(net for own in layout.nodes.values() for net in own)
    found: list[Door] = []
    for network in networks:
        addresses = layout.on(network)
        if layout.behind.keys() >= {*addresses.values()}:
            found += doors(network, addresses, set(layout.nodes), layout.ports)
            if network in layout.vms:
                found.append(_vm_door(network, addresses, layout.vms[network]))
    return found


def _vm_door(network: str, addresses: dict[str, str], vms: VmNetwork) -> Door:
    """Clients are where that address is: what they and a VM say passes the wires in between."""
    host = next(host for host, address in addresses.items() if address == vms.address)
    words = (vms.address, vms.behind, vms.port, TrafficClass.CLIENT, True)
    return Door(network, host, *words)


def doors(
    network: str, addresses: dict[str, str], nodes: set[str], ports: "Ports"
) -> Iterator[Door]:
    """What the relay listens on for the hosts of one network, by their addresses."""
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
            yield Door(network, host, address, behind(address), port, kind, is_stream)


def dump(all_doors: list[Door]) -> list[dict[str, Any]]:
    return [{**dataclasses.asdict(door), "kind": door.kind.value} for door in all_doors]


def load(rows: list[dict[str, Any]]) -> list[Door]:
    return [Door(**{**row, "kind": TrafficClass(row["kind"])}) for row in rows]
