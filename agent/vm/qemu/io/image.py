"""Finds the kernel and the initramfs that a Linux guest boots."""

from pathlib import Path
from typing import NamedTuple

from linux_image.io.cache import require_image
from protocol.names import LinuxGuest


class BootFiles(NamedTuple):
    """What QEMU loads, and the kernel arguments that go with it. No kernel: the firmware boots."""

    kernel: Path | None
    initrd: Path | None
    arguments: str = ""


def boot_files(guest: LinuxGuest) -> BootFiles:
    """Return the guest's files, building the built-in image if necessary. Raises ClusterError."""
    if guest.boot == "disk":
        return BootFiles(None, None)
    initrd = Path(guest.initrd) if guest.initrd else None
    if guest.kernel:
        return BootFiles(Path(guest.kernel), initrd)
    image = require_image()
    return BootFiles(image.kernel, initrd or image.initrd, image.append)
