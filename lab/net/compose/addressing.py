"""Address assignment for containers: each topology network is a Docker network with its subnet."""

from collections.abc import Collection, Iterable
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Any

import yaml

from lab.common.errors import LabError
from lab.net.fabric.layout import DEFAULT_PORTS, Layout
from lab.topology.fabric_support import DEFAULT_MTU
from lab.topology.networks import addresses, hosts_on, nic
from lab.topology.san import SAN
from lab.topology.topology import Topology, topology_data

STATE = Path("/var/lib/hvlab")
"""The mount point of each container's volume."""

LINK_KEYS = ("name", "networks", "nodes", "sites", "coordinator", "coordinators", "san")


def dump_links(topology: Topology) -> str:
    """Return the part of the topology that determines its hosts' addresses and links, as YAML."""
    data = {key: value for key, value in topology_data(topology).items() if key in LINK_KEYS}
    return yaml.safe_dump(data, sort_keys=False)


def load_links(text: str) -> Topology:
    """Read the result of `dump_links`. It is no whole topology, so it gets no cross-checks."""
    return Topology.model_validate(yaml.safe_load(text))


def largest_mtu(topology: Topology, network: str) -> int | None:
    """Return the MTU of a network's bridge, or None if the topology leaves all MTUs to Docker."""
    mtus = [nic(topology, host, network).mtu for host in hosts_on(topology, network)]
    return max(mtu or DEFAULT_MTU for mtu in mtus) if any(mtus) else None


def closed_network(pool: dict[str, str]) -> dict[str, Any]:
    """Return a Docker network that only its containers can reach.

    `internal` alone leaves the host an address on the bridge, and so every local user a route.
    """
    options = {"com.docker.network.bridge.inhibit_ipv4": "true"}
    return {"internal": True, "driver_opts": options, "ipam": {"config": [pool]}}


def gateway(topology: Topology, network: str) -> IPv4Address:
    """Return the address for Docker's bridge: the highest one that no lab host uses."""
    taken = set(addresses(topology, network).values())
    subnet = topology.networks[network].subnet
    last = int(subnet.broadcast_address) - 1
    for number in range(last, int(subnet.network_address), -1):
        if IPv4Address(number) not in taken:
            return IPv4Address(number)
    raise LabError(
        f"network {network!r} has no free address for Docker's bridge: use a larger subnet"
    )


def dynamic_range(subnet: IPv4Network, taken: Collection[IPv4Address]) -> IPv4Network | None:
    """Return the largest block without a static address, for containers that ask for none."""
    for length in range(subnet.prefixlen + 1, subnet.max_prefixlen + 1):
        for block in reversed(list(subnet.subnets(new_prefix=length))):
            if not any(address in block for address in taken):
                return block
    return None


def operators_subnet(taken: Iterable[IPv4Network]) -> IPv4Network:
    """Return a subnet for external API access that overlaps none of `taken`."""
    networks = tuple(taken)
    # Few hosts already have a route to this part of 10/8.
    free = (IPv4Network(f"10.{octet}.77.0/24") for octet in range(199, 0, -1))
    return next(
        subnet for subnet in free if not any(subnet.overlaps(network) for network in networks)
    )


def auxiliary_subnets(topology: Topology) -> tuple[IPv4Network, IPv4Network]:
    """Return the operator subnet and the subnet that the coordinators share with etcd."""
    taken = [network.subnet for network in topology.networks.values()]
    operators = operators_subnet(taken)
    return operators, operators_subnet([*taken, operators])


def build_layout(topology: Topology) -> Layout:
    """Return the lab's layout. All addresses are static and written to the compose file."""
    assigned = {name: addresses(topology, name) for name in topology.networks}
    operators, _ = auxiliary_subnets(topology)

    def of(host: str) -> dict[str, str]:
        return {name: str(by_host[host]) for name, by_host in assigned.items() if host in by_host}

    return Layout(
        nodes={node: of(node) for node in topology.nodes},
        coordinators={coordinator: of(coordinator) for coordinator in topology.all_coordinators},
        api_addresses={
            coordinator: str(operators[number])
            for number, coordinator in enumerate(topology.all_coordinators, start=2)
        },
        loop=str(operators[1]),
        ports=DEFAULT_PORTS,
        san=of(SAN),
    )
