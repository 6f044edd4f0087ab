"""Opens a kernel or an initramfs that a user has named."""

import os
import stat
from pathlib import Path

from protocol.errors import Refused

_REMEDY = "it must be a readable file at that path on every node"


def open_boot_file(kind: str, path: Path) -> int:
    """Return a descriptor, which the caller must close. Raises `Refused`."""
    try:
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)  # a FIFO would block
    except OSError as error:
        raise Refused(f"Cannot open {kind} {str(path)!r} ({error.strerror}): {_REMEDY}.") from error
    if not stat.S_ISREG(os.fstat(fd).st_mode):
        os.close(fd)
        raise Refused(f"The {kind} {str(path)!r} is not a regular file: {_REMEDY}.")
    return fd


def check_boot_files(kernel: str | None, initrd: str | None) -> None:
    """Raise `Refused` unless those that are named can be opened."""
    for kind, path in (("kernel", kernel), ("initrd", initrd)):
        if path:
            os.close(open_boot_file(kind, Path(path)))
