"""The guest interface, and the defaults and memory requirements of each workload."""

from typing import Protocol

from protocol.errors import ClusterError
from protocol.names import PAGE_BYTES, Workload
from protocol.units import exact_size
from protocol.workload import DISK_WORKLOADS, SERVICE_BYTES_MIN, WORKLOADS, block_bytes

_RATES_BYTES_PER_S = {
    "idle": 0,
    "trace": 0,
    "uniform": 20_000_000,
    "hotspot": 50_000_000,
    "sweep": 50_000_000,
    "wave": 50_000_000,
    "zipf": 50_000_000,
    "hotcold": 201_000_000,
    "gc": 100_000_000,
    "flush": 100_000_000,
    "records": 50_000_000,
    "service": 81_920_000,
}
_OPERATIONS_PER_S = {"ledger": 200, "database": 200}

DISK_GUEST_PAGES_MIN = 256
"""A disk guest needs pages for its request buffers and for its private state."""


class Guest(Protocol):
    """A program in a VM. `step` does at most `budget` units of work and returns how many it did.

    A unit is a page write or a disk operation. `epoch` is the VM's current epoch, which is stamped
    on data written to disk.
    """

    epoch: int

    def boot(self, seed: int) -> None:
        """Initialise the registers of a new guest."""

    def step(self, budget: int) -> int: ...

    @property
    def steps(self) -> int: ...


class InvalidRegisters(ClusterError):
    """The VM's memory does not contain valid registers for this guest."""

    definite = True


def unit_bytes(workload: Workload) -> int:
    """Return the bytes written by one unit of work."""
    return block_bytes(workload) or PAGE_BYTES


def rate_bytes_per_s(workload: Workload) -> int:
    if workload.rate_bytes_per_s:
        return workload.rate_bytes_per_s
    if workload.name in _OPERATIONS_PER_S:
        return _OPERATIONS_PER_S[workload.name] * unit_bytes(workload)
    return _RATES_BYTES_PER_S[workload.name]


def working_set_pages(workload: Workload, pages: int) -> int:
    """Return the size of the working set in pages, excluding the register page."""
    default = pages // 16 if workload.name in ("hotspot", "hotcold") else pages - 1
    return max(1, min(workload.set_bytes // PAGE_BYTES or default, pages - 1))


def validate_workload(workload: Workload, memory_bytes: int) -> str | None:
    """Return an error message if the workload is invalid for a VM of this size, otherwise None."""
    name = workload.name
    if name not in WORKLOADS:
        return f"Unknown workload {name!r}; choose one of {', '.join(WORKLOADS)}."
    if workload.rate_bytes_per_s < 0:
        return (
            f"The rate of workload {name} is {workload.rate_bytes_per_s} bytes/s; "
            "it must be 0 (its default) or more."
        )
    if name == "idle":
        return None
    min_pages = DISK_GUEST_PAGES_MIN if name in DISK_WORKLOADS else 2
    min_pages = SERVICE_BYTES_MIN // PAGE_BYTES if name == "service" else min_pages
    if memory_bytes < min_pages * PAGE_BYTES:
        return (
            f"Workload {name} needs a VM of at least {exact_size(min_pages * PAGE_BYTES)} for its "
            "registers and its data."
        )
    if workload.set_bytes < 0 or workload.set_bytes % PAGE_BYTES:
        return (
            f"The working set of workload {name} is {workload.set_bytes} bytes; it must be 0 (its "
            f"default) or a multiple of {PAGE_BYTES}."
        )
    if workload.set_bytes > memory_bytes:
        return (
            f"The working set of workload {name} is {exact_size(workload.set_bytes)}, but the VM "
            f"has only {exact_size(memory_bytes)}."
        )
    return None
