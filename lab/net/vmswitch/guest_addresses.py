"""Finds out which of its two addresses a guest on the loopback fabric announces.

Every guest answers at the inner address 10.127.B.C, which the machine would route to its real
network. So the built-in image shows its programs only the outer address 127.A.B.C, which clients
use. A custom kernel does not, nor does a guest that an early release has saved: its servers may be
bound to the inner address, and it may drop all packets of 127/8.

A resumed guest sends no DHCP request, so the switch asks by ARP. A guest that announces the outer
address also answers for 127.A.B.0. The request for the inner address follows, and every guest
answers that, so no timeout is needed.
"""

from ipaddress import IPv4Address, IPv4Network

from lab.net.vmswitch.probes import answered_address, arp_request
from protocol.vm_switch import guest_address


class GuestAddresses:
    """The addresses of the VM at `address`. On other fabrics, the two are the same."""

    def __init__(self, address: str) -> None:
        self.outer = IPv4Address(address)
        self.inner = guest_address(address)
        self.announces_outer: bool | None = None
        """None until the guest has shown it."""

        self._marker = IPv4Network(f"{address}/24", strict=False).network_address
        self._is_asking = False

    @property
    def announced(self) -> IPv4Address:
        """A guest that is still booting counts as one with the built-in image."""
        return self.inner if self.announces_outer is False else self.outer

    @property
    def reachable(self) -> tuple[IPv4Address, ...]:
        """The addresses at which to look for a server, in order."""
        return (self.outer, self.inner) if self.announces_outer else (self.inner,)

    def on_attached(self, *, is_boot: bool) -> None:
        """Ask again, because the guest may have been restored from an older checkpoint."""
        self._is_asking = self.outer != self.inner
        if is_boot:
            self.announces_outer = None

    def on_dhcp_request(self, *, wants_outer: bool) -> None:
        if self._is_asking:
            self.announces_outer = wants_outer

    def questions(self, source: IPv4Address, mac: bytes) -> list[bytes]:
        """Return the frames to send to the guest, or none if it has answered."""
        targets = (self._marker, self.inner) if self._is_asking else ()
        return [arp_request(source=source, target=target, target_mac=mac) for target in targets]

    def on_reply(self, frame: bytes) -> None:
        """Take note of a frame that the guest has sent to the source of the questions."""
        address = answered_address(frame)
        if address == self._marker:
            self.announces_outer = True
            self._is_asking = False
        elif address == self.inner and self._is_asking:
            self.announces_outer = False
            self._is_asking = False
