"""The faults that the console offers, and the interface of whatever injects them."""

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from cli.errors import CliError
from console.live.timeline import Entry
from protocol.api.nodes import Node


class FaultError(CliError):
    """A fault could not be injected or healed. The message names the cause and the remedy."""


class TargetKind(enum.Enum):
    NODE = "node"
    NETWORK = "network"
    INTERFACE = "interface"
    DISK_PATH = "disk-path"
    SAN = "san"
    WITNESS = "witness"
    COORDINATOR = "coordinator"


@dataclass(frozen=True, slots=True)
class Target:
    """Something that can fail. `host` is a node or a coordinator."""

    kind: TargetKind
    host: str = ""
    network: str = ""

    @property
    def name(self) -> str:
        """The target's name within its kind. A lab's host and network names have no spaces."""
        return " on ".join(part for part in (self.host, self.network) if part)

    @classmethod
    def from_name(cls, kind: TargetKind, name: str) -> "Target":
        if kind is TargetKind.NETWORK:
            return cls(kind, network=name)
        host, _, network = name.partition(" on ")
        return cls(kind, host, network)

    @property
    def title(self) -> str:
        match self.kind:
            case TargetKind.NODE | TargetKind.COORDINATOR:
                return self.host
            case TargetKind.NETWORK:
                return f"network {self.network}"
            case TargetKind.INTERFACE:
                return f"{self.host} on {self.network}"
            case TargetKind.DISK_PATH:
                return f"the disk paths of {self.host}"
            case TargetKind.SAN:
                return "the SAN"
            case TargetKind.WITNESS:
                return "the witness"


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault that can be chosen for a target.

    `name` identifies it to its backend. `commands` inject it from a terminal and `undo` heals it.
    `unavailable` is the reason why this lab cannot have it, if any.
    """

    name: str
    target: Target
    label: str
    effect: str
    commands: tuple[str, ...] = ()
    undo: tuple[str, ...] = ()
    unavailable: str = ""


@dataclass(frozen=True, slots=True)
class LinkChange:
    """What a fault does to one host's link."""

    host: str
    network: str
    effect: str
    rate_bytes_per_s: int = 0
    """The limit, if it applies to all traffic of the link."""


@dataclass(frozen=True, slots=True)
class ActiveFault:
    """A fault that is in effect. `key` identifies it to its backend, and `undo` heals it."""

    key: str
    target: Target
    description: str
    undo: tuple[str, ...] = ()
    links: tuple[LinkChange, ...] = ()


@dataclass(frozen=True, slots=True)
class Observed:
    """The cluster's own view: the API's lists of nodes, networks and disks, as last seen."""

    nodes: Sequence[Node] = ()
    networks: Sequence[Mapping[str, Any]] = ()
    disks: Sequence[Mapping[str, Any]] = ()


class FaultBackend(Protocol):
    """Injects and heals faults. Both raise `FaultError`."""

    can_inject: bool
    """False if the user has to type the commands."""

    san_networks: Sequence[str]
    """The networks that are known to carry iSCSI."""

    history: Sequence[Entry]
    """The starts and ends of faults, whoever caused them, as of the last call of `active`."""

    def offered(self, target: Target, observed: Observed) -> Sequence[Fault]: ...

    async def active(self, observed: Observed) -> Sequence[ActiveFault]:
        """Return the faults in effect, whoever injected them."""

    async def inject(self, fault: Fault) -> None: ...

    async def heal(self, fault: ActiveFault) -> None: ...
