"""The figures of disk I/O that an agent reports. They are shown and logged, and decide nothing."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from protocol.disks import DiskId
from protocol.names import Incarnation, NetworkName, VmName


@dataclass(frozen=True, slots=True)
class DiskIo:
    """The disk requests of a VM, a volume or a node. `protocol.api.disk_io` describes the fields.

    The rates, `latency_s` and `recent_stall_s` cover the time since the previous sample.
    """

    reads: int = 0
    writes: int = 0
    flushes: int = 0
    read_bytes: int = 0
    written_bytes: int = 0
    total_latency_s: float = 0.0
    operations_per_s: float = 0.0
    bytes_per_s: float = 0.0
    latency_s: float | None = None
    stall_s: float = 0.0
    recent_stall_s: float = 0.0
    """The longest wait of a request, so that a stall between two samples is not missed."""

    longest_stall_s: float = 0.0
    redirected_bytes: tuple[tuple[NetworkName, int], ...] = ()


@dataclass(frozen=True, slots=True)
class VolumeIo:
    """A node's I/O to a volume. `network` leads to the owner, if that is another node."""

    disk: DiskId
    io: DiskIo
    network: NetworkName | None


@dataclass(frozen=True, slots=True)
class DiskIoReported:
    """The figures that have changed since the previous such message on this link.

    `local` is the I/O to local storage, and is always sent.
    """

    incarnation: Incarnation
    local: DiskIo
    volumes: tuple[VolumeIo, ...] = ()
    vms: tuple[tuple[VmName, DiskIo], ...] = ()
    removed_vms: tuple[VmName, ...] = ()


def combined(parts: Sequence[DiskIo]) -> DiskIo:
    """Add up the counts and rates, weight the latencies by them, and take the longest stalls."""
    redirected = Counter[NetworkName]()
    for part in parts:
        redirected.update(dict(part.redirected_bytes))
    operations_per_s = sum(part.operations_per_s for part in parts)
    weighted_latency = sum((part.latency_s or 0.0) * part.operations_per_s for part in parts)
    return DiskIo(
        reads=sum(part.reads for part in parts),
        writes=sum(part.writes for part in parts),
        flushes=sum(part.flushes for part in parts),
        read_bytes=sum(part.read_bytes for part in parts),
        written_bytes=sum(part.written_bytes for part in parts),
        total_latency_s=sum(part.total_latency_s for part in parts),
        operations_per_s=operations_per_s,
        bytes_per_s=sum(part.bytes_per_s for part in parts),
        latency_s=weighted_latency / operations_per_s if operations_per_s else None,
        stall_s=max(part.stall_s for part in parts),
        recent_stall_s=max(part.recent_stall_s for part in parts),
        longest_stall_s=max(part.longest_stall_s for part in parts),
        redirected_bytes=tuple(sorted(redirected.items())),
    )
