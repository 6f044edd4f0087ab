"""Cluster validation messages: host inventory, connectivity tests and disk tests.

None of them needs a cluster, because nodes are validated before one is formed.
"""

import enum
from dataclasses import dataclass

from protocol.disks import DiskContent, DiskId
from protocol.messages.header import Header
from protocol.names import Endpoint, NetworkName, NodeName


class Topic(enum.Enum):
    """A section of the host inventory."""

    BIOS = "bios"
    ENVIRONMENT = "environment"
    FIBRE_CHANNEL = "fibre channel"
    ISCSI = "iscsi"
    SAS = "sas"
    MEMORY = "memory"
    SYSTEM = "system"
    DEVICES = "devices"
    PROCESSES = "processes"
    SERVICES = "services"
    SOFTWARE = "software"
    DRIVERS = "drivers"
    MACHINE = "machine"
    DUMPS = "dumps"
    INTERFACES = "interfaces"


@dataclass(frozen=True, slots=True)
class InventorySection:
    """The inventory rows of one topic. The first cell of each row names the item."""

    topic: Topic
    rows: tuple[tuple[str, ...], ...]


@dataclass(frozen=True, slots=True)
class CollectInventory:
    """Collect the inventory of the host and of all visible disks."""


@dataclass(frozen=True, slots=True)
class Peer:
    """Another node and its agent's endpoint."""

    node: NodeName
    endpoint: Endpoint


@dataclass(frozen=True, slots=True)
class ProbePeers:
    """Test connectivity from each local address to each address of `peers`."""

    peers: tuple[Peer, ...]


class DiskTestOp(enum.Enum):
    """A disk test operation, run under a validation-only key."""

    CLEAN = "clean"
    """Remove what an earlier validation has left."""

    REGISTER = "register"
    """Register the key."""

    RESERVE = "reserve"
    """Reserve the disk for writing."""

    PREEMPT = "preempt"
    """Take the reservation from the victim."""

    REWRITE = "rewrite"
    """Read some blocks and write the same again."""

    LEAVE = "leave"
    """Give up reservation and key."""

    CLEAR = "clear"
    """Remove all keys and the reservation."""


class DiskTestOutcome(enum.Enum):
    """The outcome of a disk test operation."""

    DONE = "done"
    CONFLICT = "conflict"
    """Refused, since a reservation or key is another's."""

    FAILED = "failed"
    """Not possible."""


@dataclass(frozen=True, slots=True)
class DiskTest:
    """One operation on one disk. For PREEMPT, `victim` is the node that holds the reservation."""

    disk: DiskId
    operation: DiskTestOp
    victim: NodeName | None = None


@dataclass(frozen=True, slots=True)
class RunDiskTests:
    """Run all `tests` concurrently. Disks that this node uses for the cluster are refused."""

    tests: tuple[DiskTest, ...]


ValidationTask = CollectInventory | ProbePeers | RunDiskTests


@dataclass(frozen=True, slots=True)
class Measure(Header):
    """Run a validation task. The reply is `Measured` with the same `request`.

    `cluster` is empty for an unclustered node.
    """

    request: int
    task: ValidationTask


@dataclass(frozen=True, slots=True)
class DiskInventory:
    """A disk as seen by one node. `keys` counts registrations other than validation keys."""

    disk: DiskId
    product: str
    serial: str
    size_bytes: int
    block_bytes: int
    paths: int
    paths_up: int
    content: DiskContent
    keys: int = 0
    reason: str = ""
    """A full sentence on why the disk could not be queried completely."""


@dataclass(frozen=True, slots=True)
class HostInventory:
    """The result of `CollectInventory`."""

    listings: tuple[InventorySection, ...]
    disks: tuple[DiskInventory, ...] = ()


NO_RESPONSE = "no response"
"""Part of a reason in `PathProbe.closed_ports`, if the port timed out instead of refusing."""


@dataclass(frozen=True, slots=True)
class PathProbe:
    """The connectivity from this node's address on `network` to `node` on `peer_network`.

    `received` of `sent` datagrams were echoed, with a median round-trip time of `delay_s`.
    `closed_ports` lists the TCP ports that could not be reached, each with the reason.
    """

    network: NetworkName
    node: NodeName
    peer_network: NetworkName
    sent: int
    received: int
    delay_s: float
    closed_ports: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class PeerProbeResults:
    """The result of `ProbePeers`. `overload` describes the machine's load, if it was too high."""

    paths: tuple[PathProbe, ...]
    overload: str = ""


@dataclass(frozen=True, slots=True)
class DiskTestResult:
    """The result of one `DiskTest`.

    REWRITE also reports the slowest read and write, and the digest of the blocks.
    """

    disk: DiskId
    operation: DiskTestOp
    outcome: DiskTestOutcome
    seconds: float = 0.0
    read_s: float = 0.0
    write_s: float = 0.0
    digest: bytes = b""
    reason: str = ""


@dataclass(frozen=True, slots=True)
class DiskTestResults:
    """The result of `RunDiskTests`."""

    results: tuple[DiskTestResult, ...]


ValidationResult = HostInventory | PeerProbeResults | DiskTestResults


@dataclass(frozen=True, slots=True)
class Measured(Header):
    """The reply to `Measure`."""

    request: int
    result: ValidationResult


@dataclass(frozen=True, slots=True)
class Echo:
    """A datagram to the heartbeat port, which is answered to its sender with `EchoAnswer`."""

    number: int


@dataclass(frozen=True, slots=True)
class EchoAnswer:
    number: int
