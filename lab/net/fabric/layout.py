"""The `Fabric` interface, and the addresses and ports that a fabric assigns to a lab."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

from lab.net.fabric.switch_config import GuestNetwork
from lab.process.home import Home
from lab.topology.constants import COMPOSE as COMPOSE
from lab.topology.constants import SAN

if TYPE_CHECKING:
    from lab.topology.topology import Topology

SUPERVISED = "supervised"
"""The fabric in the record of a lab of `docker compose up`, as its own containers see it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Ports:
    """A lab's ports. Defaults are the standard ports where they exist; 0 lets the kernel choose."""

    heartbeat: int = 3343
    """UDP, between agents."""

    control: int = 3343
    """TCP, on the coordinator."""

    migration: int = 6600
    """TCP, on the agents."""

    api: int = 8480
    """HTTP, on the coordinator. Labs have distinct addresses, so they can share the port."""

    iscsi: int = 3260
    """TCP, on the SAN."""

    csv: int = 3344
    """TCP, on the agents: requests to a volume's owner, and to a node's local storage."""

    vms: int = 3345
    """TCP, on the relay: where VM adapters connect on loopback.

    Never 0, because the chosen port is not reported.
    """

    frames: int = 3346
    """TCP, on the VM switch: where the workers of Linux guests connect. Never 0 either."""

    @classmethod
    def any(cls) -> "Ports":
        """Return ports that the kernel chooses, except for `vms` and `frames`."""
        return cls(heartbeat=0, control=0, migration=0, api=0, iscsi=0, csv=0)


DEFAULT_PORTS = Ports()


@dataclass(frozen=True, slots=True)
class VmNetwork:
    """A network of proxied VMs, for which the relay acts as the virtual switch.

    VMs have addresses in `subnet`. Their adapters connect to `address`, which is forwarded to the
    virtual switch at `behind`.
    """

    subnet: str
    address: str
    behind: str
    port: int
    workers: Sequence[str] = ()
    """The addresses of the nodes, if they are in other containers than the relay."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """The address of each program on each of its networks."""

    nodes: dict[str, dict[str, str]]
    coordinators: dict[str, dict[str, str]]
    api_addresses: dict[str, str]
    """By coordinator name."""

    loop: str
    """A private address of the lab that is on none of its networks."""

    ports: Ports

    san: dict[str, str] = field(default_factory=dict)
    """The SAN's address on each of its networks."""

    namespaces: dict[str, str] = field(default_factory=dict)
    """The network namespace of each program that has one."""

    behind: dict[str, str] = field(default_factory=dict)
    """Maps each address that the relay owns to the address on which the program really listens."""

    relayed: tuple[str, ...] = ()
    """Networks whose frames the kernel passes to the relay in the switch."""

    vms: dict[str, VmNetwork] = field(default_factory=dict)
    """By network: the relay's settings for VMs that serve clients."""

    guests: dict[str, GuestNetwork] = field(default_factory=dict)
    """By network: the VM switch's settings for Linux guests."""

    def bind_address(self, address: str) -> str:
        """Return the address to bind for a program that others reach at `address`."""
        return self.behind.get(address, address)

    def hosts_on(self, network: str) -> dict[str, str]:
        """Return the address of every host on `network`."""
        hosts = {**self.nodes, **self.coordinators, SAN: self.san}
        return {
            host: addresses[network] for host, addresses in hosts.items() if network in addresses
        }


class Fabric(Protocol):
    """A provider of networks and addresses for labs."""

    @property
    def name(self) -> str: ...

    def allocate(self, topology: "Topology", home: Home) -> Layout:
        """Create the networks of `topology`. On LabError, nothing has been created."""

    def release(self, home: Home, lab: str) -> None:
        """Remove what `allocate` created for the lab."""

    def clear(self, home: Home) -> tuple[str, ...]:
        """Remove leftovers of labs that are neither running nor starting.

        Return a line for each.
        """
