"""The list of a Linux guest's devices."""

from agent.vm.qemu.io.device import Device, DeviceContext
from agent.vm.qemu.io.nic import NetworkAdapter
from agent.vm.qemu.io.serial import SerialPort


def create_devices(context: DeviceContext) -> list[Device]:
    """Create the devices. The list must depend on the VM's specification alone."""
    devices: list[Device] = [SerialPort(context), NetworkAdapter(context)]
    return devices
