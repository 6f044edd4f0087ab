"""A client's link to the VM switch, which carries the frames of its adapter."""

import contextlib
import select
import socket
from pathlib import Path

from lab.net.fabric.client_registry import RunningClient
from lab.net.fabric.switch_config import socket_path
from lab.net.named_clients.adapter import Adapter
from lab.net.vmswitch.forwarding import ARP, IPV4
from protocol.io.unix_path import short_path
from protocol.vm_switch import (
    PAYLOAD_BYTES_MAX,
    Attach,
    ClientOf,
    Data,
    Guests,
    MessageReader,
    Renew,
    encode,
)

ATTACH_TIMEOUT_S = 30.0
FOR_EVER_S = 2.0**40
"""A client has no second copy, and so no lease."""

READ_BATCH = 64
ACKNOWLEDGE_EVERY = 128
"""The switch keeps each frame until it is acknowledged, and drops further ones after 4,096."""


def connect(switch_folder: Path) -> socket.socket:
    """Raises FileNotFoundError or ConnectionError if no switch runs."""
    with contextlib.ExitStack() as opened, short_path(socket_path(switch_folder)) as path:
        sock = opened.enter_context(socket.socket(socket.AF_UNIX))
        sock.connect(path)
        opened.pop_all()
    return sock


class SwitchLink:
    """All methods block, and raise ConnectionError if the switch has closed the link."""

    def __init__(self, sock: socket.socket, adapter: Adapter, *, is_beside_lab: bool) -> None:
        self._sock = sock
        self._adapter = adapter
        self._is_beside_lab = is_beside_lab
        self._messages = MessageReader()
        self._is_attached = False
        self._received = 0
        self._acknowledged = 0

    def attach(self, client: RunningClient, greeting: ClientOf) -> None:
        attach = Attach(
            address=client.address,
            vm=client.name,
            node="",
            epoch=0,
            until_s=FOR_EVER_S,
            is_boot=True,
            forwards=(),
            identity=client.identity,
        )
        self._sock.settimeout(ATTACH_TIMEOUT_S)
        self._sock.sendall(encode(greeting) + encode(attach))
        while not self._is_attached:
            self._receive()
        self._sock.settimeout(None)

    def carry_frames(self, lifeline: int) -> None:
        """Return when the descriptor `lifeline` becomes readable."""
        poll = select.poll()
        for descriptor in (self._sock.fileno(), self._adapter.frames.fileno(), lifeline):
            poll.register(descriptor, select.POLLIN)
        while lifeline not in (ready := dict(poll.poll())):
            if self._sock.fileno() in ready:
                self._receive()
            self._send()

    def _receive(self) -> None:
        if not (data := self._sock.recv(1 << 18)):
            raise ConnectionResetError
        for message in self._messages.feed(data):
            match message:
                case Data(frame):
                    self._received += 1
                    with contextlib.suppress(OSError):  # too long, or the queue is full
                        self._adapter.frames.send(frame)
                case Guests(forwarded_ports) if self._is_beside_lab:
                    self._adapter.route_to_guests(dict(forwarded_ports))
                case Attach():
                    self._is_attached = True

    def _send(self) -> None:
        messages = []
        if self._received >= self._acknowledged + ACKNOWLEDGE_EVERY:
            messages.append(encode(Renew(FOR_EVER_S, self._received)))
            self._acknowledged = self._received
        with contextlib.suppress(BlockingIOError):
            for _ in range(READ_BATCH):
                frame = self._adapter.frames.recv(PAYLOAD_BYTES_MAX)
                if frame[12:14] in (IPV4, ARP):
                    messages.append(encode(Data(frame)))
        if messages:
            self._sock.sendall(b"".join(messages))
