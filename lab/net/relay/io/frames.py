"""Forward the Ethernet frames that the netns switch diverts to the relay.

A diverted frame leaves through the interface `to.relay` instead of its switch port. A packet socket
on the peer, `at.relay`, receives it with the mark that identifies its path. When due, it is sent
unmarked through the original port.
"""

import asyncio
import contextlib
import socket
from dataclasses import dataclass
from typing import TYPE_CHECKING

from lab.common.errors import LabError
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.links.link import Delivery
from lab.net.netns.plan import port_of
from lab.net.netns.relayed import mark
from lab.net.netns.shaping import ports_of
from lab.net.relay.faults import NetworkPath
from lab.net.relay.frames import VNET_HEADER, VnetHeader, classify
from lab.net.relay.io.switch import Switch
from lab.topology.networks import TrafficClass

if TYPE_CHECKING:
    from lab.topology.topology import Topology

TO_RELAY, AT_RELAY = "to.relay", "at.relay"
MTU = 65535
FRAME_BYTES_MAX = VNET_HEADER.size + MTU + 14
READ_BATCH = 64
"""The maximum number of frames to read before delivering those that are due."""

BUFFER_BYTES = 64 << 20
"""Large enough that frames are delayed rather than dropped while the relay is busy."""

ETH_P_ALL = 3
SOL_PACKET, PACKET_VNET_HDR = 263, 15
SO_SNDBUFFORCE, SO_RCVBUFFORCE, SO_RCVMARK = 32, 33, 75


@dataclass(frozen=True, slots=True)
class Path:
    """A path between two switch ports, with the socket of its output port."""

    network_path: NetworkPath
    out: socket.socket


@dataclass(frozen=True, slots=True)
class Frame:
    """A frame in flight, with its virtio_net_hdr."""

    vnet_header: bytes
    out: socket.socket

    def on_delivery(self, content: bytes, delivery: Delivery) -> None:
        if delivery.flipped_bit is not None and VnetHeader.parse(self.vnet_header).needs_checksum:
            return  # a later checksum would hide the corruption; a real receiver would drop it
        with contextlib.suppress(OSError):  # the queue is full: drop it, as a switch would
            self.out.sendmsg([self.vnet_header, content])


class FrameForwarder:
    """Forwards all diverted frames. Must run in the switch namespace."""

    def __init__(self, topology: "Topology", switch: Switch) -> None:
        self._topology, self._switch = topology, switch
        self._class_by_port = {ports_of(kind, DEFAULT_PORTS): kind for kind in TrafficClass}
        self._paths: dict[int, Path] = {}
        self._out_sockets: dict[str, socket.socket] = {}
        self._input: socket.socket | None = None

    def open(self) -> None:
        """Open the sockets and start diverting. Raises LabError if the kernel lacks support."""
        from lab.net.netns import redirect

        for network_path in self._switch.wires.paths():
            port = port_of(self._topology, network_path.receiver, network_path.network)
            if port not in self._out_sockets:
                self._out_sockets[port] = _open_packet_socket(
                    port, 0, SO_SNDBUFFORCE, socket.SO_SNDBUF
                )
            self._paths[mark(self._topology, network_path)] = Path(
                network_path, self._out_sockets[port]
            )
        redirect.create_veth_pair(TO_RELAY, AT_RELAY, MTU)
        self._input = _open_packet_socket(AT_RELAY, ETH_P_ALL, SO_RCVBUFFORCE, socket.SO_RCVBUF)
        try:
            self._input.setsockopt(socket.SOL_SOCKET, SO_RCVMARK, 1)
        except OSError as exc:
            raise LabError(
                "this kernel does not report packet marks (SO_RCVMARK): delays on the netns "
                "fabric need Linux 5.19; use --fabric loopback"
            ) from exc
        asyncio.get_running_loop().add_reader(self._input, self._on_readable)
        redirect.divert(tuple(self._out_sockets), TO_RELAY)

    def close(self) -> None:
        if self._input is not None:
            asyncio.get_running_loop().remove_reader(self._input)
            self._input.close()
        for out in self._out_sockets.values():
            out.close()

    def _on_readable(self) -> None:
        assert self._input is not None
        wires, now = self._switch.wires, self._switch.now
        for _ in range(READ_BATCH):
            try:
                data, ancillary, _, _ = self._input.recvmsg(FRAME_BYTES_MAX, 64)
            except BlockingIOError:
                break
            path = self._paths.get(int.from_bytes(ancillary[0][2], "little")) if ancillary else None
            if path is None:
                continue
            header, frame = data[: VNET_HEADER.size], data[VNET_HEADER.size :]
            overhead, kind = (
                VnetHeader.parse(header).overhead_bytes(len(frame)),
                classify(frame, self._class_by_port),
            )
            wires.offer(
                path.network_path, frame, Frame(header, path.out), now(), overhead, kind=kind
            )
        self._switch.deliver_due()


def _open_packet_socket(interface: str, protocol: int, force: int, fallback: int) -> socket.socket:
    """Open a packet socket on an interface, with the largest buffer permitted."""
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    sock.setblocking(False)
    try:
        sock.setsockopt(socket.SOL_SOCKET, force, BUFFER_BYTES)
    except PermissionError:  # in a user namespace
        sock.setsockopt(socket.SOL_SOCKET, fallback, BUFFER_BYTES)
    sock.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    sock.bind((interface, protocol))
    return sock
