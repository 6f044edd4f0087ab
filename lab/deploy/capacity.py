"""Check that this machine has the processors for a lab."""

import contextlib
import os
from pathlib import Path

from lab.net.relay.plan import relayed_networks
from lab.topology.heartbeat_load import Overload, check_heartbeat_load
from lab.topology.topology import Topology

CPU_QUOTA = Path("/sys/fs/cgroup/cpu.max")


def find_overload(topology: Topology, fabric: str) -> Overload | None:
    relayed = relayed_networks(topology) if fabric == "loopback" else ()
    return check_heartbeat_load(topology, usable_processors(), relayed)


def usable_processors(quota_file: Path = CPU_QUOTA) -> float:
    """Return how many processors this process may use, also under a container's quota."""
    count = len(os.sched_getaffinity(0))
    with contextlib.suppress(OSError, ValueError):  # "max" means no quota
        quota, period = map(int, quota_file.read_text().split())
        return min(count, quota / period)
    return count
