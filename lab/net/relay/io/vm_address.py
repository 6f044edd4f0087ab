"""A VM's address on the relay, which terminates its clients' TCP connections."""

import asyncio
import contextlib
import socket
from functools import partial
from ipaddress import IPv4Address
from typing import TYPE_CHECKING, cast

from agent.network.io.adapter import DATAGRAM_BYTES_MAX
from agent.network.tcp_state import ECHO_PORT
from lab.net.relay.io.streams import RESET
from lab.net.relay.ports import Port
from protocol.errors import BadFrame
from protocol.guest_ports import SERVICE_WORKLOAD_FORWARDS, avoid_host_ports
from protocol.io.clock import boottime
from protocol.io.owner_gate import VmGate
from protocol.io.port_holders import find_holder
from protocol.messages import Datagram, TunnelData, TunnelOpen
from protocol.proxy_stream import WINDOW_BYTES

if TYPE_CHECKING:
    from lab.net.relay.io.vm_ports import AdapterTunnel

DETACHED_TIMEOUT_S = 60.0
"""Clients are reset after the VM has been detached this long. A migration may pause it for 30 s."""

BACKLOG = 512


class ClientLink(asyncio.Protocol):
    """One client's connection to a port of the VM."""

    def __init__(self, vm: "VmAddress", port: int) -> None:
        self._vm, self._port = vm, port
        self._is_full = self._is_reading_paused = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._number = self._vm.port.add_client(self._port)
        self._end = self._vm.port.ends[self._number]
        self._vm.links[self._number] = self

    def data_received(self, data: bytes) -> None:
        self._end.write(data)
        if self._end.room_bytes <= 0:
            self._is_reading_paused = True
            self._transport.pause_reading()
        self._vm.flush_client(self._number)

    def eof_received(self) -> bool:
        self._end.write_eof()
        self._vm.flush_client(self._number)
        return True  # half-close: the client may still be reading

    def connection_lost(self, exc: Exception | None) -> None:
        self._end.close()
        self._vm.links.pop(self._number, None)
        self._vm.flush_client(self._number)

    def pause_writing(self) -> None:
        self._is_full = True

    def resume_writing(self) -> None:
        self._is_full = False
        self.pump()
        self._vm.flush_client(self._number)

    def pump(self) -> None:
        """Write pending data to the client, and resume reading if the window has room."""
        if self._transport.is_closing():
            return
        if self._is_reading_paused and self._end.room_bytes > 0:
            self._is_reading_paused = False
            self._transport.resume_reading()
        while not self._is_full and (data := self._end.read(WINDOW_BYTES)) is not None:
            if not data:
                self._transport.close()
                return
            self._transport.write(data)

    def reset(self) -> None:
        """Reset the connection, unless it is already closing gracefully."""
        if self._transport.is_closing():
            return
        sock = self._transport.get_extra_info("socket")
        with contextlib.suppress(OSError):  # already closed
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
        self._transport.abort()


class RejectConnection(asyncio.Protocol):
    """Aborts a connection that exceeds the client limit."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        cast(asyncio.Transport, transport).abort()


class VmAddress:
    """A VM's address: its clients and the tunnel to its adapter, if one is attached."""

    def __init__(self, address: str) -> None:
        self.port = Port()
        self.links: dict[int, ClientLink] = {}
        self._address = address
        self._gate = VmGate()
        self._tunnel: AdapterTunnel | None = None
        self._detached_timer: asyncio.TimerHandle | None = None
        self._servers: list[asyncio.Task[asyncio.Server]] = []
        self._datagrams: socket.socket | None = None

    def plug(self, tunnel: "AdapterTunnel", plug: TunnelOpen) -> None:
        """Attach an adapter in place of the previous one.

        Raises BadFrame if it is rejected, and OSError if the address cannot be bound.
        """
        if reason := self.port.rejection_reason(plug, boottime()):
            raise BadFrame(f"adapter rejected for {self._address}: {reason}")
        if self._tunnel is not None:
            self._tunnel.abort()
        if self._detached_timer is not None:
            self._detached_timer.cancel()
        self._listen()
        self._tunnel = tunnel
        answer, lost = self.port.plug(plug)
        tunnel.send(answer)
        for client in lost:
            if client in self.links:
                self.links[client].reset()

    def _listen(self) -> None:
        if self._servers:
            return
        loop = asyncio.get_running_loop()
        forwards = avoid_host_ports(self._address, SERVICE_WORKLOAD_FORWARDS.values(), find_holder)
        client_ports = {forward.guest: forward.client for forward in forwards}
        with contextlib.ExitStack() as opened:
            listeners = {
                port: opened.enter_context(
                    socket.create_server((self._address, client_port), backlog=BACKLOG)
                )
                for port, client_port in client_ports.items()
            }
            datagrams = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
            opened.enter_context(datagrams).bind((self._address, client_ports[ECHO_PORT]))
            opened.pop_all()
        for port, sock in listeners.items():
            # Connections inherit this. Without it, a client that pipelines requests gets each reply
            # only with its next request.
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            factory = self._gate.guard(partial(self._link, port))
            serving = loop.create_server(factory, sock=sock, backlog=BACKLOG)
            self._servers.append(loop.create_task(serving))
        self._datagrams = datagrams
        loop.add_reader(datagrams, self._on_client_datagram, datagrams)

    def _link(self, port: int) -> asyncio.Protocol:
        return RejectConnection() if self.port.is_full else ClientLink(self, port)

    def _on_client_datagram(self, datagrams: socket.socket) -> None:
        """Forward one datagram to the guest, or drop it if no adapter is attached."""
        with contextlib.suppress(OSError):
            data, (host, port) = datagrams.recvfrom(DATAGRAM_BYTES_MAX)
            if self._tunnel is not None:
                self._tunnel.send_datagram(Datagram(host, port, data))

    def on_guest_datagram(self, datagram: Datagram) -> None:
        """Forward a datagram from the guest."""
        if self._datagrams is not None:
            with contextlib.suppress(OSError, OverflowError, ValueError):  # datagrams may be lost
                host = str(IPv4Address(datagram.host))  # reject names, to avoid a DNS lookup
                self._datagrams.sendto(datagram.data, (host, datagram.port))

    def on_unplugged(self, tunnel: "AdapterTunnel") -> None:
        """Detach the tunnel. Clients wait up to `DETACHED_TIMEOUT_S` for the next one."""
        if tunnel is self._tunnel:
            self._tunnel = None
            self.port.unplug()
            loop = asyncio.get_running_loop()
            self._detached_timer = loop.call_later(DETACHED_TIMEOUT_S, self.close)

    def on_message(self, message: TunnelData) -> None:
        self.port.on_message(message)
        if message.client in self.links:
            self.links[message.client].pump()

    def flush_client(self, client: int) -> None:
        """Send a client's pending messages to the guest."""
        self.port.mark_pending(client)
        self.flush()

    def flush(self) -> None:
        if self._tunnel is not None:
            self._tunnel.send(*self.port.pending_messages())

    def close(self) -> None:
        """Stop listening and reset all clients."""
        if self._detached_timer is not None:
            self._detached_timer.cancel()
        for serving in self._servers:
            serving.add_done_callback(lambda done: done.result().close())
        self._servers.clear()
        if self._datagrams is not None:
            asyncio.get_running_loop().remove_reader(self._datagrams)
            self._datagrams.close()
            self._datagrams = None
        for link in tuple(self.links.values()):
            link.reset()
        self.port.ends.clear()
