import struct

import pytest

from lab.net.relay.frames import VNET_HEADER, VnetHeader, classify
from lab.topology.networks import TrafficClass

TOLD = {(17, 3343): TrafficClass.HEARTBEAT, (6, 6600): TrafficClass.MIGRATION}


def frame(transport: int, source: int, target: int, ethertype: int = 0x0800) -> bytes:
    header = struct.pack(">12xHB8xB10x", ethertype, 0x45, transport)
    return header + struct.pack(">HH", source, target) + bytes(16)


@pytest.mark.parametrize(
    ("content", "kind"),
    [
        (frame(17, 50000, 3343), TrafficClass.HEARTBEAT),
        (frame(6, 6600, 50000), TrafficClass.MIGRATION),
        (frame(6, 50000, 3343), TrafficClass.CLIENT),
        (frame(17, 3343, 3343, ethertype=0x0806), TrafficClass.CLIENT),
        (b"short", TrafficClass.CLIENT),
        (b"", TrafficClass.CLIENT),
    ],
)
def test_frame_is_classified_by_source_or_destination_port(
    content: bytes, kind: TrafficClass
) -> None:
    assert classify(content, TOLD) is kind


def test_gso_frame_counts_the_header_overhead_of_each_segment() -> None:
    whole = VnetHeader.parse(VNET_HEADER.pack(0, 0, 0, 0, 0, 0))
    assert whole.overhead_bytes(1514) == 0
    split = VnetHeader.parse(VNET_HEADER.pack(1, 1, 66, 1448, 34, 16))
    assert split.overhead_bytes(66 + 1448) == 0
    assert split.overhead_bytes(66 + 10 * 1448) == 9 * 66
    assert (whole.needs_checksum, split.needs_checksum) == (False, True)
