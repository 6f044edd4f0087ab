"""Moves a process into a network of its own, as an ordinary user. All functions raise OSError."""

import ctypes
import fcntl
import os
import socket
import struct
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path

CLONE_NEWNS = 0x00020000
CLONE_NEWUTS = 0x04000000
CLONE_NEWUSER = 0x10000000
CLONE_NEWNET = 0x40000000
CAP_NET_ADMIN, CAP_NET_RAW, CAP_SYS_CHROOT, CAP_SYS_ADMIN = 12, 13, 18, 21

REMEDY = (
    "allow unprivileged user namespaces (on Ubuntu, with the sysctl "
    "kernel.apparmor_restrict_unprivileged_userns=0)"
)

_MS_BIND, _MS_REC, _MS_SLAVE = 0x1000, 0x4000, 0x80000
_MNT_DETACH = 2
_SIOCSIFFLAGS, _IFF_UP = 0x8914, 0x1
_CAPABILITY_VERSION_3 = 0x20080522
_PR_SET_KEEPCAPS = 8
_PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE = 47, 2
_ETC = Path("/etc")
_HOST_ETC = ".host"
_NAME_CACHE_SOCKET = Path("/var/run/nscd/socket")

_libc = ctypes.CDLL(None, use_errno=True)


def enter_namespaces(kinds: int) -> bool:
    """Create namespaces of these kinds, with a network. Return whether that took a user namespace.

    The process keeps its ids. For a user namespace, it must have a single thread.
    """
    user, group = os.geteuid(), os.getegid()
    # Root needs no user namespace, in which it would lose access to the files of other users.
    needs_user_namespace = bool(_libc.unshare(kinds | CLONE_NEWNET))
    if needs_user_namespace:
        _check(_libc.unshare(kinds | CLONE_NEWNET | CLONE_NEWUSER))
        map_ids(f"{user} {user} 1", f"{group} {group} 1")
    enable_loopback()
    return needs_user_namespace


def map_ids(users: str, groups: str) -> None:
    """Write the id maps of the user namespace that this process has just created."""
    for file, content in (("setgroups", "deny"), ("uid_map", users), ("gid_map", groups)):
        try:
            Path("/proc/self", file).write_text(content, encoding="ascii")
        except OSError as error:  # that of a write has no file name
            raise OSError(error.errno, f"{file}: {error.strerror}") from error


def enable_loopback() -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        fcntl.ioctl(sock, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))


def use_name_server(server: str, own_address: str) -> None:
    """Let only `server` resolve names. The process must have a mount namespace of its own."""
    _check(_libc.mount(None, b"/", None, _MS_REC | _MS_SLAVE, None))  # or the host would see it
    files = {
        "resolv.conf": f"nameserver {server}\n",
        "hosts": f"127.0.0.1 localhost\n{own_address} {socket.gethostname()}\n",
    }
    # systemd-resolved, Avahi and nscd answer through sockets, which no namespace hides.
    if (switch := _ETC / "nsswitch.conf").exists():
        lines = switch.read_text(encoding="utf-8").splitlines()
        others = [line for line in lines if not line.startswith("hosts:")]
        files[switch.name] = "\n".join([*others, "hosts: files dns", ""])
    _replace_in_etc(files)
    if _NAME_CACHE_SOCKET.exists():
        _bind(Path(os.devnull), _NAME_CACHE_SOCKET)


def _replace_in_etc(files: Mapping[str, str]) -> None:
    """Put a tmpfs on /etc that has these files, and refers to the host's for all others.

    A mount on a single file would not last: Linux drops it when the host renames another file to
    that name, as systemd-resolved and NetworkManager do at each change of a network.
    """
    with tempfile.TemporaryDirectory() as name:
        own = Path(name)
        _check(_libc.mount(b"hvlab", os.fsencode(own), b"tmpfs", 0, b"mode=755"), name)
        try:
            (own / _HOST_ETC).mkdir()
            _bind(_ETC, own / _HOST_ETC)
            for entry in _ETC.iterdir():
                if entry.name not in (*files, _HOST_ETC):
                    _refer_to(entry, own / entry.name)
            for file, text in files.items():
                (own / file).write_text(text, encoding="utf-8")
                (own / file).chmod(0o444)
            _bind(own, _ETC)
        finally:
            _libc.umount2(os.fsencode(own), _MNT_DETACH)


def _refer_to(original: Path, reference: Path) -> None:
    """A folder is mounted, so that the relative links in it keep their meaning."""
    if original.is_symlink():
        reference.symlink_to(original.readlink())
    elif original.is_dir():
        reference.mkdir()
        _bind(original, reference)
    else:
        reference.symlink_to(Path(_HOST_ETC, original.name))


def _bind(source: Path, target: Path) -> None:
    flags = _MS_BIND | _MS_REC
    _check(_libc.mount(os.fsencode(source), os.fsencode(target), None, flags, None), str(target))


def become_user(user: int, group: int) -> None:
    """Change root's ids. Follow up with `keep_capabilities`."""
    _check(_libc.prctl(_PR_SET_KEEPCAPS, 1, 0, 0, 0))
    os.setgid(group)
    os.setuid(user)


def keep_capabilities(numbers: Iterable[int]) -> None:
    """Drop all other capabilities, and let the programs that this thread starts have these."""
    numbers = tuple(numbers)
    mask = sum(1 << number for number in numbers)
    header = ctypes.create_string_buffer(struct.pack("Ii", _CAPABILITY_VERSION_3, 0))
    effective_permitted_inheritable = struct.pack("III12x", mask, mask, mask)
    _check(_libc.capset(header, effective_permitted_inheritable))
    for number in numbers:
        _check(_libc.prctl(_PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, number, 0, 0))


def _check(result: int, path: str | None = None) -> None:
    if result:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), path)
