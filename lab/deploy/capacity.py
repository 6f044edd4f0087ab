"""Check that this machine can carry a lab before it starts."""

import contextlib
import os
from pathlib import Path

from lab.errors import LabError
from lab.fabric.layout import relayed_networks
from lab.process.procfs import machine_memory_bytes
from lab.topology.checks import check_machine
from lab.topology.heartbeat_load import check_heartbeat_load
from lab.topology.topology import Topology

CPU_QUOTA = Path("/sys/fs/cgroup/cpu.max")


def require_capacity(topology: Topology, fabric: str) -> str | None:
    """Raise LabError if the lab cannot run here. Return a warning if it may not."""
    if refusal := check_machine(topology, machine_memory_bytes()):
        raise LabError(refusal)
    relayed = relayed_networks(topology) if fabric == "loopback" else ()
    overload = check_heartbeat_load(topology, usable_processors(), relayed)
    if overload is not None and overload.is_fatal:
        raise LabError(overload.message)
    return None if overload is None else overload.message


def usable_processors(quota_file: Path = CPU_QUOTA) -> float:
    """Return how many processors this process may use, also under a container's quota."""
    count = len(os.sched_getaffinity(0))
    with contextlib.suppress(OSError, ValueError):  # "max" means no quota
        quota, period = map(int, quota_file.read_text().split())
        return min(count, quota / period)
    return count
