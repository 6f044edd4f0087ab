"""The VM switch's link to the lab's clients."""

import asyncio
import contextlib
import socket
from collections.abc import Callable

from lab.net.vmswitch.forwarding import (
    ARP,
    IPV4,
)
from protocol.vm_switch import (
    PAYLOAD_BYTES_MAX,
)

READ_BATCH = 64


class Uplink:
    """A datagram socket that carries frames to and from the lab's clients."""

    def __init__(self, sock: socket.socket, deliver: Callable[[list[bytes]], None]) -> None:
        self._sock, self._deliver = sock, deliver
        sock.setblocking(False)
        asyncio.get_running_loop().add_reader(sock, self._on_readable)

    def send(self, frame: bytes) -> None:
        with contextlib.suppress(OSError):  # the queue is full: drop it, as any switch would
            self._sock.send(frame)

    def _on_readable(self) -> None:
        frames = []
        with contextlib.suppress(OSError):
            for _ in range(READ_BATCH):
                frames.append(self._sock.recv(PAYLOAD_BYTES_MAX))
        self._deliver([frame for frame in frames if frame[12:14] in (IPV4, ARP)])

    def close(self) -> None:
        asyncio.get_running_loop().remove_reader(self._sock)
        self._sock.close()
