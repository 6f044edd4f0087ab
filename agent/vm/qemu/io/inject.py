"""Starts a program and, if asked to, obtains a userfaultfd for its address space.

Only a process itself can create one, and QEMU has no command for it. So the child is traced until
the end of its `execve`, made to create one and to send it, and released. A wrapper script is
traced until it executes QEMU. That works only on x86-64.
"""

import contextlib
import ctypes
import errno
import os
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

_TRACEME, _PEEKTEXT, _POKETEXT, _SINGLESTEP, _GETREGS, _SETREGS, _DETACH = 0, 1, 4, 9, 12, 13, 17
_RAX, _RDX, _RSI, _RDI, _ORIG_RAX, _RIP, _RSP = 10, 12, 13, 14, 15, 16, 19
_SYS_CLOSE, _SYS_IOCTL, _SYS_SENDMSG, _SYS_USERFAULTFD = 3, 16, 46, 323
_SYSCALL_INSTRUCTION = 0x050F
_USER_MODE_ONLY = 1
_NEW_FROM_DEVICE = 0xAA00
_PR_SET_PDEATHSIG, _PR_SET_THP_DISABLE = 1, 41
_CONTINUE = 7
_WRAPPER_MAX_S, _WRAPPER_POLL_S = 30.0, 0.001
_WORD_MASK = 2**64 - 1
_SCRATCH_BYTES = 256
_MESSAGE_HEADER = struct.Struct("32xQQ8x")
"""A `struct msghdr` with only the address and the length of its control data."""

_RIGHTS = struct.Struct("Qiii4x")
"""A `struct cmsghdr` and one descriptor."""

_Registers = ctypes.c_ulong * 27
_libc = ctypes.CDLL(None, use_errno=True)
_libc.ptrace.argtypes = (ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p)
_libc.ptrace.restype = ctypes.c_long


class WrapperError(OSError):
    """A wrapper script did not replace itself with QEMU."""

    def __init__(self, script: str) -> None:
        super().__init__(
            f"the script {script} does not replace itself with QEMU: end it with "
            'exec /path/to/qemu-system-x86_64 "$@"'
        )


@dataclass(frozen=True, slots=True)
class TrackedChild:
    """A child process and our copy of its userfaultfd.

    `sees_kernel_faults`: the child's system calls, too, can wait for a missing page.
    """

    process: subprocess.Popen[bytes]
    uffd: int
    sees_kernel_faults: bool


def spawn(
    argv: Sequence[str], fds: Sequence[int], output_fd: int, *, is_traced: bool = False
) -> subprocess.Popen[bytes]:
    """Start a child that inherits `fds` and dies with this process, which must have one thread."""
    parent_pid = os.getpid()
    return subprocess.Popen(
        argv,
        stdin=subprocess.DEVNULL,
        stdout=output_fd,
        stderr=output_fd,
        pass_fds=fds,
        preexec_fn=lambda: _prepare_child(parent_pid, is_traced),
    )


def spawn_tracked(argv: Sequence[str], fds: Sequence[int], output_fd: int) -> TrackedChild:
    """Like `spawn`, with a userfaultfd. Raises OSError, whose text names the call that failed."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
    ours.setblocking(False)
    with ours, theirs, _open_device() as device:
        lent = [theirs.fileno()] if device is None else [theirs.fileno(), device]
        try:
            process = spawn(argv, [*fds, *lent], output_fd, is_traced=True)
        except subprocess.SubprocessError as error:
            raise OSError(errno.EPERM, "ptrace is not permitted") from error
        try:
            _wait_for_trap(process.pid)
            if is_script(argv[0]):
                _run_wrapper(process.pid, argv[0])
            uffd_in_child, sees_kernel_faults = _create_userfaultfd(process.pid, device)
            _send_descriptor(process.pid, uffd_in_child, theirs.fileno())
            for fd in lent:
                _call(process.pid, _SYS_CLOSE, fd)
            _ptrace(_DETACH, process.pid)
            _, (uffd,), _, _ = socket.recv_fds(ours, 1, 1)
        except BaseException:
            process.kill()
            process.wait()
            raise
    os.set_inheritable(uffd, False)
    return TrackedChild(process, uffd, sees_kernel_faults)


@contextlib.contextmanager
def _open_device() -> Iterator[int | None]:
    """A container that blocks the system call may provide the device."""
    with contextlib.ExitStack() as stack:
        device = None
        with contextlib.suppress(OSError):
            device = os.open("/dev/userfaultfd", os.O_RDWR | os.O_CLOEXEC)
            stack.callback(os.close, device)
        yield device


def _prepare_child(parent_pid: int, is_traced: bool) -> None:
    _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    if os.getppid() != parent_pid:
        os._exit(1)  # the parent died before prctl took effect
    # If the VM's memory were mapped by huge pages, one write would dirty 2 MiB.
    _libc.prctl(_PR_SET_THP_DISABLE, 1, 0, 0, 0)
    # Ctrl-C signals the whole process group; leave it to the agent to stop its guests.
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    if is_traced:
        _ptrace(_TRACEME, 0)


def is_script(program: str) -> bool:
    try:
        with Path(program).open("rb") as file:
            return file.read(2) == b"#!"
    except OSError:
        return False


def _run_wrapper(pid: int, script: str) -> None:
    """Let the child run until it has executed QEMU, or a dynamic loader that will load it.

    A userfaultfd does not survive `execve`, so it must be created after the last one.
    """
    deadline_s = time.monotonic() + _WRAPPER_MAX_S
    _ptrace(_CONTINUE, pid)
    while time.monotonic() < deadline_s:
        changed, status = os.waitpid(pid, os.WNOHANG)
        if not changed:
            time.sleep(_WRAPPER_POLL_S)
            continue
        if not os.WIFSTOPPED(status):
            break
        number = os.WSTOPSIG(status)
        if number == signal.SIGTRAP:
            name = Path(f"/proc/{pid}/exe").readlink().name
            if "qemu" in name or name.startswith("ld-"):
                return
        is_dropped = number in (signal.SIGTRAP, signal.SIGSTOP)  # as in `_wait_for_trap`
        _ptrace(_CONTINUE, pid, 0, 0 if is_dropped else number)
    raise WrapperError(script)


def _create_userfaultfd(pid: int, device: int | None) -> tuple[int, bool]:
    """Have the child create a userfaultfd. Return the descriptor and whether it is unrestricted."""
    flags = os.O_CLOEXEC | os.O_NONBLOCK
    result = _call(pid, _SYS_USERFAULTFD, flags)
    if result < 0 and device is not None:
        result = _call(pid, _SYS_IOCTL, device, _NEW_FROM_DEVICE, flags)
    if result >= 0:
        return result, True
    result = _call(pid, _SYS_USERFAULTFD, flags | _USER_MODE_ONLY)
    if result < 0:
        raise OSError(-result, f"userfaultfd: {os.strerror(-result)}")
    return result, False


def _send_descriptor(pid: int, fd: int, over: int) -> None:
    """Have the child send `fd` in an empty datagram. Containers do not permit `pidfd_getfd`.

    The message is put on the child's stack, below the part that is in use.
    """
    address = _registers(pid)[_RSP] - _SCRATCH_BYTES
    control = _RIGHTS.pack(socket.CMSG_LEN(4), socket.SOL_SOCKET, socket.SCM_RIGHTS, fd)
    header = _MESSAGE_HEADER.pack(address + _MESSAGE_HEADER.size, len(control))
    for number, (word,) in enumerate(struct.iter_unpack("Q", header + control)):
        _ptrace(_POKETEXT, pid, address + 8 * number, word)
    if (result := _call(pid, _SYS_SENDMSG, over, address, 0)) < 0:
        raise OSError(-result, f"sendmsg: {os.strerror(-result)}")


def _call(pid: int, number: int, *arguments: int) -> int:
    """Have the stopped child make a system call. Return its result, or a negative error number."""
    saved = _registers(pid)
    code = _ptrace(_PEEKTEXT, pid, saved[_RIP]) & _WORD_MASK
    _ptrace(_POKETEXT, pid, saved[_RIP], code & ~0xFFFF | _SYSCALL_INSTRUCTION)
    registers = _Registers(*saved)
    registers[_RAX] = number
    registers[_ORIG_RAX] = _WORD_MASK
    for register, argument in zip((_RDI, _RSI, _RDX), arguments, strict=False):
        registers[register] = argument
    _ptrace(_SETREGS, pid, 0, ctypes.addressof(registers))
    _wait_for_trap(pid, _SINGLESTEP)
    result = ctypes.c_long(_registers(pid)[_RAX]).value
    _ptrace(_POKETEXT, pid, saved[_RIP], code)
    _ptrace(_SETREGS, pid, 0, ctypes.addressof(saved))
    return result


def _registers(pid: int) -> "ctypes.Array[ctypes.c_ulong]":
    registers = _Registers()
    _ptrace(_GETREGS, pid, 0, ctypes.addressof(registers))
    return registers


def _wait_for_trap(pid: int, request: int | None = None) -> None:
    """Issue `request` and wait for the child's SIGTRAP.

    Other signals are dropped: they are the SIGSTOP and SIGCONT of a node that is being paused.
    """
    while True:
        if request is not None:
            _ptrace(request, pid)
        _, status = os.waitpid(pid, 0)
        if not os.WIFSTOPPED(status):
            raise OSError(errno.ESRCH, "the process was killed while it started")
        if os.WSTOPSIG(status) == signal.SIGTRAP:
            return
        request = _SINGLESTEP


def _ptrace(request: int, pid: int, address: int = 0, data: int = 0) -> int:
    ctypes.set_errno(0)
    result = int(_libc.ptrace(request, pid, address, data))
    if result == -1 and ctypes.get_errno():
        raise _last_error("ptrace")
    return result


def _last_error(call: str) -> OSError:
    number = ctypes.get_errno()
    return OSError(number, f"{call}: {os.strerror(number)}")
