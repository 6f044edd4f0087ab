"""Estimates of how long measurements take."""

from lab.bench.experiment import actions
from lab.bench.experiment.case import Case
from lab.topology.topology import Topology

RUN_OVERHEAD_S = 1.2
VM_OVERHEAD_S = 0.3
LAB_START_S = 3.0
FAULT_S = 8.0
UNLIMITED_BYTES_PER_S = 4e8
ESTIMATE_WEIGHT = 0.1
"""The first estimate counts as much as the pace of this share of the work."""


def estimate_run_s(case: Case, topology: Topology | None = None) -> float:
    networks = topology.networks.values() if topology else ()
    stated: list[float] = [network.rate or 0 for network in networks]
    stated += [link.get("rate", 0) for link in case.settings.networks.values()]
    rate = case.rate_bytes_per_s or max(stated, default=0) or UNLIMITED_BYTES_PER_S
    if (settings := case.cluster) is None:
        return RUN_OVERHEAD_S + case.used_bytes / rate
    operation = settings.action.operation
    # A quick migration writes the memory and reads it. A disk's data is imported first.
    memory_copies = 2 if operation == actions.QUICK_MIGRATION else 1
    disk_copies = 2 if operation == actions.STORAGE_MOVE else 1
    copied_bytes = memory_copies * case.used_bytes
    copied_bytes += disk_copies * settings.disks * settings.disk_used_bytes
    action_s = settings.vms * (VM_OVERHEAD_S + copied_bytes / rate)
    fault_s = FAULT_S if settings.action.fault else 0.0
    return 2 * RUN_OVERHEAD_S + action_s + max(settings.duration, fault_s)


def time_left_s(estimate_s: float, elapsed_s: float, share_done: float) -> float:
    """Correct an estimate by the pace so far. Without a share, assume that a tenth remains."""
    if not share_done:
        return max(estimate_s - elapsed_s, elapsed_s / 10)
    whole_s = (elapsed_s + ESTIMATE_WEIGHT * estimate_s) / (share_done + ESTIMATE_WEIGHT)
    return max(0.0, 1 - share_done) * whole_s


def rough_time(seconds: float) -> str:
    return f"{seconds:.0f} s" if seconds < 100 else f"{seconds / 60:.0f} min"
