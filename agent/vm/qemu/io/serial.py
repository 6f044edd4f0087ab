"""The guest's serial console."""

import contextlib
import select
import socket
from collections.abc import Mapping

from agent.vm.qemu.io.device import Device, DeviceContext

_RECEIVE_BYTES = 65536


class SerialPort(Device):
    """Reads the guest's first serial port."""

    def __init__(self, context: DeviceContext) -> None:
        self._context = context
        self._ours, self._theirs = socket.socketpair()
        self._ours.setblocking(False)

    def arguments(self) -> list[str]:
        chardev = f"socket,id=serial,fd={self._theirs.fileno()}"
        return ["-chardev", chardev, "-serial", "chardev:serial"]

    def child_fds(self) -> list[int]:
        return [self._theirs.fileno()]

    def on_spawned(self) -> None:
        self._theirs.close()

    def watched(self) -> Mapping[int, int]:
        return {self._ours.fileno(): select.POLLIN}

    def service(self, ready: Mapping[int, int]) -> None:
        if self._ours.fileno() in ready:
            with contextlib.suppress(BlockingIOError, ConnectionError):
                self._context.console.feed(self._ours.recv(_RECEIVE_BYTES))
