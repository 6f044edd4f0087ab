"""The fabric of containers: each network of a topology is a docker network with its own subnet."""

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

from lab.errors import LabError
from lab.fabric.layout import USUAL_PORTS, Layout
from lab.topology.networks import Wire, addresses, hosts_on, nic
from lab.topology.san import SAN
from lab.topology.topology import Topology

STATE = Path("/var/lib/hvlab")
"""Where every container has its volume."""


def refusal(topology: Topology) -> str | None:
    """Why containers cannot be what the topology asks for; None if they can."""
    if topology.san is not None and topology.san.chap is not None:
        return "its san wants a secret, which would stand in the compose file: leave out chap"
    return None


def unmade(topology: Topology) -> tuple[str, ...]:
    """The networks and sites that ask for more than rates and classes, which are made."""

    def asks(network: str) -> bool:
        nics = (nic(topology, host, network) for host in hosts_on(topology, network))
        half = topology.networks[network].duplex == "half"
        return half or any(one.delay or one.jitter or one.loss for one in nics)

    apart = (name for name, site in topology.sites.items() if site.wan != Wire())
    return (*filter(asks, topology.networks), *apart)


def gateway(topology: Topology, network: str) -> IPv4Address:
    """What docker's bridge is called: the last address that nobody of the lab has."""
    taken = set(addresses(topology, network).values())
    subnet = topology.networks[network].subnet
    last = int(subnet.broadcast_address) - 1
    for number in range(last, int(subnet.network_address), -1):
        if IPv4Address(number) not in taken:
            return IPv4Address(number)
    raise LabError(f"network {network!r} has no address left for docker: give it a larger subnet")


def operators_subnet(taken: Iterable[IPv4Network]) -> IPv4Network:
    """Where the API is reached from outside: apart from all networks of the topology."""
    networks = tuple(taken)
    # A corner of 10/8 that few machines have a way to already.
    free = (IPv4Network(f"10.{octet}.77.0/28") for octet in range(199, 0, -1))
    return next(one for one in free if not any(one.overlaps(network) for network in networks))


def own_subnets(topology: Topology) -> tuple[IPv4Network, IPv4Network]:
    """Those of the operators, and of the coordinators with their etcd."""
    taken = [network.subnet for network in topology.networks.values()]
    operators = operators_subnet(taken)
    return operators, operators_subnet([*taken, operators])


def lay_out(topology: Topology) -> Layout:
    """Who is reached where; each address is given in the compose file, and never changes."""
    given = {name: addresses(topology, name) for name in topology.networks}
    operators, _ = own_subnets(topology)

    def of(host: str) -> dict[str, str]:
        return {
            name: str(everybody[host]) for name, everybody in given.items() if host in everybody
        }

    return Layout(
        nodes={node: of(node) for node in topology.nodes},
        coordinators={one: of(one) for one in topology.all_coordinators},
        api_addresses={
            one: str(operators[number])
            for number, one in enumerate(topology.all_coordinators, start=2)
        },
        loop=str(operators[1]),
        ports=USUAL_PORTS,
        san=of(SAN),
    )
