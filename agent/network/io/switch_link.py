"""A worker's link to the lab's VM switch, for one device of a Linux guest.

It moves data between the switch and a socket pair whose other end is QEMU's. Nothing leaves
without a valid lease. When the guest is paused, input that QEMU has not read goes back to the
switch, which delivers it wherever the guest continues.
"""

import contextlib
import select
import socket
import subprocess
import time
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Protocol

from agent.network.io.adapter import LIFETIME_MAX_S, RENEW_INTERVAL_S
from agent.network.io.proxy_adapter import TunnelConfig
from protocol.errors import ProtocolError
from protocol.guest_ports import BUILT_IN_FORWARDS, Forward
from protocol.io.clock import boottime
from protocol.io.unix_path import short_path
from protocol.names import Epoch
from protocol.vm_switch import (
    PAYLOAD_BYTES_MAX,
    PLAIN_PLUG,
    Attach,
    Data,
    Detach,
    MessageReader,
    Plug,
    Renew,
    SwitchMessage,
    Unread,
    encode,
)

BUFFER_BYTES = 1 << 20
"""Output is dropped once this much is waiting for the switch."""

_BATCH = 64
_ACK_EVERY = 128
_RETRY_S = 0.1
_STALL_TIMEOUT_MS = 4000
"""A stalled tunnel is replaced, because TCP's backoff would outlast the fault that stalled it."""


@dataclass(frozen=True, slots=True)
class VmSwitchConfig:
    """How `node` reaches the VM switch. `command`, if any, starts it unless it is running."""

    node: str
    socket: str
    command: tuple[str, ...]
    tunnels: tuple[TunnelConfig, ...]

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> "VmSwitchConfig":
        """Raises KeyError or TypeError for invalid data."""
        tunnels = tuple(TunnelConfig(**tunnel) for tunnel in data["tunnels"])
        return cls(data["node"], data["socket"], tuple(data["command"]), tunnels)


class Lease(Protocol):
    """The guest's permission to run."""

    @property
    def epoch(self) -> Epoch: ...

    def has_lease(self) -> bool: ...

    def lease_left_s(self) -> float: ...


def connect_tunnel(tunnel: TunnelConfig) -> socket.socket:
    """Start to connect the tunnel for frames, without blocking. Raises OSError."""
    with contextlib.ExitStack() as cleanup:
        sock = cleanup.enter_context(socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK))
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _STALL_TIMEOUT_MS)
        sock.bind((tunnel.local_address, 0))
        with contextlib.suppress(BlockingIOError):
            sock.connect((tunnel.relay_address, tunnel.port))
        cleanup.pop_all()
    return sock


def connect_console(path: Path) -> socket.socket:
    """Connect to the switch's UNIX socket. Raises OSError if it is not running."""
    with contextlib.ExitStack() as cleanup:
        kind = socket.SOCK_STREAM | socket.SOCK_NONBLOCK
        sock = cleanup.enter_context(socket.socket(socket.AF_UNIX, kind))
        with short_path(path) as address:
            sock.connect(address)
        cleanup.pop_all()
    return sock


class SwitchStarter:
    """Connects to the switch's UNIX socket, and starts the switch if nothing listens there.

    Labs without Linux guests thus have no switch, and one that was killed comes back.
    """

    START_INTERVAL_S = 3.0

    def __init__(self, config: VmSwitchConfig) -> None:
        self._config = config
        self._launcher: subprocess.Popen[bytes] | None = None
        self._next_start_s = 0.0

    def connect(self) -> socket.socket:
        """Raises OSError until the switch listens."""
        is_launching = self._launcher is not None and self._launcher.poll() is None
        try:
            return connect_console(Path(self._config.socket))
        except (FileNotFoundError, ConnectionRefusedError):
            if self._config.command and not is_launching and time.monotonic() >= self._next_start_s:
                self._next_start_s = time.monotonic() + self.START_INTERVAL_S
                self._launcher = subprocess.Popen(self._config.command, stdin=subprocess.DEVNULL)
            raise


@dataclass(frozen=True, slots=True)
class GuestIdentity:
    """What the switch is told about the guest. `is_boot` is false if it continues from a state."""

    address: str
    vm: str
    node: str
    is_boot: bool
    plug: Plug = PLAIN_PLUG
    forwards: tuple[Forward, ...] = BUILT_IN_FORWARDS
    identity: str = ""


class SwitchLink:
    """Forwards between QEMU and the switch. No method blocks.

    `kind` is SOCK_DGRAM for frames and SOCK_STREAM for a console. `on_output` sees everything that
    the guest sends, even if it is not forwarded.
    """

    def __init__(
        self,
        kind: socket.SocketKind,
        guest: GuestIdentity,
        lease: Lease,
        connect: Callable[[], socket.socket] | None,
        on_output: Callable[[bytes], None] = lambda _: None,
        *,
        sends_identity: bool = False,
    ) -> None:
        self._guest, self._lease = guest, lease
        self._connect, self._on_output = connect, on_output
        self._sends_identity = sends_identity
        self._ours, self.qemu_end = socket.socketpair(socket.AF_UNIX, kind)
        self._ours.setblocking(False)
        for end in (self._ours, self.qemu_end):
            end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, BUFFER_BYTES)
        self._switch: socket.socket | None = None
        self._reader = MessageReader()
        self._is_boot = guest.is_boot
        self._is_running = self._is_feeding = False
        self._attachment: Attach | None = None
        self._is_confirmed = False
        """Whether the switch has echoed `_attachment`. It sends earlier input again."""

        self._input: deque[bytes] = deque()
        self._output = bytearray()
        """Messages of the guest that wait for a lease or for the switch."""

        self._sending = bytearray()
        """Bytes that belong to the current connection."""

        self._received = self._acknowledged = 0
        self._retry_at = self._renew_at = 0.0

    @property
    def is_attached(self) -> bool:
        """Whether the switch has admitted the guest."""
        return self._is_confirmed

    def close(self) -> None:
        self._disconnect()
        self._ours.close()
        self.qemu_end.close()

    def watched(self) -> dict[int, int]:
        """Return the poll events to wait for, by descriptor."""
        may_feed = self._is_feeding and self._lease.has_lease()
        writes = select.POLLOUT if self._input and may_feed else 0
        events = {self._ours.fileno(): select.POLLIN | writes}
        if self._switch is not None:
            reads = 0 if self._input else select.POLLIN
            writes = select.POLLOUT if self._sending else 0
            if reads or writes:
                events[self._switch.fileno()] = reads | writes
        return events

    def service(self, ready: Mapping[int, int]) -> None:
        """Move the data that is ready, and keep the connection and its lease current."""
        if self._ours.fileno() in ready:
            self._read_guest()
        if self._switch is None:
            self._reconnect()
        elif self._switch.fileno() in ready:
            self._read_switch()
        if self._is_running and self._lease.has_lease():
            self._feed_guest()
            self._forward()
        self._send()

    def resume(self) -> None:
        """Attach to the switch, which then sends what it has held."""
        self._is_running = self._is_feeding = True
        self.service({})

    def replug(self, plug: Plug) -> bool:
        """Attach with other settings, and return whether no frame can pass with the old ones."""
        if plug != self._guest.plug:
            self._guest = replace(self._guest, plug=plug)
            if self._attachment is not None:
                self._queue(Detach(self._received))
                self._input.clear()
                self._attachment, self._is_confirmed = None, False
                self.service({})
        return self._attachment is None or self._is_confirmed

    def quiesce(self) -> None:
        """Stop feeding QEMU, and take back what it has not read yet.

        Call it before QEMU is stopped: a frame that it read afterwards would not be saved.
        """
        self._is_feeding = False
        unread = []
        with contextlib.suppress(BlockingIOError):
            while True:
                unread.append(self.qemu_end.recv(PAYLOAD_BYTES_MAX, socket.MSG_DONTWAIT))
        self._input.extendleft(reversed(unread))

    def detach(self) -> None:
        """Forward the stopped guest's last output, and return its unread input to the switch."""
        while self._read_guest():
            pass
        if self._lease.has_lease():
            self._forward()
        self._is_running = self._is_feeding = False
        if self._attachment is None:
            return
        self._queue(*map(Unread, self._input), Detach(self._received))
        self._input.clear()
        self._attachment, self._is_confirmed = None, False
        self._send()

    def _read_guest(self) -> bool:
        """Read a batch of the guest's output, and return whether more may be waiting."""
        for _ in range(_BATCH):
            try:
                payload = self._ours.recv(PAYLOAD_BYTES_MAX)
            except BlockingIOError:
                return False
            self._on_output(payload)
            if self._connect is not None and len(self._output) + len(self._sending) < BUFFER_BYTES:
                self._output += encode(Data(payload))
        return True

    def _feed_guest(self) -> None:
        while self._input and self._is_feeding:
            try:
                sent = self._ours.send(self._input[0])
            except BlockingIOError:
                return
            if rest := self._input.popleft()[sent:]:
                self._input.appendleft(rest)

    def _forward(self) -> None:
        """Attach or renew if that is due, then queue the guest's output. Needs a valid lease."""
        if self._switch is None:
            return
        now = time.monotonic()
        if self._attachment is None:
            guest, epoch = self._guest, int(self._lease.epoch)
            self._attachment = Attach(
                address=guest.address,
                vm=guest.vm,
                node=guest.node,
                epoch=epoch,
                until_s=self._lease_end_s(),
                is_boot=self._is_boot,
                plug=guest.plug,
                forwards=guest.forwards,
                identity=guest.identity if self._sends_identity else "",
            )
            self._queue(self._attachment)
            self._received = self._acknowledged = 0
            self._renew_at = now + RENEW_INTERVAL_S
        elif now >= self._renew_at or self._received >= self._acknowledged + _ACK_EVERY:
            self._queue(Renew(self._lease_end_s(), self._received))
            self._renew_at, self._acknowledged = now + RENEW_INTERVAL_S, self._received
        if self._is_confirmed or not self._is_boot:  # a booting guest's switch may not be up yet
            self._sending += self._output
            self._output.clear()

    def _lease_end_s(self) -> float:
        return boottime() + min(self._lease.lease_left_s(), LIFETIME_MAX_S)

    def _queue(self, *messages: SwitchMessage) -> None:
        self._sending += b"".join(map(encode, messages))

    def _read_switch(self) -> None:
        assert self._switch is not None
        try:
            data = self._switch.recv(BUFFER_BYTES // 4)
            for message in self._reader.feed(data):
                self._on_message(message)
        except BlockingIOError:
            return
        except (OSError, ProtocolError):
            data = b""
        if not data:
            self._disconnect()

    def _on_message(self, message: SwitchMessage) -> None:
        if isinstance(message, Data):
            if self._is_confirmed:
                self._input.append(message.payload)
                self._received += 1
        elif message == self._attachment:
            self._is_confirmed, self._is_boot = True, False

    def _send(self) -> None:
        if self._sending and self._switch is not None:
            try:
                del self._sending[: self._switch.send(self._sending)]
            except BlockingIOError:
                pass
            except OSError:
                self._disconnect()

    def _reconnect(self) -> None:
        """Connect ahead of time, so that attaching in the blackout takes no handshake."""
        if self._connect is not None and time.monotonic() >= self._retry_at:
            self._retry_at = time.monotonic() + _RETRY_S
            with contextlib.suppress(OSError):
                self._switch = self._connect()

    def _disconnect(self) -> None:
        if self._switch is not None:
            self._switch.close()
        self._switch, self._reader = None, MessageReader()
        self._attachment, self._is_confirmed = None, False
        self._sending.clear()
