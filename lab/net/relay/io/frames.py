"""Forward the Ethernet frames that the netns switch diverts to the relay.

A diverted frame leaves through the interface `to.relay` instead of its switch port. A packet socket
on the peer, `at.relay`, receives it with the mark that identifies its path. When due, it is sent
unmarked through the original port.
"""

import asyncio
import contextlib
import socket
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.fabric.shaping import ports_of
from lab.net.links.link import Delivery
from lab.net.netns.plan import port_of
from lab.net.netns.relayed import mark
from lab.net.relay.faults import NetworkPath
from lab.net.relay.frames import VNET_HEADER, VnetHeader, classify
from lab.net.relay.io.switch import Switch
from lab.topology.constants import NETNS
from lab.topology.fabric_support import SETTINGS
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

CLASS_BY_PORT = {ports_of(kind, DEFAULT_PORTS): kind for kind in TrafficClass}


@dataclass(frozen=True, slots=True)
class Path:
    """A path between two hosts, with the socket that sends its frames on."""

    network_path: NetworkPath
    out: socket.socket
    address: tuple[str, int] | None = None
    """The device and the ethertype, unless the socket is bound to its device."""


@dataclass(frozen=True, slots=True)
class Frame:
    """A frame in flight, with its virtio_net_hdr."""

    vnet_header: bytes
    path: Path

    def on_delivery(self, content: bytes, delivery: Delivery) -> None:
        if delivery.flipped_bit is not None and VnetHeader.parse(self.vnet_header).needs_checksum:
            return  # a later checksum would hide the corruption; a real receiver would drop it
        with contextlib.suppress(OSError):  # the queue is full: drop it, as a switch would
            self.path.out.sendmsg([self.vnet_header, content], (), 0, self.path.address)


class FrameForwarder:
    """Forwards all diverted frames. Must run in the switch namespace."""

    def __init__(self, topology: "Topology", switch: Switch) -> None:
        self._topology, self._switch = topology, switch
        self._paths: dict[int, Path] = {}
        self._out_sockets: dict[str, socket.socket] = {}
        self._input: socket.socket | None = None

    def open(self) -> None:
        """Open the sockets and start diverting. Raises LabError if the kernel lacks support."""
        from lab.net.netns import redirect

        for network_path in self._switch.wires.paths():
            port = port_of(self._topology, network_path.receiver, network_path.network)
            if port not in self._out_sockets:
                self._out_sockets[port] = open_packet_socket()
                self._out_sockets[port].bind((port, 0))
            self._paths[mark(self._topology, network_path)] = Path(
                network_path, self._out_sockets[port]
            )
        redirect.create_veth_pair(TO_RELAY, AT_RELAY, MTU)
        self._input = open_packet_socket()
        self._input.bind((AT_RELAY, ETH_P_ALL))
        try:
            self._input.setsockopt(socket.SOL_SOCKET, SO_RCVMARK, 1)
        except OSError as exc:
            raise SETTINGS["delay"].kernel_refusal(NETNS, "no SO_RCVMARK") from exc
        asyncio.get_running_loop().add_reader(
            self._input, offer_frames, self._input, self._switch, self._find_path
        )
        redirect.divert(tuple(self._out_sockets), TO_RELAY)

    def close(self) -> None:
        if self._input is not None:
            asyncio.get_running_loop().remove_reader(self._input)
            self._input.close()
        for out in self._out_sockets.values():
            out.close()

    def _find_path(self, _frame: bytes, frame_mark: int) -> Path | None:
        return self._paths.get(frame_mark)


def offer_frames(
    source: socket.socket, switch: Switch, find_path: Callable[[bytes, int], Path | None]
) -> None:
    """Read the frames that wait in a packet socket. `find_path` gets each one and its mark."""
    for _ in range(READ_BATCH):
        try:
            data, ancillary, _, _ = source.recvmsg(FRAME_BYTES_MAX, 64)
        except BlockingIOError:
            break
        header = data[: VNET_HEADER.size]
        frame = data[VNET_HEADER.size :]
        path = find_path(frame, int.from_bytes(ancillary[0][2], "little") if ancillary else 0)
        if path is None:
            continue
        overhead = VnetHeader.parse(header).overhead_bytes(len(frame))
        kind = classify(frame, CLASS_BY_PORT)
        switch.wires.offer(
            path.network_path, frame, Frame(header, path), switch.now(), overhead, kind=kind
        )
    switch.deliver_due()


def open_packet_socket() -> socket.socket:
    """Open an unbound packet socket, with the largest buffers permitted."""
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    sock.setblocking(False)
    for force, fallback in ((SO_SNDBUFFORCE, socket.SO_SNDBUF), (SO_RCVBUFFORCE, socket.SO_RCVBUF)):
        try:
            sock.setsockopt(socket.SOL_SOCKET, force, BUFFER_BYTES)
        except PermissionError:  # in a user namespace
            sock.setsockopt(socket.SOL_SOCKET, fallback, BUFFER_BYTES)
    sock.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    return sock
