"""The network sections of a topology: networks, NICs, traffic classes and sites."""

from collections.abc import Iterator, Mapping
from enum import Enum
from ipaddress import IPv4Address, IPv4Network
from typing import TYPE_CHECKING, Annotated, Literal

from pydantic import (
    AfterValidator,
    BeforeValidator,
    Discriminator,
    Field,
    PlainSerializer,
    Tag,
    ValidationInfo,
    WithJsonSchema,
)

from lab.topology.marked_yaml import KeyPath, did_you_mean
from lab.topology.parts import Part
from lab.topology.san import SAN
from lab.topology.values import (
    Delay,
    LossFraction,
    Name,
    Rate,
    RateOrPercentage,
    resolve_percentage,
)
from protocol.naming import name_key

if TYPE_CHECKING:
    from lab.topology.topology import Topology

METRIC_MAX = 0x0FFFFFFF
MTU_MIN, MTU_MAX = 576, 9000
PRIORITY_MAX = 7
WEIGHT_MAX = 1000
MANAGEMENT_MINIMUM = 0.05
"""The fraction of a link that the class `management` is guaranteed, unless it has a minimum."""

LIST_TAG, MAPPING_TAG = "[listed]", "[each]"
"""Pydantic's union tags for the list and mapping forms of a node's NICs.

Removed from error messages.
"""

RESERVED_SUBNETS = tuple(
    map(IPv4Network, ("0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3"))
)
"""Ranges that NICs may not use: "this network", loopback, multicast and reserved, and link-local,
through which hvlab itself reaches a lab.
"""


class TrafficClass(Enum):
    """A class of traffic, identified by its ports."""

    HEARTBEAT = "heartbeat"
    STORAGE = "storage"
    CSV = "csv"
    MIGRATION = "migration"
    CLIENT = "client"
    MANAGEMENT = "management"


CLASSES = tuple(kind.value for kind in TrafficClass)


def _class_name(name: str) -> str:
    if name not in CLASSES:
        raise ValueError(f"unknown traffic class {name!r}: {did_you_mean(name, CLASSES)}")
    return name


def _subnet(value: object) -> IPv4Network:
    try:
        address, length = str(value).split("/")
        network = IPv4Network((address, length), strict=False)
    except ValueError as exc:
        raise ValueError(f"invalid subnet {value!r}: expected a value such as 10.0.1.0/24") from exc
    if str(network) != str(value):
        raise ValueError(f"invalid subnet {value!r}: did you mean {network}?")
    if any(network.overlaps(other) for other in RESERVED_SUBNETS):
        raise ValueError(
            f"{network} overlaps a reserved address range: choose a subnet such as 10.0.1.0/24"
        )
    return network


def _address(value: object) -> IPv4Address:
    try:
        return IPv4Address(str(value))
    except ValueError as exc:
        raise ValueError(f"invalid address {value!r}: expected a value such as 10.0.1.11") from exc


def _mtu(value: object) -> int:
    is_integer = isinstance(value, int) and not isinstance(value, bool)
    if not is_integer or not MTU_MIN <= int(str(value)) <= MTU_MAX:
        raise ValueError(f"invalid MTU {value!r}: expected {MTU_MIN} to {MTU_MAX} bytes")
    return int(str(value))


def _priority(value: object) -> int:
    if isinstance(value, bool) or not isinstance(value, int) or not 0 <= value <= PRIORITY_MAX:
        raise ValueError(
            f"invalid priority {value!r}: expected 0 (lowest) to {PRIORITY_MAX} (highest)"
        )
    return value


def _weight(value: object) -> int:
    if isinstance(value, bool) or not isinstance(value, int) or not 1 <= value <= WEIGHT_MAX:
        raise ValueError(f"invalid weight {value!r}: expected 1 to {WEIGHT_MAX}")
    return value


_SUBNET_SCHEMA = {"type": "string", "examples": ["10.0.1.0/24"]}
_ADDRESS_SCHEMA = {"type": "string", "format": "ipv4", "examples": ["10.0.1.11"]}
_MTU_SCHEMA = {"type": "integer", "minimum": MTU_MIN, "maximum": MTU_MAX}

Subnet = Annotated[IPv4Network, BeforeValidator(_subnet), WithJsonSchema(_SUBNET_SCHEMA)]
Address = Annotated[
    IPv4Address,
    BeforeValidator(_address),
    PlainSerializer(str, when_used="json"),
    WithJsonSchema(_ADDRESS_SCHEMA),
]
Mtu = Annotated[int, BeforeValidator(_mtu), WithJsonSchema(_MTU_SCHEMA)]
Role = Literal["None", "Cluster", "ClusterAndClient"]
ClassName = Annotated[
    str, AfterValidator(_class_name), WithJsonSchema({"type": "string", "enum": list(CLASSES)})
]


class Wire(Part):
    """The properties of a link. An omitted property imposes no limit."""

    rate: Rate | None = Field(default=None, description="Bandwidth in each direction.")
    delay: Delay | None = Field(default=None, description="One-way packet delay.")
    jitter: Delay | None = Field(
        default=None, description="Maximum variation of the delay, up or down."
    )
    loss: LossFraction | None = Field(
        default=None, description="Fraction of packets that are lost."
    )


class Nic(Wire):
    """One NIC of a node. Omitted properties are inherited from its network."""

    mtu: Mtu | None = Field(default=None, description="Maximum packet size in bytes.")
    address: Address | None = Field(
        default=None, description="IPv4 address. Default: the next free address of the subnet."
    )


class Queue(Part):
    """How one traffic class shares a link with the others."""

    priority: Annotated[int, BeforeValidator(_priority)] | None = Field(
        default=None, description="Strict priority; the highest is sent first. Default: 0."
    )
    weight: Annotated[int, BeforeValidator(_weight)] | None = Field(
        default=None,
        description="Share of the bandwidth, relative to other busy classes. Default: 1.",
    )
    minimum: RateOrPercentage | None = Field(default=None, description="Guaranteed bandwidth.")
    maximum: RateOrPercentage | None = Field(default=None, description="Bandwidth limit.")


def effective_classes(classes: Mapping[str, Queue], rate: int) -> Mapping[str, Queue]:
    """Return the classes of a link of `rate` bytes per second, with the default minimums.

    Real clusters have no control link, so classes that are copied from one leave it no share. A
    migration would then starve it, and cost the quorum.
    """
    name = TrafficClass.MANAGEMENT.value
    management = classes.get(name, Queue())
    if not classes or management.minimum is not None:
        return classes
    minimum = min(int(rate * MANAGEMENT_MINIMUM), management.maximum or rate)
    return {**classes, name: management.model_copy(update={"minimum": minimum})}


def _resolve_percentages(classes: object, info: ValidationInfo) -> object:
    """Convert percentages to rates, using the network's rate.

    Does nothing if that rate was invalid.
    """
    if "rate" not in info.data or not isinstance(classes, Mapping):
        return classes
    rate = info.data["rate"]
    return {
        kind: {key: resolve_percentage(value, rate) for key, value in queue.items()}
        if isinstance(queue, Mapping)
        else queue
        for kind, queue in classes.items()
    }


class Network(Wire):
    """An IP subnet. Each node that lists it has one NIC on it."""

    subnet: Subnet
    display_name: str | None = Field(
        default=None,
        pattern=r"^[^\s/\\:;{}.]([^/\\:;{}]{0,62}[^\s/\\:;{}])?$",
        description="The name that the cluster shows, which may have spaces. Default: its key.",
    )
    role: Role | None = Field(
        default=None,
        description="Allowed traffic. Default: ClusterAndClient with a gateway, otherwise Cluster.",
    )
    metric: int | None = Field(
        default=None,
        ge=1,
        le=METRIC_MAX,
        description="The lowest metric carries CSV traffic, the second lowest live migration. "
        "Default: automatic.",
    )
    gateway: bool = Field(default=False, description="Whether the network has a default gateway.")
    mtu: Mtu | None = Field(default=None, description="Maximum packet size in bytes.")
    duplex: Literal["full", "half"] = Field(
        default="full",
        description="full: each direction has the whole rate. half: both directions share it.",
    )
    classes: Annotated[Mapping[ClassName, Queue], BeforeValidator(_resolve_percentages)] = Field(
        default_factory=dict,
        description="Quality of service for each traffic class when the link is saturated.",
    )


class MigrationNetworks(Part):
    """The networks for live migration: MigrationNetworkOrder and MigrationExcludeNetworks."""

    order: tuple[str, ...] = Field(
        default=(), description="Networks, the most preferred first. The others are fallbacks."
    )
    exclude: tuple[str, ...] = Field(default=(), description="Networks that are never used.")


def check_migration_networks(topology: "Topology") -> Iterator[tuple[KeyPath, str]]:
    lists = topology.migration_networks
    for key, names in lists:
        for index, name in enumerate(names):
            place = ("migration_networks", key, index)
            if name not in topology.networks:
                yield place, f"unknown network {name!r}: {did_you_mean(name, topology.networks)}"
            elif name in names[:index]:
                yield place, f"network {name!r} is listed twice: remove one"
    usable = {
        network
        for network in topology.networks
        if topology.role(network) != "None" or network in lists.order
    }
    if lists.exclude and usable <= set(lists.exclude):
        yield ("migration_networks", "exclude"), "no network is left to migrate on: exclude fewer"


def check_display_names(topology: "Topology") -> Iterator[tuple[KeyPath, str]]:
    taken = {name_key(name): name for name in topology.networks}
    for name, network in topology.networks.items():
        shown = network.display_name or name
        if taken.setdefault(name_key(shown), name) != name:
            yield ("networks", name, "display_name"), f"{shown!r} names two networks: change one"


class Site(Part):
    """A location of some of the nodes. `wan` is its link to everything outside it."""

    wan: Wire = Wire()


def _empty_if_null(value: object) -> object:
    return {} if value is None else value


def _nics_tag(value: object) -> str:
    return MAPPING_TAG if isinstance(value, Mapping) else LIST_TAG


NicEntry = Annotated[Nic, BeforeValidator(_empty_if_null, json_schema_input_type=Nic | None)]
SiteEntry = Annotated[Site, BeforeValidator(_empty_if_null, json_schema_input_type=Site | None)]
Nics = Annotated[
    Annotated[tuple[Name, ...], Tag(LIST_TAG)]
    | Annotated[Mapping[Name, NicEntry], Tag(MAPPING_TAG)],
    Discriminator(_nics_tag),
]
"""A node's NICs: a list of network names, or a mapping from network name to NIC settings."""


def hosts_on(topology: "Topology", network: str) -> tuple[str, ...]:
    """Return the hosts with a NIC on `network`: nodes, then coordinators, then the SAN."""
    coordinators = topology.all_coordinators
    return (
        *(node for node in topology.nodes if network in topology.networks_of(node)),
        *(
            coordinator
            for coordinator in coordinators
            if network in topology.networks_of_coordinator(coordinator)
        ),
        *((SAN,) if network in topology.networks_of_san else ()),
    )


def nic_overrides(topology: "Topology", host: str, network: str) -> Nic:
    """Return the settings that the file gives for this NIC alone."""
    node = topology.nodes.get(host)
    if node is None or not isinstance(node.networks, Mapping):
        return Nic()
    return node.networks.get(network, Nic())


def nic(topology: "Topology", host: str, network: str) -> Nic:
    """Return the effective settings of a host's NIC, including those inherited from its network."""
    defaults = topology.networks[network]
    overrides = nic_overrides(topology, host, network)
    filled = {
        key: getattr(defaults, key) if getattr(overrides, key) is None else getattr(overrides, key)
        for key in ("rate", "delay", "jitter", "loss", "mtu")
    }
    return overrides.model_copy(update=filled)


def addresses(topology: "Topology", network: str) -> dict[str, IPv4Address]:
    """Return each host's address on `network`: the configured one, or else the next free one.

    The loopback fabric uses its own addresses, and refuses configured ones.
    """
    hosts = hosts_on(topology, network)
    given = {host: nic_overrides(topology, host, network).address for host in hosts}
    taken = set(given.values())
    free = (
        address for address in topology.networks[network].subnet.hosts() if address not in taken
    )
    return {host: address or next(free) for host, address in given.items()}


def site_of(topology: "Topology", host: str) -> Site | None:
    """Return the host's site, or None if it has none and therefore no WAN link."""
    if host in topology.nodes:
        name = topology.nodes[host].site
    elif host == SAN:
        name = None if topology.san is None else topology.san.site
    else:
        name = topology.all_coordinators[host].site
    return None if name is None else topology.sites[name]
