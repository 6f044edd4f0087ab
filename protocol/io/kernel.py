"""Linux system calls through ctypes.

`os` and `signal` provide these only if Python was built against a recent C library, which conda
builds may not be.
"""

import ctypes
import os
import signal
import socket
import struct

_CLOSE_ON_EXEC = 1
_SET_PARENT_DEATH_SIGNAL = 1
_SEND_SIGNAL, _OPEN, _GET_FD = 424, 434, 438
"""System call numbers, identical on all architectures."""

_libc = ctypes.CDLL(None, use_errno=True)


def memfd_create(name: str) -> int:
    """Create an anonymous in-memory file with close-on-exec set."""
    label = name.encode()[:249].decode(errors="ignore").encode()  # the kernel's limit
    return _check_result(_libc.memfd_create(label, _CLOSE_ON_EXEC))


def pidfd_open(pid: int) -> int:
    """Open a process handle that is safe against pid reuse and becomes readable on exit.

    Raises ProcessLookupError if the process does not exist.
    """
    return _check_result(_libc.syscall(_OPEN, pid, 0))


def pidfd_send_signal(pidfd: int, number: int) -> None:
    """Send a signal. Raises ProcessLookupError if the process has exited."""
    _check_result(_libc.syscall(_SEND_SIGNAL, pidfd, number, None, 0))


def pidfd_getfd(pidfd: int, fd: int) -> int:
    """Return a copy of another process's descriptor. Needs the permission to trace it."""
    return _check_result(_libc.syscall(_GET_FD, pidfd, fd, 0))


def disconnect(fd: int) -> None:
    """Reset a TCP connection and discard its unread data, for every process that has the socket."""
    unspecified = bytes(16)  # a struct sockaddr of the family AF_UNSPEC
    _check_result(_libc.connect(fd, unspecified, len(unspecified)))


def peer_credentials(sock: socket.socket) -> tuple[int, int]:
    """Return the pid and the uid of the process at the other end of a UNIX socket."""
    layout = struct.Struct("iII")
    pid, user, _group = layout.unpack(
        sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, layout.size)
    )
    return pid, user


def die_with_parent() -> None:
    """Have the kernel kill this process when the thread that forked it exits."""
    _check_result(_libc.prctl(_SET_PARENT_DEATH_SIGNAL, signal.SIGKILL, 0, 0, 0))


def _check_result(result: int) -> int:
    if result < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return result
