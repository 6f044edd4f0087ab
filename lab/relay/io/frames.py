"""Frames that the kernel hands over on their way between two ports of the switch, and takes back.

Instead of by the switch's port they leave by the interface `to.relay`, whose other end is
`at.relay`; there a socket hears them, with the mark that says between whom they travel. What is due
goes out by the port that it was meant for, without a mark, and so to the host.
"""

import asyncio
import contextlib
import socket
from dataclasses import dataclass
from typing import TYPE_CHECKING

from lab.errors import LabError
from lab.fabric.layout import USUAL_PORTS
from lab.links.link import Delivery
from lab.netns.detours import mark
from lab.netns.plan import port_of
from lab.netns.shaping import ports_of
from lab.relay.faults import Way
from lab.relay.frames import ABOUT, About, kind_of
from lab.relay.io.switch import Switch
from lab.topology.networks import TrafficClass

if TYPE_CHECKING:
    from lab.topology.topology import Topology

TO_RELAY, AT_RELAY = "to.relay", "at.relay"
MTU = 65535
FRAME_BYTES_MAX = ABOUT.size + MTU + 14
AT_ONCE = 64
"""So many are read before those that are due go out."""

BUFFER_BYTES = 64 << 20
"""What comes while the relay has no time is late then, and not lost."""

ETH_P_ALL = 3
SOL_PACKET, PACKET_VNET_HDR = 263, 15
SO_SNDBUFFORCE, SO_RCVBUFFORCE, SO_RCVMARK = 32, 33, 75


@dataclass(frozen=True, slots=True)
class Path:
    """Between two ports of the switch."""

    way: Way
    out: socket.socket


@dataclass(frozen=True, slots=True)
class Frame:
    """One on its way, with what the kernel says about it."""

    words: bytes
    out: socket.socket

    def arrived(self, content: bytes, delivery: Delivery) -> None:
        if delivery.flipped_bit is not None and About.of(self.words).is_unsummed:
            return  # its checksum would be made behind the flaw; on a wire it tells the receiver
        with contextlib.suppress(OSError):  # its queue is full, as that of a switch may be
            self.out.sendmsg([self.words, content])


class Frames:
    """All that takes the detour, in the namespace of the switch that we are in."""

    def __init__(self, topology: "Topology", switch: Switch) -> None:
        self._topology, self._switch = topology, switch
        self._told = {ports_of(kind, USUAL_PORTS): kind for kind in TrafficClass}
        self._paths: dict[int, Path] = {}
        self._outs: dict[str, socket.socket] = {}
        self._ear: socket.socket | None = None

    def open(self) -> None:
        """LabError if this kernel has no such detour."""
        from lab.netns import diverting

        for way in self._switch.wires.ways():
            port = port_of(self._topology, way.receiver, way.network)
            if port not in self._outs:
                self._outs[port] = _packets(port, 0, SO_SNDBUFFORCE, socket.SO_SNDBUF)
            self._paths[mark(self._topology, way)] = Path(way, self._outs[port])
        diverting.pair(TO_RELAY, AT_RELAY, MTU)
        self._ear = _packets(AT_RELAY, ETH_P_ALL, SO_RCVBUFFORCE, socket.SO_RCVBUF)
        try:
            self._ear.setsockopt(socket.SOL_SOCKET, SO_RCVMARK, 1)
        except OSError as exc:
            raise LabError(
                "this kernel does not say from where a frame comes: delays on the fabric netns "
                "need Linux 5.19; use --fabric loopback"
            ) from exc
        asyncio.get_running_loop().add_reader(self._ear, self._hear)
        diverting.divert(tuple(self._outs), TO_RELAY)

    def close(self) -> None:
        if self._ear is not None:
            asyncio.get_running_loop().remove_reader(self._ear)
            self._ear.close()
        for out in self._outs.values():
            out.close()

    def _hear(self) -> None:
        assert self._ear is not None
        wires, now = self._switch.wires, self._switch.now
        for _ in range(AT_ONCE):
            try:
                heard, words, _, _ = self._ear.recvmsg(FRAME_BYTES_MAX, 64)
            except BlockingIOError:
                break
            path = self._paths.get(int.from_bytes(words[0][2], "little")) if words else None
            if path is None:
                continue
            about, frame = heard[: ABOUT.size], heard[ABOUT.size :]
            more, kind = About.of(about).more_bytes(len(frame)), kind_of(frame, self._told)
            wires.offer(path.way, frame, Frame(about, path.out), now(), more, kind=kind)
        self._switch.look()


def _packets(interface: str, protocol: int, force: int, usual: int) -> socket.socket:
    """A socket for whole frames of one interface, with as much room as we may have."""
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    sock.setblocking(False)
    try:
        sock.setsockopt(socket.SOL_SOCKET, force, BUFFER_BYTES)
    except PermissionError:  # in a user namespace
        sock.setsockopt(socket.SOL_SOCKET, usual, BUFFER_BYTES)
    sock.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    sock.bind((interface, protocol))
    return sock
