"""The guest's network adapter."""

import socket
from functools import partial

from agent.network.io.proxy_adapter import find_tunnel
from agent.network.io.switch_link import connect_tunnel
from agent.vm.qemu.io.device import DeviceContext
from agent.vm.qemu.io.linked_device import LinkedDevice
from protocol.vm_switch import mac_address

_NO_ADDRESS = "0.0.0.1"


class NetworkAdapter(LinkedDevice):
    """A virtio adapter whose frames go through a tunnel on the node's client network."""

    def __init__(self, context: DeviceContext) -> None:
        switch, address = context.config.vm_switch, context.config.spec.address
        tunnel = None if switch is None else find_tunnel(switch.tunnels, address)
        connect = None if tunnel is None else partial(connect_tunnel, tunnel)
        super().__init__(context, socket.SOCK_DGRAM, connect)
        self._mac = mac_address(address or _NO_ADDRESS).hex(":")

    def arguments(self) -> list[str]:
        return [
            *("-netdev", f"dgram,id=net,local.type=fd,local.str={self.qemu_fd}"),
            *("-device", f"virtio-net-pci,netdev=net,addr=0x3,romfile=,mac={self._mac}"),
        ]

    def quiesce(self) -> bool:
        """Wait until QEMU has read every frame: one that it reads after `stop` is not saved."""
        return self._link.quiesce()
