"""The action with which the agent core starts a validation measurement."""

from dataclasses import dataclass

from agent.storage.events import SeenDisk
from protocol.disks import DiskId
from protocol.messages import Measure
from protocol.messages.validations import InventorySection
from protocol.names import NodeName


@dataclass(frozen=True, slots=True)
class RunMeasurement:
    """Run a measurement and feed its result back to the core.

    `seen` lists all visible disks, and `used` those that the node's cluster uses.
    """

    order: Measure
    node: NodeName
    services: InventorySection
    seen: tuple[SeenDisk, ...]
    used: frozenset[DiskId]
