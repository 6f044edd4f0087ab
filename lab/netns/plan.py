"""What a topology needs of the kernel, as values: namespaces, bridges, wires, addresses.

Nothing is made or tested here, so no rights are needed to look at a plan.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.fabric.layout import Layout, Ports
from lab.netns import naming
from lab.netns.naming import OPERATORS, OPERATORS_NUMBER, Names
from lab.netns.shaping import RATE_MAX, Shape, shape
from lab.topology.networks import addresses, hosts_on, nic
from lab.topology.san import SAN
from lab.topology.topology import Topology
from protocol.units import exact_bit_rate

MTU = 1500
OPERATORS_PREFIX = 24


@dataclass(frozen=True, slots=True, kw_only=True)
class Nic:
    """A wire: from an interface in a host's namespace to a port of a bridge in the switch."""

    host: str
    network: str
    namespace: str
    name: str
    address: str
    """With the length of its prefix."""

    mtu: int
    port: str
    bridge: str
    shape: Shape | None = None
    """Of both ends; None: as fast as the machine."""

    loss: float = 0.0
    """The share of what the host sends that gets lost."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Bridge:
    """A network, in the switch."""

    name: str
    mtu: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """All that is to be made for one lab, in the order in which it is made."""

    switch: str
    mark: str
    """The alias that every interface of the lab has."""

    namespaces: tuple[str, ...]
    """Of the hosts; the switch has one more."""

    bridges: tuple[Bridge, ...]
    nics: tuple[Nic, ...]
    outside: Nic
    """The end of the operators' wire that is in nobody's namespace."""


def hosts(topology: Topology) -> tuple[str, ...]:
    """Everybody with a namespace. The order gives the numbers of ports."""
    san = () if topology.san is None else (SAN,)
    return (*topology.nodes, *topology.all_coordinators, *san)


def refusal(topology: Topology) -> str | None:
    """Why this fabric cannot be what the topology asks for; None if it can."""
    for name, network in topology.networks.items():
        if network.duplex == "half":
            return _cannot(f"network {name!r}", "let both directions share a rate")
        for host in hosts_on(topology, name):
            wire = nic(topology, host, name)
            whose = f"the NIC of {host!r} on {name!r}"
            if wire.rate is not None and wire.rate > RATE_MAX:
                return _cannot(whose, f"shape to more than {exact_bit_rate(RATE_MAX)}")
    return None


def _cannot(who: str, what: str) -> str:
    return (
        f"{who} asks for what the fabric netns cannot do: it does not {what}; "
        "use --fabric loopback, or leave it out"
    )


def port_of(topology: Topology, host: str, network: str) -> str:
    return naming.port(hosts(topology).index(host) + 1, list(topology.networks).index(network) + 1)


def plan(topology: Topology, names: Names, mark: str, operators: str, ports: Ports) -> Plan:
    """`operators` are the first three bytes of the addresses of the operators' wire."""
    everybody = hosts(topology)
    return Plan(
        switch=names.switch,
        mark=mark,
        namespaces=tuple(map(names.namespace, everybody)),
        bridges=(
            *(
                Bridge(name=network, mtu=max(one.mtu for one in nics))
                for network, nics in _by_network(topology, names, ports)
            ),
            Bridge(name=OPERATORS, mtu=MTU),
        ),
        nics=(
            *(one for _, nics in _by_network(topology, names, ports) for one in nics),
            *_to_coordinators(topology, names, operators),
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


def _by_network(
    topology: Topology, names: Names, ports: Ports
) -> Iterator[tuple[str, Sequence[Nic]]]:
    for network, words in topology.networks.items():
        given = addresses(topology, network)
        nics = []
        for host, address in given.items():
            wire = nic(topology, host, network)
            mtu = wire.mtu or MTU
            nics.append(
                Nic(
                    host=host,
                    network=network,
                    namespace=names.namespace(host),
                    name=naming.nic_name(network),
                    address=f"{address}/{words.subnet.prefixlen}",
                    mtu=mtu,
                    port=port_of(topology, host, network),
                    bridge=network,
                    shape=None if not wire.rate else shape(wire.rate, words.classes, mtu, ports),
                    loss=wire.loss or 0.0,
                )
            )
        yield network, nics


def _to_coordinators(topology: Topology, names: Names, operators: str) -> Iterator[Nic]:
    for number, one in enumerate(topology.all_coordinators, start=2):
        yield Nic(
            host=one,
            network=OPERATORS,
            namespace=names.namespace(one),
            name=OPERATORS,
            address=f"{operators}.{number}/{OPERATORS_PREFIX}",
            mtu=MTU,
            port=naming.port(hosts(topology).index(one) + 1, OPERATORS_NUMBER),
            bridge=OPERATORS,
        )


def layout_of(topology: Topology, made: Plan, ports: Ports) -> Layout:
    """Who is reached where, for those who start the programs."""
    given: dict[str, dict[str, str]] = {host: {} for host in hosts(topology)}
    for one in made.nics:
        given[one.host][one.network] = one.address.partition("/")[0]
    api = {one: given[one].pop(OPERATORS) for one in topology.all_coordinators}
    spaces = dict(zip(hosts(topology), made.namespaces, strict=True))
    return Layout(
        nodes={name: given[name] for name in topology.nodes},
        coordinators={name: given[name] for name in topology.all_coordinators},
        api_addresses=api,
        loop=made.outside.address.partition("/")[0],
        ports=ports,
        san=given.get(SAN, {}),
        namespaces=spaces,
    )
