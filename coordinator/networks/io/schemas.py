"""Request and response models for networks and virtual switches."""

from typing import Annotated, Literal

from pydantic import Field

from coordinator.io.api.models import NODES_MAX, Answered, Body, Name, Rate
from protocol.links import NetworkLinks


class VirtualSwitch(Answered):
    name: str
    nodes: list[str] = Field(description="the connected nodes that have it")


METRIC_MAX = 0x0FFFFFFF


class NetworkBody(Body):
    role: Literal[0, 1, 3] | None = Field(
        None, description="0 (not used by the cluster), 1 (cluster only) or 3 (cluster and clients)"
    )
    metric: int | None = Field(
        None,
        ge=1,
        le=METRIC_MAX,
        description=f"1 to {METRIC_MAX}; setting it turns auto_metric off",
    )
    auto_metric: bool | None = Field(
        None,
        description="true to let the cluster assign the metric, or false to keep the current one",
    )
    migration_rate: Rate | None = Field(
        None,
        description="a limit for all migrations of one node on this network, such as 118MB/s, or "
        "0 for none",
    )


Names = Annotated[list[Name], Field(max_length=NODES_MAX)]


class MigrationNetworksBody(Body):
    order: Names = Field([], description="a list of networks in order of preference")
    exclude: Names = Field([], description="a list of networks that migrations must not use")
    fallback: bool = Field(
        False, description="true or false; also try the networks that the order omits"
    )


class NetworkInStatus(Answered):
    name: str = Field(description="the topology's name, which a rename does not change")
    display_name: str = Field(description="the name that an operator gave it, or else `name`")
    state: str
    role: int
    metric: int
    subnet: str
    failed_interfaces: dict[str, str] = Field(
        description="by node, the state of each interface that is Failed or Unreachable"
    )


class Interface(Answered):
    guid: str
    node: str
    address: str
    state: str


class Network(NetworkInStatus):
    guid: str
    auto_metric: bool
    gateway: bool = Field(description="the subnet has a default gateway")
    csv: bool = Field(description="the network currently carries cluster and CSV traffic")
    rate_bytes_per_s: int = Field(description="the topology's bandwidth of its links; 0 if none")
    links: NetworkLinks | None = Field(
        description="the topology's settings, without faults; null if hvlab shapes no link of it"
    )
    migration_rate_bytes_per_s: int = Field(
        description="limit for all migrations of one node on this network; 0 for none"
    )
    interfaces: list[Interface]


class MigrationNetworks(Answered):
    order: list[str] = Field(description="the configured order; empty for the default")
    exclude: list[str]
    fallback: bool = Field(description="networks that the order omits are tried after it")
    banned: list[str] = Field(description="the networks that are excluded, or omitted without that")
    configured: list[str] = Field(description="the effective order while every network is Up")
    effective: list[str] = Field(description="the networks that a migration tries, in order")
    of_hosts: list[str] = Field(description="further networks for VMs that are not clustered")
    warnings: list[str] = Field(description="one sentence per warning")
    warning: str = Field(description="all warnings joined into one string")
