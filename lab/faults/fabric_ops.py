"""Chooses between the operations on processes and those on containers."""

from collections.abc import Mapping

from lab.faults import process_ops
from lab.home import LabRecord
from lab.net.fabric.layout import COMPOSE


def operations_for(record: LabRecord) -> Mapping[str, process_ops.ProcessOperation]:
    """Return the process operations for the lab's fabric."""
    if record.fabric != COMPOSE:
        return process_ops.OPERATIONS
    from lab.faults import container_ops  # deferred: slow to import

    return container_ops.OPERATIONS
