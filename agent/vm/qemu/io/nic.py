"""The guest's network adapter."""

import socket
from functools import partial

from agent.network.io.proxy_adapter import find_tunnel
from agent.network.io.switch_link import connect_tunnel
from agent.vm.qemu.io.device import DeviceContext
from agent.vm.qemu.io.linked_device import LinkedDevice
from protocol.vm_switch import mac_address

_NO_ADDRESS = "0.0.0.1"


def adapter_arguments(frames_fd: int, mac: bytes) -> list[str]:
    """Return QEMU's options for an adapter whose frames go over a datagram socket."""
    return [
        *("-netdev", f"dgram,id=net,local.type=fd,local.str={frames_fd}"),
        *("-device", f"virtio-net-pci,netdev=net,addr=0x3,romfile=,mac={mac.hex(':')}"),
    ]


class NetworkAdapter(LinkedDevice):
    """A virtio adapter whose frames go through a tunnel on the node's client network."""

    def __init__(self, context: DeviceContext) -> None:
        switch, address = context.config.vm_switch, context.config.spec.address
        tunnel = None if switch is None else find_tunnel(switch.tunnels, address)
        connect = None if tunnel is None else partial(connect_tunnel, tunnel)
        super().__init__(context, socket.SOCK_DGRAM, connect)
        self._mac = mac_address(address or _NO_ADDRESS)

    def arguments(self) -> list[str]:
        return adapter_arguments(self.qemu_fd, self._mac)
