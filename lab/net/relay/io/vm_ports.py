"""The relay's virtual switch, to which VM adapters attach through proxy tunnels."""

import asyncio
import contextlib
from ipaddress import IPv4Address, IPv4Network
from typing import cast

from lab.net.fabric.layout import VmNetwork
from lab.net.relay.io.vm_address import BACKLOG, VmAddress
from protocol.codec import encode_frame
from protocol.errors import BadFrame, ProtocolError
from protocol.framing import FrameReader
from protocol.io.clock import boottime
from protocol.io.owner_gate import OwnerGate
from protocol.messages import Datagram, Message, TunnelData, TunnelOpen, TunnelRenew

BUFFERED_BYTES_MAX = 1 << 20
"""Datagrams for the guest are dropped once this many bytes are buffered."""


class AdapterTunnel(asyncio.Protocol):
    """The relay's end of the tunnel to one VM adapter."""

    def __init__(self, ports: "VmPorts") -> None:
        self._ports = ports
        self._vm: VmAddress | None = None
        self._reader = FrameReader()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._ports.tunnels.add(self)

    def data_received(self, data: bytes) -> None:
        try:
            for message in self._reader.feed(data):
                self._handle(message)
        except (ProtocolError, OSError):
            self.abort()
        else:
            if self._vm is not None:
                self._vm.flush()

    def _handle(self, message: Message) -> None:
        match message:
            case TunnelOpen() if self._vm is None:
                vm = self._ports.get_address(message.address)
                vm.plug(self, message)
                self._vm = vm
            case TunnelRenew(until_s) if self._vm is not None:
                self._vm.port.renew(until_s)
            case TunnelData() if self._vm is not None and self._vm.port.has_valid_lease(boottime()):
                self._vm.on_message(message)
            case Datagram() if self._vm is not None and self._vm.port.has_valid_lease(boottime()):
                self._vm.on_guest_datagram(message)
            case _:
                raise BadFrame(f"unexpected {type(message).__name__} message for the relay")

    def send(self, *messages: Message) -> None:
        if messages and not self._transport.is_closing():
            self._transport.write(b"".join(map(encode_frame, messages)))

    def send_datagram(self, datagram: Datagram) -> None:
        if self._transport.get_write_buffer_size() < BUFFERED_BYTES_MAX:
            self.send(datagram)

    def abort(self) -> None:
        """Abort the tunnel and ignore anything else that it sends."""
        self._transport.abort()
        self._detach()

    def connection_lost(self, exc: Exception | None) -> None:
        self._ports.tunnels.discard(self)
        self._detach()

    def _detach(self) -> None:
        if self._vm is not None:
            self._vm.on_unplugged(self)
            self._vm = None


class VmPorts:
    """The virtual switch for the VMs of one network."""

    def __init__(self, network: VmNetwork) -> None:
        self._subnet = IPv4Network(network.subnet)
        self._at = network.behind, network.port
        self._gate = OwnerGate([IPv4Network(address) for address in network.workers])
        self._vms: dict[str, VmAddress] = {}
        self._server: asyncio.Server | None = None
        self.tunnels: set[AdapterTunnel] = set()

    async def open(self) -> None:
        """Start listening. Raises OSError if the address cannot be bound."""
        loop = asyncio.get_running_loop()
        self._server = await loop.create_server(
            self._gate.guard(lambda: AdapterTunnel(self)), *self._at, backlog=BACKLOG
        )

    def get_address(self, address: str) -> VmAddress:
        """Return the state of a VM address. Raises BadFrame if it is outside the subnet."""
        with contextlib.suppress(ValueError):
            if IPv4Address(address) in self._subnet:
                return self._vms.setdefault(address, VmAddress(address))
        raise BadFrame(f"{address[:40]!r} is not a VM address in {self._subnet}")

    async def close(self) -> None:
        if self._server is not None:
            self._server.close()
        for tunnel in tuple(self.tunnels):
            tunnel.abort()
        for vm in self._vms.values():
            vm.close()
