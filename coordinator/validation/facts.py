"""The input of the validation tests: what the coordinator knows and what the nodes measured."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from coordinator.config import Network
from coordinator.storage.disks.queries import disk_numbers
from coordinator.validation.disk_tests import OperationResult
from protocol.disks import DiskId
from protocol.installation import DEFAULT_INSTALLATION, Installation
from protocol.messages.validations import DiskInventory, HostInventory, PathProbe, Topic
from protocol.names import Endpoint, NodeName, Timing
from protocol.processors import DEFAULT_PROCESSOR, Processor
from protocol.windows.personalities import Personality

Rows = tuple[tuple[str, ...], ...]
NO_ENDPOINT = Endpoint((), 0, 0)
NO_INVENTORY = HostInventory(())


TIMED_OUT = "it did not respond in time."


@dataclass(slots=True)
class NodeFacts:
    """The facts of one node.

    If it could not be measured, `error` says why and the measurements are empty.
    """

    name: NodeName
    endpoint: Endpoint = NO_ENDPOINT
    processor: Processor = DEFAULT_PROCESSOR
    installation: Installation = DEFAULT_INSTALLATION
    inventory: HostInventory = NO_INVENTORY
    paths: tuple[PathProbe, ...] = ()
    error: str = ""
    is_responsive: bool = False
    """Whether some path returned all its echoes in the last connectivity test."""

    personality: Personality = Personality.R2008

    def rows(self, topic: Topic) -> Rows:
        """Return the node's non-empty inventory rows on a topic."""
        topic_rows = next(
            (listing.rows for listing in self.inventory.listings if listing.topic is topic), ()
        )
        return tuple(row for row in topic_rows if row)

    def disk(self, disk: DiskId) -> DiskInventory | None:
        return next(
            (inspected for inspected in self.inventory.disks if inspected.disk == disk), None
        )


@dataclass(slots=True)
class Facts:
    """The facts of all validated nodes.

    `in_use` maps each clustered disk to a description of its use. `cluster` is the API data of the
    cluster, if one is formed. `advice` has warnings about setups that work but are not recommended.
    """

    nodes: tuple[NodeFacts, ...]
    networks: tuple[Network, ...] = ()
    timing: Timing = Timing()
    in_use: dict[DiskId, str] = field(default_factory=dict)
    disk_results: list[OperationResult] = field(default_factory=list)
    cluster: dict[str, Any] | None = None
    advice: tuple[str, ...] = ()
    overload: str = ""
    """Describes an overloaded machine, if a node reported one in a connectivity test."""

    disk_names: dict[DiskId, str] = field(default_factory=dict)

    def node(self, name: NodeName) -> NodeFacts:
        return next(node for node in self.nodes if node.name == name)

    @property
    def measured(self) -> tuple[NodeFacts, ...]:
        """The nodes that responded."""
        return tuple(node for node in self.nodes if not node.error)

    def number(self, disk: DiskId) -> str:
        """Return the disk's number in Disk Management, or its id if no node lists it."""
        numbers = disk_numbers(view.disk for node in self.measured for view in node.inventory.disks)
        return str(numbers.get(disk, disk))

    def label(self, disk: DiskId) -> str:
        """Add a clustered disk's name, because Disk 1 need not be Cluster Disk 1."""
        name = self.disk_names.get(disk)
        return self.number(disk) + (f" ({name})" if name else "")

    def disks(self) -> Iterator[tuple[DiskId, list[tuple[NodeFacts, DiskInventory]]]]:
        """Yield every disk that a node sees, with each such node and its view of the disk."""
        names = sorted({disk.disk for node in self.measured for disk in node.inventory.disks})
        for name in names:
            views = [(node, node.disk(name)) for node in self.measured]
            yield name, [(node, view) for node, view in views if view is not None]
