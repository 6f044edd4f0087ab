"""What a lab's networks gave it: who is reached where; and what makes networks, a fabric."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

from lab.home import Home
from lab.topology.san import SAN
from lab.topology.topology import Topology

if TYPE_CHECKING:
    from lab.relay.plan import VmNetwork

COMPOSE = "compose"
"""The fabric of labs whose programs are containers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Ports:
    """The ports of a lab, the field's own where it has them; 0 lets the kernel choose."""

    heartbeat: int = 3343
    """UDP, between agents."""

    control: int = 3343
    """TCP, of the coordinator."""

    migration: int = 6600
    """TCP, of the agents."""

    api: int = 8480
    """HTTP, of the coordinator; every lab has its own address, so all may use the same."""

    iscsi: int = 3260
    """TCP, of the san."""

    csv: int = 3344
    """TCP, of the agents, where there is a san: what one does on a volume for the others."""

    vms: int = 3345
    """TCP, of the relay: where the adapters of VMs are plugged in on loopback. Never the kernel's
    choice, since nobody tells it.
    """

    @classmethod
    def any(cls) -> "Ports":
        """Each of the kernel's choice."""
        return cls(heartbeat=0, control=0, migration=0, api=0, iscsi=0, csv=0)


USUAL_PORTS = Ports()


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """Who is reached where: for each program its address on each of its networks."""

    nodes: dict[str, dict[str, str]]
    coordinators: dict[str, dict[str, str]]
    api_addresses: dict[str, str]
    """Of each coordinator."""

    loop: str
    """An address of the lab's own that is on none of its networks."""

    ports: Ports

    san: dict[str, str] = field(default_factory=dict)
    """The san's address on each of its networks."""

    namespaces: dict[str, str] = field(default_factory=dict)
    """Of each program that has one: the network namespace that it lives in."""

    behind: dict[str, str] = field(default_factory=dict)
    """Of each address that the lab's relay owns: where the program listens that is meant."""

    relayed: tuple[str, ...] = ()
    """Networks of which the kernel hands frames over to the lab's relay, which is in the switch."""

    vms: "dict[str, VmNetwork]" = field(default_factory=dict)
    """By network: what the lab's relay does for VMs that answer clients there."""

    def listens_at(self, address: str) -> str:
        """Where the program itself is that others reach at `address`."""
        return self.behind.get(address, address)

    def on(self, network: str) -> dict[str, str]:
        """The address of everybody on a network."""
        everybody = {**self.nodes, **self.coordinators, SAN: self.san}
        return {host: own[network] for host, own in everybody.items() if network in own}


class Fabric(Protocol):
    """What makes a lab's networks and says which addresses they gave."""

    @property
    def name(self) -> str: ...

    def remarks(self, topology: Topology) -> tuple[str, ...]:
        """What it leaves out of a topology that it takes all the same, a sentence each."""

    def take(self, topology: Topology, home: Home) -> Layout:
        """Make the networks of `topology`, or raise LabError with nothing made."""

    def give_back(self, home: Home, lab: str) -> None:
        """Remove what `take` made for the lab of that name."""

    def clear(self, home: Home) -> tuple[str, ...]:
        """Remove what labs of this home have left that neither run nor start; a line for each."""
