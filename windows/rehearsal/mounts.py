"""The system calls for a mount namespace and its mounts. All functions raise OSError."""

import ctypes
import os
import re
import struct
from pathlib import Path

from protocol.io.private_network import CLONE_NEWNS, CLONE_NEWUSER, map_ids

_CLONE_FS = 0x200
_MS_BIND = 0x1000
_MS_REC = 0x4000
_MS_PRIVATE = 0x40000
_MNT_DETACH = 2
_SYS_MOUNT_SETATTR = 442
_MOUNT_ATTR_RDONLY = 1
_AT_FDCWD = -100
_AT_RECURSIVE = 0x8000

_libc = ctypes.CDLL(None, use_errno=True)


def enter_namespace() -> None:
    """Give this process mounts of its own. It keeps its ids, and must have a single thread."""
    user = os.geteuid()
    group = os.getegid()
    # Root needs no user namespace, in which it would lose access to the files of other users.
    if _libc.unshare(CLONE_NEWNS):
        _check(_libc.unshare(CLONE_NEWNS | CLONE_NEWUSER), "unshare")
        map_ids(f"{user} {user} 1", f"{group} {group} 1")
    _check(_libc.mount(None, b"/", None, _MS_REC | _MS_PRIVATE, None), "mount /")


def change_root_of_thread(root: Path) -> None:
    """Let this thread and the programs that it starts see `root` as `/`."""
    working_folder = Path.cwd()
    _check(_libc.unshare(_CLONE_FS), "unshare")
    os.chroot(root)
    os.chdir(working_folder)


def mount_points() -> set[Path]:
    lines = Path("/proc/self/mountinfo").read_bytes().splitlines()
    escaped = (line.split(b" ")[4] for line in lines)
    names = (re.sub(rb"\\(\d{3})", lambda code: bytes([int(code[1], 8)]), each) for each in escaped)
    return {Path(os.fsdecode(name)) for name in names}


def bind(source: Path, target: Path) -> None:
    """Show `source` at `target`, with the mounts below it. What is read-only stays so."""
    flags = _MS_BIND | _MS_REC
    _check(_libc.mount(bytes(source), bytes(target), None, flags, None), f"bind {source}")


def mount_tmpfs(target: Path) -> None:
    _check(_libc.mount(b"hvlab", bytes(target), b"tmpfs", 0, b"mode=700"), f"mount {target}")


def mount_overlay(lower: Path, upper: Path, work: Path, target: Path) -> None:
    """Show `lower` at `target`, and keep all changes in `upper`."""
    # Descriptors spare the paths all quoting.
    descriptors = []
    try:
        # Without `volatile`, unmounting would sync the whole file system of `upper`.
        options = "userxattr,volatile"
        for name, folder in (("lowerdir", lower), ("upperdir", upper), ("workdir", work)):
            descriptors.append(os.open(folder, os.O_PATH | os.O_DIRECTORY))
            options += f",{name}=/proc/self/fd/{descriptors[-1]}"
        _check(_libc.mount(b"hvlab", bytes(target), b"overlay", 0, options.encode()), "overlayfs")
    finally:
        for descriptor in descriptors:
            os.close(descriptor)


def detach(target: Path) -> None:
    _check(_libc.umount2(bytes(target), _MNT_DETACH), f"unmount {target}")


def make_all_read_only() -> None:
    _set_attributes(Path("/"), _AT_RECURSIVE, added=_MOUNT_ATTR_RDONLY, removed=0)


def make_writable(mount_point: Path) -> None:
    _set_attributes(mount_point, 0, added=0, removed=_MOUNT_ATTR_RDONLY)


def _set_attributes(mount_point: Path, flags: int, *, added: int, removed: int) -> None:
    attributes = struct.pack("4Q", added, removed, 0, 0)
    size = ctypes.c_size_t(len(attributes))
    path = bytes(mount_point)
    result = _libc.syscall(_SYS_MOUNT_SETATTR, _AT_FDCWD, path, flags, attributes, size)
    _check(result, f"mount_setattr {mount_point}")


def _check(result: int, action: str) -> None:
    if result:
        number = ctypes.get_errno()
        raise OSError(number, f"{action}: {os.strerror(number)}")
