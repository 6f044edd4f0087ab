"""Decides which of a guest's Ethernet frames the VM switch forwards."""

import struct
from ipaddress import IPv4Network

IPV4, ARP = b"\x08\x00", b"\x08\x06"
BROADCAST = b"\xff" * 6
ETHERNET_BYTES = 14
_IP_DESTINATION = struct.Struct(">30xI")
_TCP, _SYN = 6, 0x02


def is_group(mac: bytes) -> bool:
    """Return whether `mac` is a broadcast or multicast address."""
    return bool(mac[0] & 1)


def is_syn(frame: bytes) -> bool:
    """Return whether `frame` is a TCP segment with the SYN flag."""
    if len(frame) < _IP_DESTINATION.size or frame[12:14] != IPV4 or frame[23] != _TCP:
        return False
    flags_at = ETHERNET_BYTES + 4 * (frame[ETHERNET_BYTES] & 0xF) + 13
    return len(frame) > flags_at and bool(frame[flags_at] & _SYN)


def may_forward(frame: bytes, mac: bytes, subnet: IPv4Network) -> bool:
    """Return whether the guest with the address `mac` may send `frame`.

    Only ARP and IPv4 for the guest's own subnet pass, so that no host of the lab can route a
    guest's packets further. A foreign source address would divert another host's traffic.
    """
    if len(frame) < _IP_DESTINATION.size or frame[6:12] != mac:
        return False
    if frame[12:14] != IPV4:
        return frame[12:14] == ARP
    destination: int = _IP_DESTINATION.unpack_from(frame)[0]
    return destination & int(subnet.netmask) == int(subnet.network_address)
