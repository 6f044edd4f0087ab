"""The guest interface, and the defaults and memory requirements of each workload."""

from typing import Protocol

from protocol.errors import ClusterError
from protocol.names import PAGE_BYTES, Workload
from protocol.units import exact_size
from protocol.workload import (
    DISK_WORKLOADS,
    MEMORY_WORKLOADS,
    SERVICE_BYTES_MIN,
    WORKLOADS,
    block_bytes,
)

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


def working_set_pages(workload: Workload, pages: int) -> int:
    """Return the size of the working set in pages, excluding the register page."""
    default = pages // 16 if workload.name in ("hotspot", "hotcold") else pages - 1
    wanted = workload.set_bytes // PAGE_BYTES if workload.set_bytes else default
    return max(1, min(wanted, pages - 1))


def divide_memory(workload: Workload, pages: int) -> list[slice]:
    """Return the pages of each part of a workload. Saved states depend on this layout.

    The last part begins at page 0, where the disk device and post-copy expect a disk's queue. The
    spare pages go to the memory workload, or else to the service.
    """
    sizes = workload.part_pages
    is_writer = [part.name in MEMORY_WORKLOADS for part in workload.parts]
    sizes[is_writer.index(True) if any(is_writer) else 0] += pages - sum(sizes)
    return [slice(sum(sizes[index + 1 :]), sum(sizes[index:])) for index in range(len(sizes))]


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
    if workload.set_bytes > memory_bytes and name != "database":  # whose set is on its disk
        return (
            f"The working set of workload {name} is {exact_size(workload.set_bytes)}, but the VM "
            f"has only {exact_size(memory_bytes)}."
        )
    return None
