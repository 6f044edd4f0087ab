"""The kernel objects that a topology needs: namespaces, bridges, veth pairs and addresses.

Planning has no side effects and needs no privileges.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.net.fabric.layout import Layout, Ports
from lab.net.fabric.shaping import RATE_MAX, Shape, shape
from lab.net.fabric.switch_config import GuestNetwork
from lab.net.netns import naming
from lab.net.netns.naming import OPERATORS, OPERATORS_NUMBER, Names
from lab.topology.networks import addresses, hosts_on, nic
from lab.topology.san import SAN
from lab.topology.topology import Topology

MTU = 1500
OPERATORS_PREFIX = 24


@dataclass(frozen=True, slots=True, kw_only=True)
class Nic:
    """A veth pair from a host's namespace to a bridge port in the switch."""

    host: str
    network: str
    namespace: str
    name: str
    address: str
    """In CIDR notation."""

    mtu: int
    port: str
    bridge: str
    shape: Shape | None = None
    """Applies to both ends; None for no rate limit."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Bridge:
    """The bridge of one network, in the switch namespace."""

    name: str
    mtu: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """Everything to create for one lab, in creation order."""

    switch: str
    mark: str
    """The alias set on each of the lab's interfaces to show ownership."""

    namespaces: tuple[str, ...]
    """The hosts' namespaces, without the switch's."""

    bridges: tuple[Bridge, ...]
    nics: tuple[Nic, ...]
    outside: Nic
    """The operator network's interface in the launcher's namespace."""


def hosts(topology: Topology) -> tuple[str, ...]:
    """Return the hosts that get a namespace. Their order determines the port numbers."""
    san = () if topology.san is None else (SAN,)
    return (*topology.nodes, *topology.all_coordinators, *san)


def port_of(topology: Topology, host: str, network: str) -> str:
    return naming.port(hosts(topology).index(host) + 1, list(topology.networks).index(network) + 1)


def plan(topology: Topology, names: Names, mark: str, operators: str, ports: Ports) -> Plan:
    """Return the lab's plan. `operators` is the first three octets of the operator subnet."""
    all_hosts = hosts(topology)
    return Plan(
        switch=names.switch,
        mark=mark,
        namespaces=tuple(map(names.namespace, all_hosts)),
        bridges=(
            *(
                Bridge(name=network, mtu=max(interface.mtu for interface in nics))
                for network, nics in _nics_by_network(topology, names, ports)
            ),
            Bridge(name=OPERATORS, mtu=MTU),
        ),
        nics=(
            *(
                interface
                for _, nics in _nics_by_network(topology, names, ports)
                for interface in nics
            ),
            *_operator_nics(topology, names, operators),
        ),
        outside=Nic(
            host="",
            network=OPERATORS,
            namespace="",
            name=names.outside,
            address=f"{operators}.1/{OPERATORS_PREFIX}",
            mtu=MTU,
            port=naming.port(0, OPERATORS_NUMBER),
            bridge=OPERATORS,
        ),
    )


def fastest_rate_on(topology: Topology, network: str) -> int:
    """Return the rate of a network's fastest NIC."""
    return max(
        nic(topology, host, network).rate or RATE_MAX for host in hosts_on(topology, network)
    )


def _nics_by_network(
    topology: Topology, names: Names, ports: Ports
) -> Iterator[tuple[str, Sequence[Nic]]]:
    for network, spec in topology.networks.items():
        assigned = addresses(topology, network)
        fastest_rate = fastest_rate_on(topology, network)
        nics = []
        for host, address in assigned.items():
            wire = nic(topology, host, network)
            mtu = wire.mtu or MTU
            shaped = shape(wire.rate, spec.classes, mtu, ports, fastest_rate) if wire.rate else None
            nics.append(
                Nic(
                    host=host,
                    network=network,
                    namespace=names.namespace(host),
                    name=naming.nic_name(network),
                    address=f"{address}/{spec.subnet.prefixlen}",
                    mtu=mtu,
                    port=port_of(topology, host, network),
                    bridge=network,
                    shape=shaped,
                )
            )
        yield network, nics


def _operator_nics(topology: Topology, names: Names, operators: str) -> Iterator[Nic]:
    for number, coordinator in enumerate(topology.all_coordinators, start=2):
        yield Nic(
            host=coordinator,
            network=OPERATORS,
            namespace=names.namespace(coordinator),
            name=OPERATORS,
            address=f"{operators}.{number}/{OPERATORS_PREFIX}",
            mtu=MTU,
            port=naming.port(hosts(topology).index(coordinator) + 1, OPERATORS_NUMBER),
            bridge=OPERATORS,
        )


def layout_of(topology: Topology, net_plan: Plan, ports: Ports) -> Layout:
    """Return the addresses and namespaces that the launcher needs."""
    assigned: dict[str, dict[str, str]] = {host: {} for host in hosts(topology)}
    for interface in net_plan.nics:
        assigned[interface.host][interface.network] = interface.address.partition("/")[0]
    api = {
        coordinator: assigned[coordinator].pop(OPERATORS)
        for coordinator in topology.all_coordinators
    }
    spaces = dict(zip(hosts(topology), net_plan.namespaces, strict=True))
    guests = {
        network: GuestNetwork(
            name=network,
            subnet=str(topology.networks[network].subnet),
            address=address,
            behind=address,
            port=ports.frames,
            namespace=spaces[coordinator],
            bridge_namespace=net_plan.switch,
        )
        for coordinator in reversed([*topology.all_coordinators])  # the first on a network wins
        for network, address in assigned[coordinator].items()
    }
    return Layout(
        nodes={name: assigned[name] for name in topology.nodes},
        coordinators={name: assigned[name] for name in topology.all_coordinators},
        api_addresses=api,
        loop=net_plan.outside.address.partition("/")[0],
        ports=ports,
        san=assigned.get(SAN, {}),
        namespaces=spaces,
        guests=guests,
    )
