"""QEMU's own migration to or from a socket, which carries the device state without the RAM."""

import socket

from agent.vm.qemu.device_state import STREAM_BYTES_MAX
from agent.vm.qemu.io.monitor import Monitor

_RECEIVE_BYTES = 256 << 10


class StateTransfer:
    """One save or load. Nothing here blocks. Newer releases of QEMU refuse a file."""

    def __init__(self, monitor: Monitor, command: str) -> None:
        """Send `command`, `migrate` or `migrate-incoming`. Raises OSError."""
        self.socket, theirs = socket.socketpair()
        with theirs:
            for sock in (self.socket, theirs):  # large buffers save waits in the pause
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, STREAM_BYTES_MAX)
            self.socket.setblocking(False)
            self.requests = (
                monitor.send("getfd", {"fdname": "state"}, theirs.fileno()),
                monitor.send(command, {"uri": "fd:state"}),
            )
        self.status = "setup"
        """The status of QEMU's latest MIGRATION event."""

        self.stream = bytearray()
        self.is_open = True
        self._monitor, self._is_cancelled = monitor, False

    @property
    def has_ended(self) -> bool:
        is_refused = bool(self.requests[-1].error)
        return is_refused or self.status in ("completed", "failed", "cancelled")

    def cancel(self) -> None:
        """Ask QEMU to end the transfer, unless it has ended. Idempotent."""
        if not (self.has_ended or self._is_cancelled):
            self._is_cancelled = True
            self._monitor.send("migrate_cancel")

    def receive(self) -> None:
        """Append what has arrived to `stream`."""
        try:
            while data := self.socket.recv(_RECEIVE_BYTES):
                self.stream += data
        except BlockingIOError:
            return
        self.is_open = False
