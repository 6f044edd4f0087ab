"""Run the `netns` fabric without root, inside a user namespace.

The user namespace owns a mount namespace with a private /run, and a network namespace that stands
in for the host and holds the lab's external interface. They last as long as any of the lab's
programs. Later commands join them, which only a single-threaded process can do.
"""

import ctypes
import os
from pathlib import Path

from lab.common.errors import LabError
from lab.process.home import LabRecord
from lab.process.namespaces import FOLDER
from lab.process.procfs import is_running
from protocol.io import private_network
from protocol.io.private_network import (
    CLONE_NEWNET,
    CLONE_NEWNS,
    CLONE_NEWUSER,
    enable_loopback,
    map_ids,
)

MS_REC, MS_PRIVATE = 0x4000, 0x40000
OUTSIDE = FOLDER / "outside"
"""The network namespace that stands in for the host."""

REMEDY = (
    f"{private_network.REMEDY}, start the lab as root without --rootless, or use --fabric loopback"
)


def create_user_namespace() -> None:
    """Make this process root in a new user namespace."""
    user, group = os.geteuid(), os.getegid()
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(CLONE_NEWUSER | CLONE_NEWNS | CLONE_NEWNET):
        raise _not_permitted(f"cannot create a user namespace ({os.strerror(ctypes.get_errno())})")
    try:
        map_ids(f"0 {user} 1", f"0 {group} 1")
    except OSError as exc:
        raise _not_permitted(f"cannot become root in a user namespace ({exc.strerror})") from exc
    _mount(libc, b"none", b"/", None, MS_REC | MS_PRIVATE)
    _mount(libc, b"hvlab", b"/run", b"tmpfs", 0)
    FOLDER.mkdir()
    if (resolver := Path("/etc/resolv.conf").resolve()).is_relative_to("/run"):
        resolver.parent.mkdir(parents=True, exist_ok=True)
        resolver.touch()  # a named client mounts its own over it
    from pyroute2 import netns

    netns.attach(OUTSIDE.name, "self")
    enable_loopback()  # the etcd members run in this namespace


def _not_permitted(problem: str) -> LabError:
    return LabError(f"{problem}: {REMEDY}")


def join(record: LabRecord) -> None:
    """Join the lab's namespaces if it is rootless and still running."""
    pid = next((process.pid for process in record.processes if is_running(process)), None)
    if pid is None or _shares_user_namespace(pid):
        return
    for kind, flag in (("user", CLONE_NEWUSER), ("mnt", CLONE_NEWNS)):
        _enter(Path(f"/proc/{pid}/ns/{kind}"), flag, record)
    _enter(OUTSIDE, CLONE_NEWNET, record)


def is_in_other_user_namespace(record: LabRecord) -> bool:
    """Return whether the lab runs in a different user namespace than this process."""
    return any(
        is_running(process) and not _shares_user_namespace(process.pid)
        for process in record.processes
    )


def _shares_user_namespace(pid: int) -> bool:
    try:
        return os.path.samestat(
            Path(f"/proc/{pid}/ns/user").stat(), Path("/proc/self/ns/user").stat()
        )
    except OSError:
        return True  # it has exited or belongs to another user: nothing to join


def _enter(path: Path, kind: int, record: LabRecord) -> None:
    file = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        if ctypes.CDLL(None, use_errno=True).setns(file, kind):
            raise LabError(
                f"cannot enter the namespaces of lab {record.name!r} "
                f"({os.strerror(ctypes.get_errno())}): run the command as the user who started "
                "the lab"
            )
    finally:
        os.close(file)


def _mount(libc: ctypes.CDLL, source: bytes, target: bytes, kind: bytes | None, flags: int) -> None:
    if libc.mount(source, target, kind, flags, None):
        raise _not_permitted(f"cannot mount {target.decode()} ({os.strerror(ctypes.get_errno())})")
