"""The port of a named client: a program of the user with an adapter of its own."""

from ipaddress import IPv4Address

from lab.net.vmswitch import dns
from lab.net.vmswitch.faults import CLIENTS, Station
from lab.net.vmswitch.io.adapter import AdapterPort
from protocol.vm_switch import CLIENT_NAME_SERVER, Guests, encode

_NAME_SERVER = IPv4Address(CLIENT_NAME_SERVER)


class ClientPort(AdapterPort):
    """Like the port of a guest that runs on no node, and has no gateway."""

    def on_output(self, payload: bytes) -> None:
        if not dns.is_query(payload, _NAME_SERVER):
            super().on_output(payload)
        elif reply := dns.reply_to(payload, self._segment.look_up, self._segment.name_of):
            self.deliver([reply])

    def on_detached(self) -> None:
        if self._segment.ports[self._address, 0] is self:  # or a VM has taken the address
            self._segment.unregister(self._address)

    def offer(self, payload: bytes) -> None:
        if self._worker is not None:
            super().offer(payload)

    def announce(self, guests: Guests) -> None:
        if self._worker is not None and not self._worker.is_closing():
            self._worker.write(encode(guests))

    def _network_towards(self, other: Station) -> str:
        return super()._network_towards(CLIENTS)

    def _open_gateway(self) -> None:
        pass
