"""The guest's serial console."""

import socket

from agent.network.io.switch_link import SwitchStarter
from agent.vm.qemu.io.device import DeviceContext
from agent.vm.qemu.io.linked_device import LinkedDevice


class SerialPort(LinkedDevice):
    """The first serial port. Its link is a UNIX socket, which network faults do not affect."""

    def __init__(self, context: DeviceContext) -> None:
        switch, has_address = context.config.vm_switch, bool(context.config.spec.address)
        connect = SwitchStarter(switch).connect if switch is not None and has_address else None
        super().__init__(context, socket.SOCK_STREAM, connect, context.console.feed)

    def arguments(self) -> list[str]:
        return ["-chardev", f"socket,id=serial,fd={self.qemu_fd}", "-serial", "chardev:serial"]
