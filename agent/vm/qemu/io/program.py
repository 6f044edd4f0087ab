"""Tells the built-in guest its ports, and the program of its container image."""

import mmap
import os

from agent.vm.qemu.io.device import Device, DeviceContext
from linux_image.io.cache import LinuxImage, require_image
from linux_image.recipe import FILES_SCRIPT
from linux_image.runtime import files_archive, runtime_config
from protocol.errors import Refused
from protocol.io.kernel import memfd_create
from protocol.vm_switch import host_label

_PROGRAM = "opt/hvlab/program"
_FILES = "opt/hvlab/files"


class ProgramSettings(Device):
    """Numbers go on the kernel's command line, and the user's text into firmware files."""

    def __init__(self, context: DeviceContext) -> None:
        self._spec = context.config.spec
        self._host_name = host_label(context.config.name)
        self._fds: dict[str, int] = {}
        program = self._spec.program
        files = self._spec.program_files
        if program is None:
            return
        image = require_image()
        if "crun" not in image.packages or (files and not _unpacks_files(image)):
            raise Refused(
                f"The Linux guest image in {image.folder} is too old to run this container image: "
                "run hvlab image build --force."
            )
        self._add(_PROGRAM, runtime_config(program, self._host_name, files))
        if files:
            self._add(_FILES, files_archive(program, files))

    def _add(self, name: str, content: bytes) -> None:
        self._fds[name] = memfd_create("program")
        os.write(self._fds[name], content)

    def arguments(self) -> list[str]:
        words = []
        for name, fd in self._fds.items():
            words += ["-fw_cfg", f"name={name},file=/proc/self/fd/{fd}"]
        return words

    def kernel_arguments(self) -> list[str]:
        spec = self._spec
        words = []
        if spec.ports:
            words.append("hvlab_ports=" + ",".join(str(port.guest) for port in spec.ports))
        if spec.program is not None:
            words.append(f"hvlab_stop_signal={spec.program.stop_signal}")
            words.append(f"hvlab_name={self._host_name}")
            words.append("ipv6.disable=0")  # many servers fail if they cannot listen on [::]
            if spec.address:
                words.append(f"hvlab_dhcp={spec.address}")
        return words

    def child_fds(self) -> list[int]:
        return list(self._fds.values())

    def on_spawned(self) -> None:
        for fd in self._fds.values():
            os.close(fd)


def _unpacks_files(image: LinuxImage) -> bool:
    """An image that the user has named may have the scripts of an earlier release."""
    with image.initrd.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
        return data.find(FILES_SCRIPT.encode()) >= 0
