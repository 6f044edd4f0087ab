"""The list of a Linux guest's devices."""

import socket
from collections.abc import Mapping
from pathlib import Path

from agent.network.io.switch_link import SwitchStarter
from agent.vm.qemu.io.console_log import ConsoleLog
from agent.vm.qemu.io.device import Device, DeviceContext
from agent.vm.qemu.io.disk import Disks
from agent.vm.qemu.io.dvd import DvdDrives
from agent.vm.qemu.io.linked_device import LinkedDevice
from agent.vm.qemu.io.nic import NetworkAdapter
from agent.vm.qemu.io.program import ProgramSettings
from agent.vm.qemu.program_output import BOOTED, RESTORED
from protocol.advice import advise
from protocol.errors import Refused
from protocol.names import VmName
from protocol.vm_settings.adapter_list import adapters_of


class SerialPort(LinkedDevice):
    """The first serial port. Its link is a UNIX socket, which network faults do not affect."""

    def __init__(self, context: DeviceContext) -> None:
        switch, has_address = context.config.vm_switch, bool(context.config.spec.address)
        connect = SwitchStarter(switch).connect if switch is not None and has_address else None
        super().__init__(context, socket.SOCK_STREAM, connect, self._on_output)
        self._context = context
        self._log: ConsoleLog | None = None
        config = context.config
        if switch is not None:
            vm_folder = config.spec.folder_of(VmName(config.name))
            self._log = ConsoleLog(Path(switch.socket).parent, vm_folder, config.spec.seed)
            if not config.is_incoming:
                self._log.add(BOOTED if config.boot else RESTORED)

    def _on_output(self, output: bytes) -> None:
        self._context.console.feed(output)
        if self._log is not None:
            self._log.add(output)

    def service(self, ready: Mapping[int, int]) -> None:
        super().service(ready)
        self._flush_log()

    def on_stopped(self) -> None:
        super().on_stopped()
        self._flush_log()

    def _flush_log(self) -> None:
        if self._log is not None and self._context.has_lease():
            self._log.flush()

    def arguments(self) -> list[str]:
        return ["-chardev", f"socket,id=serial,fd={self.qemu_fd}", "-serial", "chardev:serial"]


def create_devices(context: DeviceContext) -> list[Device]:
    """Create the devices. The list must depend on the VM's specification alone."""
    count = len(adapters_of(context.config.spec))
    adapters = [NetworkAdapter(context, index) for index in range(count)]
    devices: list[Device] = [SerialPort(context), *adapters, ProgramSettings(context)]
    guest, ring = context.config.spec.guest, context.shared.ring
    if ring is not None:
        devices.append(Disks(context, ring))
    elif guest is not None and guest.boot == "disk":
        command = advise("vm add-disk", context.config.name, "SIZE")
        raise Refused(f"The VM boots from its disk, but has none: add one with `{command}`.")
    if context.config.spec.dvds:
        devices.append(DvdDrives(context))
    return devices
