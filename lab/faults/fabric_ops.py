"""Chooses who restarts a program: this process, or the supervisor of its container."""

from collections.abc import Mapping

from lab.deploy import shared_folder
from lab.faults import process_ops
from lab.net.fabric.layout import SUPERVISED
from lab.process.home import LabRecord


def operations_for(record: LabRecord) -> Mapping[str, process_ops.ProcessOperation]:
    """Return the process operations for the lab's fabric."""
    if record.fabric == SUPERVISED:
        return {**process_ops.OPERATIONS, "restart": shared_folder.restart}
    return process_ops.OPERATIONS
