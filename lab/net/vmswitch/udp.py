"""The UDP frames of the VM switch's own servers."""

import struct

from lab.net.vmswitch.forwarding import ETHERNET_BYTES, IPV4, checksum

SERVER_MAC = b"\x52\x56\x00\x00\x00\x00"
_UDP = 17
_IP_HEADER = struct.Struct(">BxHxxxxBBH4s4s")
_UDP_HEADER = struct.Struct(">HHHxx")
PAYLOAD_AT = ETHERNET_BYTES + _IP_HEADER.size + _UDP_HEADER.size


def is_to_port(frame: bytes, port: int) -> bool:
    return (
        frame[23:24] == bytes((_UDP,))
        and frame[12:15] == IPV4 + b"\x45"
        and frame[36:38] == port.to_bytes(2)
    )


def udp_frame(
    body: bytes,
    *,
    source: tuple[bytes, int],
    destination: tuple[bytes, int],
    destination_mac: bytes,
) -> bytes:
    """`source` and `destination` are each a packed IP address and a port."""
    datagram = _UDP_HEADER.pack(source[1], destination[1], _UDP_HEADER.size + len(body)) + body

    def ip_header(check: int) -> bytes:
        length = _IP_HEADER.size + len(datagram)
        return _IP_HEADER.pack(0x45, length, 64, _UDP, check, source[0], destination[0])

    return destination_mac + SERVER_MAC + IPV4 + ip_header(checksum(ip_header(0))) + datagram
