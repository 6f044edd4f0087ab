"""Tells the built-in guest its ports, and the program of its container image."""

import os

from agent.vm.qemu.io.device import Device, DeviceContext
from linux_image.io.cache import require_image
from linux_image.runtime import runtime_config
from protocol.errors import Refused
from protocol.io.kernel import memfd_create
from protocol.vm_switch import host_label


class ProgramSettings(Device):
    """Numbers go on the kernel's command line, and the user's text into a firmware file."""

    def __init__(self, context: DeviceContext) -> None:
        self._spec = context.config.spec
        self._fds: list[int] = []
        if self._spec.program is None:
            return
        if "crun" not in (image := require_image()).packages:
            raise Refused(
                f"The Linux guest image in {image.folder} is too old to run a container image: "
                "run hvlab image build --force."
            )
        fd = memfd_create("program")
        os.write(fd, runtime_config(self._spec.program, host_label(context.config.name)))
        self._fds.append(fd)

    def arguments(self) -> list[str]:
        if not self._fds:
            return []
        return ["-fw_cfg", f"name=opt/hvlab/program,file=/proc/self/fd/{self._fds[0]}"]

    def kernel_arguments(self) -> list[str]:
        spec = self._spec
        words = []
        if spec.ports:
            words.append("hvlab_ports=" + ",".join(str(port.guest) for port in spec.ports))
        if spec.program is not None:
            words.append(f"hvlab_stop_signal={spec.program.stop_signal}")
            words.append("ipv6.disable=0")  # many servers fail if they cannot listen on [::]
            if spec.address:
                words.append("hvlab_dhcp=1")
        return words

    def child_fds(self) -> list[int]:
        return self._fds

    def on_spawned(self) -> None:
        for fd in self._fds:
            os.close(fd)
