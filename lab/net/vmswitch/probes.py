"""The frames of a half-open probe, which shows whether a guest's port listens.

The switch sends a SYN, and resets the connection before it is complete. So no program accepts it.
"""

from ipaddress import IPv4Address

from lab.net.vmswitch.forwarding import ARP, SYN, is_syn, refusal_of, tcp_frame
from lab.net.vmswitch.udp import SERVER_MAC

PROBE_PORTS = range(1024, 65536)
_ARP_FOR_IPV4 = b"\0\1\x08\0\6\4"
_ARP_REQUEST = b"\0\1"
_ARP_REPLY = b"\0\2"


def probe_frame(
    *, source: tuple[IPv4Address, int], destination: tuple[IPv4Address, int], destination_mac: bytes
) -> bytes:
    return tcp_frame(
        macs=destination_mac + SERVER_MAC,
        addresses=source[0].packed + destination[0].packed,
        ports=(source[1], destination[1]),
        numbers=(0, 0),
        flags=SYN,
    )


def arp_request(*, source: IPv4Address, target: IPv4Address, target_mac: bytes) -> bytes:
    header = target_mac + SERVER_MAC + ARP + _ARP_FOR_IPV4 + _ARP_REQUEST
    return header + SERVER_MAC + source.packed + bytes(6) + target.packed


def answered_address(frame: bytes) -> IPv4Address | None:
    """Return the address for which an ARP reply answers, or None for any other frame."""
    is_reply = frame[12:14] == ARP and frame[20:22] == _ARP_REPLY and len(frame) >= 32
    return IPv4Address(frame[28:32]) if is_reply else None


def answer_to_guest(frame: bytes) -> bytes | None:
    """Return the answer to a guest's frame for the probes' address, if it needs one."""
    if is_syn(frame) and len(frame) >= 54:
        return refusal_of(frame)
    if frame[12:14] != ARP or frame[20:22] != _ARP_REQUEST:
        return None
    asker = frame[22:32]  # its MAC and IP address
    asked_for = frame[38:42]
    return frame[6:12] + SERVER_MAC + frame[12:20] + _ARP_REPLY + SERVER_MAC + asked_for + asker
