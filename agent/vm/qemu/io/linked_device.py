"""The base of the devices that are connected to the lab's VM switch."""

import socket
from collections.abc import Callable, Mapping

from agent.network.io.switch_link import GuestIdentity, SwitchLink
from agent.vm.qemu.io.device import Device, DeviceContext
from protocol.vm_switch import PLAIN_PLUG, Plug, vm_identity


class LinkedDevice(Device):
    """A device whose host side is a `SwitchLink`. Without `connect`, it is unplugged."""

    def __init__(
        self,
        context: DeviceContext,
        kind: socket.SocketKind,
        connect: Callable[[], socket.socket] | None,
        on_output: Callable[[bytes], None] = lambda _: None,
        plug: Plug = PLAIN_PLUG,
    ) -> None:
        config = context.config
        switch = config.vm_switch
        guest = GuestIdentity(
            address=config.spec.address,
            vm=config.name,
            node="" if switch is None else switch.node,
            is_boot=config.boot,
            plug=plug,
            forwards=tuple(config.spec.forwards.values()),
            identity=vm_identity(config.spec.folder or config.name, config.spec.seed),
        )

        is_adapter = kind == socket.SOCK_DGRAM
        self._link = SwitchLink(kind, guest, context, connect, on_output, sends_identity=is_adapter)
        self.qemu_fd = self._link.qemu_end.fileno()
        """QEMU's end of the link.

        The descriptor stays open in this process too, so that input which QEMU has not read can be
        taken back.
        """

    def child_fds(self) -> list[int]:
        return [self.qemu_fd]

    def watched(self) -> Mapping[int, int]:
        return self._link.watched()

    def service(self, ready: Mapping[int, int]) -> None:
        self._link.service(ready)

    def quiesce(self) -> bool:
        self._link.quiesce()
        return True

    def on_stopped(self) -> None:
        self._link.detach()

    def resume(self) -> None:
        self._link.resume()
