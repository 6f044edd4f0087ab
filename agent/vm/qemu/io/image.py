"""Finds the kernel and the initramfs that a Linux guest boots."""

from pathlib import Path

from protocol.errors import Refused
from protocol.names import LinuxGuest


def boot_files(guest: LinuxGuest) -> tuple[Path, Path | None]:
    """Return the kernel, and the initramfs if there is one."""
    if not guest.kernel:
        raise Refused("The VM has no kernel: create it with --kernel.")
    return Path(guest.kernel), Path(guest.initrd) if guest.initrd else None
