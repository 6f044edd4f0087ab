"""Selects the guest implementation for a workload."""

from agent.guests.database import Database
from agent.guests.ledger import Ledger
from agent.guests.pages import DirtyFlags, Pages
from agent.guests.service import Clients, Service
from agent.guests.workloads import Guest
from agent.guests.writers import Idle, Writer
from protocol.names import Workload
from protocol.processors import Processor


def create_guest(
    workload: Workload,
    memory: Pages,
    marks: DirtyFlags | None = None,
    disk_bytes: int = 0,
    clients: Clients | None = None,
    processor: Processor | None = None,
) -> Guest:
    """Create a guest that continues from the state in `memory`. Call `boot` on it for a new VM."""
    match workload.name:
        case "service" if clients is not None:
            return Service(workload, memory, clients, marks, processor)
        case "idle" | "trace":  # the worker creates a `Replay` once it has read the file
            return Idle()
        case "ledger":
            return Ledger(workload, memory, disk_bytes, marks)
        case "database":
            return Database(workload, memory, disk_bytes, marks)
    return Writer(workload, memory, marks)
