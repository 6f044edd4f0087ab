"""The disk I/O in responses about VMs, volumes and nodes."""

from typing import Annotated, TypedDict


class DiskIo(TypedDict):
    reads: Annotated[int, "completed requests, like `writes` and `flushes`"]
    writes: int
    flushes: int
    read_bytes: int
    written_bytes: int
    total_latency_s: Annotated[float, "the sum of the times that these requests took"]
    operations_per_s: Annotated[float, "between the node's last two samples, like `bytes_per_s`"]
    bytes_per_s: float
    latency_s: Annotated[float | None, "the mean in that interval; null if no request completed"]
    stall_s: Annotated[float, "how long the oldest unfinished request has waited; 0 for none"]
    longest_stall_s: Annotated[float, "the longest wait of a request, finished or not"]
    redirected_bytes: Annotated[
        dict[str, int], "read or written through a volume's owner, by network"
    ]
