"""What the core wants measured for a validation, with what it knows of the node itself."""

from dataclasses import dataclass

from agent.storage.events import SeenDisk
from protocol.disks import DiskId
from protocol.messages import Measure
from protocol.messages.validations import Listing
from protocol.names import NodeName


@dataclass(frozen=True, slots=True)
class TakeMeasure:
    """Ends in Answered. `seen` are all disks, `used` those of the node's cluster."""

    order: Measure
    node: NodeName
    services: Listing
    seen: tuple[SeenDisk, ...]
    used: frozenset[DiskId]
