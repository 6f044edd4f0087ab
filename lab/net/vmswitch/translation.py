"""Leads the gateway's TCP connections to the guest's address on which their server listens.

The gateway knows only the inner address. A connection goes to the outer address first, so that a
server sees the address that its client has used. If the guest refuses it there, the SYN is sent
again to the inner address, and the gateway learns nothing of the first attempt.
"""

from lab.net.vmswitch.forwarding import (
    IP_SOURCE,
    IP_TARGET,
    RST,
    SYN,
    tcp_flags,
    transport_ports,
    with_address,
)
from lab.net.vmswitch.guest_addresses import GuestAddresses

Ports = tuple[int, ...]
"""The client's port and the guest's."""


class Translation:
    """The connections of one gateway."""

    def __init__(self, addresses: GuestAddresses) -> None:
        self._addresses = addresses
        self._outer = addresses.outer.packed
        self._inner = addresses.inner.packed
        self._unanswered: dict[Ports, bytes] = {}
        """The SYNs that have gone to the outer address, as the gateway sent them."""

        self._untranslated: set[Ports] = set()

    def to_guest(self, frame: bytes) -> bytes:
        flags = tcp_flags(frame)
        if flags is None or frame[IP_TARGET] != self._inner:
            return frame
        ports = transport_ports(frame)
        if flags & SYN and self._addresses.announces_outer:
            self._untranslated.discard(ports)
            self._unanswered[ports] = frame
        elif flags & SYN:
            self._untranslated.add(ports)
        if ports in self._untranslated:
            return frame
        return with_address(frame, IP_TARGET, self._outer)

    def take_retry(self, frame: bytes) -> bytes | None:
        """Return the SYN for the inner address, if the guest's `frame` refuses the outer one."""
        flags = tcp_flags(frame) if self._unanswered else None
        if flags is None or not flags & (SYN | RST) or frame[IP_SOURCE] != self._outer:
            return None
        ports = transport_ports(frame)[::-1]
        syn = self._unanswered.pop(ports, None)
        if syn is None or not flags & RST:
            return None
        self._untranslated.add(ports)
        return syn

    def to_gateway(self, frame: bytes) -> bytes:
        if frame[IP_SOURCE] != self._outer or tcp_flags(frame) is None:
            return frame
        return with_address(frame, IP_SOURCE, self._inner)
