"""Parse the frames that the relay forwards between switch ports.

Hosts send unsegmented (GSO) packets of up to 64 kB. The kernel prefixes each frame with a `struct
virtio_net_hdr`, which gives the segment size and whether the checksum is still pending.
"""

import struct
from collections.abc import Mapping
from dataclasses import dataclass

from lab.net.relay.network import SEGMENT_HEADERS_BYTES
from lab.topology.networks import TrafficClass

VNET_HEADER = struct.Struct("=BBHHHH")
"""virtio_net_hdr: flags, GSO type, header length, segment size, checksum start and offset."""

NEEDS_CHECKSUM = 1
ETHERNET_BYTES = 14
ADDRESSES_OFFSET = ETHERNET_BYTES + 12
PORTS_OFFSET = ETHERNET_BYTES + 20
FIXED = struct.Struct(">12xHB8xB")
"""Ethernet and IP header fields: ethertype, version and header length, transport."""

PORTS = struct.Struct(">HH")
IPV4, PLAIN_HEADER = 0x0800, 0x45

ClassByPort = Mapping[tuple[int, int], TrafficClass]
"""Traffic classes by (transport, port)."""


@dataclass(frozen=True, slots=True)
class VnetHeader:
    """The fields of a frame's virtio_net_hdr that the relay uses."""

    needs_checksum: bool
    segment_bytes: int
    """The GSO segment size; 0 if the frame is not to be segmented."""

    @classmethod
    def parse(cls, data: bytes) -> "VnetHeader":
        flags, _, _, segment_bytes, _, _ = VNET_HEADER.unpack(data)
        return cls(bool(flags & NEEDS_CHECKSUM), segment_bytes)

    def overhead_bytes(self, frame_bytes: int) -> int:
        """Return the header bytes that segmentation would add on a physical link."""
        if not self.segment_bytes:
            return 0
        segments = -(-(frame_bytes - SEGMENT_HEADERS_BYTES) // self.segment_bytes)
        return max(0, segments - 1) * SEGMENT_HEADERS_BYTES


def ip_addresses(frame: bytes) -> bytes:
    """Return the source address of an IP packet, followed by its destination."""
    return frame[ADDRESSES_OFFSET:PORTS_OFFSET]


def classify(frame: bytes, class_by_port: ClassByPort) -> TrafficClass:
    """Classify a frame by its ports.

    Anything without a known port, such as ARP, is client traffic.
    """
    if len(frame) < PORTS_OFFSET + PORTS.size:
        return TrafficClass.CLIENT
    ethertype, header, transport = FIXED.unpack_from(frame)
    if (ethertype, header) != (IPV4, PLAIN_HEADER):
        return TrafficClass.CLIENT
    source, target = PORTS.unpack_from(frame, PORTS_OFFSET)
    by_target = class_by_port.get((transport, target))
    return by_target or class_by_port.get((transport, source), TrafficClass.CLIENT)
