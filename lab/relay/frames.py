"""Parse the frames that the relay forwards between switch ports.

Hosts send unsegmented (GSO) packets of up to 64 kB. The kernel prefixes each frame with a `struct
virtio_net_hdr`, which gives the segment size and whether the checksum is still pending.
"""

import struct
from collections.abc import Mapping
from dataclasses import dataclass

from lab.relay.wires import SEGMENT_HEADERS_BYTES
from lab.topology.networks import TrafficClass

ABOUT = struct.Struct("=BBHHHH")
"""virtio_net_hdr: flags, GSO type, header length, segment size, checksum start and offset."""

CHECKSUM_IS_DUE = 1
ETHERNET_BYTES = 14
PORTS_AT = ETHERNET_BYTES + 20
FIXED = struct.Struct(">12xHB8xB")
"""Ethernet and IP header fields: ethertype, version and header length, transport."""

PORTS = struct.Struct(">HH")
IPV4, PLAIN_HEADER = 0x0800, 0x45

Told = Mapping[tuple[int, int], TrafficClass]
"""Traffic classes by (transport, port)."""


@dataclass(frozen=True, slots=True)
class About:
    """The fields of a frame's virtio_net_hdr that the relay uses."""

    is_unsummed: bool
    piece_bytes: int
    """The GSO segment size; 0 if the frame is not to be segmented."""

    @classmethod
    def of(cls, words: bytes) -> "About":
        flags, _, _, piece_bytes, _, _ = ABOUT.unpack(words)
        return cls(bool(flags & CHECKSUM_IS_DUE), piece_bytes)

    def more_bytes(self, frame_bytes: int) -> int:
        """Return the header bytes that segmentation would add on a physical link."""
        if not self.piece_bytes:
            return 0
        pieces = -(-(frame_bytes - SEGMENT_HEADERS_BYTES) // self.piece_bytes)
        return max(0, pieces - 1) * SEGMENT_HEADERS_BYTES


def kind_of(frame: bytes, told: Told) -> TrafficClass:
    """Classify a frame by its ports.

    Anything without a known port, such as ARP, is client traffic.
    """
    if len(frame) < PORTS_AT + PORTS.size:
        return TrafficClass.CLIENT
    ethertype, header, transport = FIXED.unpack_from(frame)
    if (ethertype, header) != (IPV4, PLAIN_HEADER):
        return TrafficClass.CLIENT
    source, target = PORTS.unpack_from(frame, PORTS_AT)
    by_target = told.get((transport, target))
    return by_target or told.get((transport, source), TrafficClass.CLIENT)
