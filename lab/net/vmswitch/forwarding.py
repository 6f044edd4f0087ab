"""Decides which of a guest's Ethernet frames the VM switch forwards."""

import struct
from collections.abc import Collection
from ipaddress import IPv4Address, IPv4Network

IPV4, ARP = b"\x08\x00", b"\x08\x06"
BROADCAST = b"\xff" * 6
ETHERNET_BYTES = 14
_IP_DESTINATION = struct.Struct(">30xI")
_TCP, SYN, RST, _RST_ACK = 6, 0x02, 0x04, 0x14
_ICMP = 1
_NETWORK_UNREACHABLE = b"\3\0"
_QUOTED_BYTES = 68
"""An ICMP error quotes at least the longest IP header and 8 more bytes."""

_UDP = 17
_FRAGMENT_OFFSET_MASK = 0x1FFF
IP_SOURCE = slice(26, 30)
IP_TARGET = slice(30, 34)
_IP_CHECKSUM_AT = 24
_ARP_TARGET = slice(38, 42)
_IP_HEADER, _TCP_HEADER = struct.Struct(">BxH4xBBH8s"), struct.Struct(">HHIIBB2xH2x")


def is_group(mac: bytes) -> bool:
    """Return whether `mac` is a broadcast or multicast address."""
    return bool(mac[0] & 1)


def is_syn(frame: bytes) -> bool:
    """Return whether `frame` is a TCP segment with the SYN flag."""
    return bool((tcp_flags(frame) or 0) & SYN)


def tcp_flags(frame: bytes) -> int | None:
    """Return the flags of a TCP segment, or None for any other frame."""
    if len(frame) < _IP_DESTINATION.size or frame[12:14] != IPV4 or frame[23] != _TCP:
        return None
    flags_at = _tcp_offset(frame) + 13
    return frame[flags_at] if len(frame) > flags_at else None


def _tcp_offset(frame: bytes) -> int:
    return ETHERNET_BYTES + 4 * (frame[ETHERNET_BYTES] & 0xF)


def source_port(syn: bytes) -> int:
    return int.from_bytes(syn[_tcp_offset(syn) :][:2])


def transport_ports(frame: bytes) -> tuple[int, ...]:
    """Return the source and destination ports, if the frame has a TCP or UDP header."""
    if len(frame) < _IP_DESTINATION.size or frame[12:14] != IPV4 or frame[23] not in (_TCP, _UDP):
        return ()
    is_later_fragment = int.from_bytes(frame[20:22]) & _FRAGMENT_OFFSET_MASK
    offset = _tcp_offset(frame)
    if is_later_fragment or len(frame) < offset + 4:
        return ()
    return struct.unpack_from(">HH", frame, offset)


def target_of(frame: bytes) -> IPv4Address | None:
    """Return the destination of an IPv4 packet, or the address that an ARP packet is meant for."""
    place = {IPV4: IP_TARGET, ARP: _ARP_TARGET}.get(frame[12:14])
    return IPv4Address(frame[place]) if place and len(frame) >= place.stop else None


def concerns(frame: bytes, addresses: Collection[IPv4Address] | None) -> bool:
    """Return whether a frame matters to its receiver, whose `addresses` may be unknown.

    An ARP request for another address does not, nor do the IPv6 announcements of an idle guest.
    """
    if not is_group(frame[:6]) or frame[12:14] == IPV4:
        return True
    return frame[12:14] == ARP and (addresses is None or target_of(frame) in addresses)


def refusal_of(syn: bytes) -> bytes:
    """Return the RST with which a host answers an unwanted SYN, or SYN and ACK."""
    source, destination, sequence, acknowledged = struct.unpack_from(">HHII", syn, _tcp_offset(syn))
    return tcp_frame(
        macs=syn[6:12] + syn[:6],
        addresses=syn[30:34] + syn[26:30],
        ports=(destination, source),
        numbers=(acknowledged, (sequence + 1) % 2**32),
        flags=_RST_ACK,
    )


def tcp_frame(
    *, macs: bytes, addresses: bytes, ports: tuple[int, int], numbers: tuple[int, int], flags: int
) -> bytes:
    """Return a segment without data. Each pair is in the order of its header."""
    ip = (0x45, _IP_HEADER.size + _TCP_HEADER.size, 64, _TCP)
    tcp = (*ports, *numbers, 0x50, flags)
    pseudo_header = addresses + bytes((0, _TCP, 0, _TCP_HEADER.size))
    return (
        (macs + IPV4)
        + _IP_HEADER.pack(*ip, checksum(_IP_HEADER.pack(*ip, 0, addresses)), addresses)
        + _TCP_HEADER.pack(*tcp, checksum(pseudo_header + _TCP_HEADER.pack(*tcp, 0)))
    )


def with_address(segment: bytes, place: slice, address: bytes) -> bytes:
    """Return a TCP segment with another `IP_SOURCE` or `IP_TARGET`, and its checksums adjusted."""
    changed = bytearray(segment)
    changed[place] = address
    difference = int.from_bytes(segment[place]) - int.from_bytes(address)
    for at in (_IP_CHECKSUM_AT, _tcp_offset(segment) + 16):
        adjusted = (int.from_bytes(segment[at : at + 2]) + difference) % 0xFFFF
        changed[at : at + 2] = adjusted.to_bytes(2)
    return bytes(changed)


def unreachable_reply(frame: bytes, router: IPv4Address) -> bytes | None:
    """Return the ICMP error of a router that has no route for `frame`, if it would send one."""
    if frame[12:14] != IPV4 or len(frame) < _IP_DESTINATION.size or is_group(frame[:6]):
        return None
    quoted = frame[ETHERNET_BYTES:][:_QUOTED_BYTES].ljust(_QUOTED_BYTES, b"\0")
    check = checksum(_NETWORK_UNREACHABLE + quoted)
    message = _NETWORK_UNREACHABLE + check.to_bytes(2) + bytes(4) + quoted
    ip = (0x45, _IP_HEADER.size + len(message), 64, _ICMP)
    addresses = router.packed + frame[IP_SOURCE]
    header = _IP_HEADER.pack(*ip, checksum(_IP_HEADER.pack(*ip, 0, addresses)), addresses)
    return frame[6:12] + frame[:6] + IPV4 + header + message


def checksum(data: bytes) -> int:
    """Return the Internet checksum of an even number of bytes."""
    # The ones' complement sum of 16-bit words is the remainder modulo 0xFFFF.
    return -int.from_bytes(data) % 0xFFFF


def may_forward(frame: bytes, mac: bytes, subnet: IPv4Network) -> bool:
    """Return whether the guest with the address `mac` may send `frame` to the uplink.

    Only ARP and IPv4 for the guest's own subnet pass, so that no host of the lab can route a
    guest's packets further. A foreign source address would divert another host's traffic.
    """
    if len(frame) < _IP_DESTINATION.size or frame[6:12] != mac:
        return False
    if frame[12:14] != IPV4:
        return frame[12:14] == ARP
    destination: int = _IP_DESTINATION.unpack_from(frame)[0]
    return destination & int(subnet.netmask) == int(subnet.network_address)
