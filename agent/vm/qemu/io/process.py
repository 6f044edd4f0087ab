"""The QEMU process of one guest: its start, its mapping of the VM's memory, and its exit."""

import contextlib
import ctypes
import os
import re
import signal
import socket
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

import numpy as np

from agent.memory.page_runs import Runs
from agent.vm.qemu.command_line import Descriptors, qemu_arguments
from agent.vm.qemu.io.device import Device
from agent.vm.qemu.io.host_tsc import host_tsc_arguments
from agent.vm.qemu.io.inject import spawn, spawn_tracked
from agent.vm.qemu.io.monitor import Monitor
from agent.vm.qemu.io.probe import PROGRAM, find_qemu, has_safe_threads
from linux_image.io.cache import require_image
from protocol.errors import Refused
from protocol.io.boot_files import open_boot_file
from protocol.io.kernel import memfd_create
from protocol.names import PAGE_BYTES, LinuxGuest, VmSpec

_EXIT_TIMEOUT_S = 5.0
_OUTPUT_BYTES = 4096
_OUTPUT_LINES = 3
_FAULT_AROUND_BYTES = 64 * 1024
_IOV_MAX = 1024

_libc = ctypes.CDLL(None, use_errno=True)
_libc.process_vm_readv.argtypes = _libc.process_vm_writev.argtypes = (
    ctypes.c_int,
    *(ctypes.c_void_p, ctypes.c_ulong) * 2,
    ctypes.c_ulong,
)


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


class QemuProcess:
    """A child of the worker. The kernel kills it when the worker exits."""

    def __init__(
        self,
        spec: VmSpec,
        memory_fd: int,
        devices: Sequence[Device],
        *,
        is_incoming: bool,
        is_tracked: bool,
        note_frozen: Callable[[bool], None],
    ) -> None:
        """Start QEMU with its guest stopped. Raises ClusterError or OSError.

        `is_tracked`: the kernel is to track QEMU's writes, for which QEMU gets a `uffd`.
        `note_frozen` hears of a freeze after it has begun, and of its end beforehand.
        """
        assert spec.guest is not None, "not a Linux guest"
        program = find_qemu()
        if program is None:
            raise Refused(f"{PROGRAM} is no longer installed: install QEMU 7.2 or later.")
        kernel, initrd, image_arguments = boot_files(spec.guest)
        self._memory_fd, self._kernel = memory_fd, kernel
        self._output_fd = memfd_create("qemu-output")
        self._is_frozen = False
        self._note_frozen = note_frozen
        ours, theirs = socket.socketpair()
        with contextlib.ExitStack() as inherited:
            inherited.enter_context(theirs)
            kernel_fd = None if kernel is None else _open_boot_file("kernel", kernel, inherited)
            initrd_fd = None if initrd is None else _open_boot_file("initrd", initrd, inherited)
            self._file_names = {kernel_fd: kernel, initrd_fd: initrd}
            fds = Descriptors(memory_fd, theirs.fileno(), kernel_fd, initrd_fd)
            words = image_arguments.split()
            words += [word for device in devices for word in device.kernel_arguments()]
            if spec.accelerator == "tcg":  # under KVM, kvm-clock has the frequency
                words += host_tsc_arguments()
            is_one_thread = spec.booted_processors > 1 and not has_safe_threads(program)
            options = qemu_arguments(
                spec, fds, words, is_incoming=is_incoming, is_one_thread=is_one_thread
            )
            argv = [program, *options]
            passed = [fd for fd in (memory_fd, fds.monitor, kernel_fd, initrd_fd) if fd is not None]
            for device in devices:
                argv += device.arguments()
                passed += device.child_fds()
            child = spawn_tracked(argv, passed, self._output_fd) if is_tracked else None
            self._process = child.process if child else spawn(argv, passed, self._output_fd)
        self.pid = self._process.pid
        self.uffd = child.uffd if child else None
        self.sees_kernel_faults = child is not None and child.sees_kernel_faults
        self.monitor = Monitor(ours)
        for device in devices:
            device.attach_monitor(self.monitor)

    def find_ram(self) -> int:
        """Return the address of the guest's RAM in QEMU, which must have answered a command."""
        inode = str(os.fstat(self._memory_fd).st_ino)
        for line in Path(f"/proc/{self.pid}/maps").read_text(errors="replace").splitlines():
            if "/memfd:" in line and line.split()[4] == inode:
                return int(line.partition("-")[0], 16)
        raise Refused("QEMU has not mapped the VM's memory.")

    def map_ram(self, address: int, in_use: Runs) -> None:
        """Map these pages in QEMU, so that a resumed guest does not fault on every first access.

        A read fault maps the pages around it too, but only until writes are tracked. This is an
        optimisation, so errors are ignored.
        """
        pages = in_use.numbers()[:: _FAULT_AROUND_BYTES // PAGE_BYTES]
        starts = (address + pages * PAGE_BYTES).astype(np.uint64)
        remote = np.column_stack((starts, np.ones_like(starts)))
        scratch = np.empty(_IOV_MAX, np.uint8)
        local = np.array([scratch.ctypes.data, _IOV_MAX], np.uint64)
        for first in range(0, len(remote), _IOV_MAX):
            part = remote[first : first + _IOV_MAX]
            _libc.process_vm_readv(self.pid, local.ctypes.data, 1, part.ctypes.data, len(part), 0)

    def write_ram(self, address: int, offset: int, data: bytes) -> None:
        """Write to the guest's RAM, which QEMU has at `address`, so that dirty tracking sees it."""
        if self.uffd is None:  # the pages are compared
            os.pwrite(self._memory_fd, data, offset)
            return
        source = np.frombuffer(data, np.uint8)
        local = np.array([source.ctypes.data, len(data)], np.uint64)
        remote = np.array([address + offset, len(data)], np.uint64)
        # A failure is ignored, because a request is written again until the guest acknowledges it.
        _libc.process_vm_writev(self.pid, local.ctypes.data, 1, remote.ctypes.data, 1, 0)

    @property
    def is_frozen(self) -> bool:
        return self._is_frozen

    def set_frozen(self, is_frozen: bool) -> None:
        """Stop or continue the whole process by a signal. The guest's clocks keep running."""
        if is_frozen:  # also again, in case the end of a node's pause has overtaken the note
            self._process.send_signal(signal.SIGSTOP)
            self._note_frozen(True)
        elif self._is_frozen:
            self._note_frozen(False)
            self._process.send_signal(signal.SIGCONT)
        self._is_frozen = is_frozen

    def describe_exit(self) -> str:
        """Wait for a QEMU that has closed its monitor, and return how it ended and why."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(_EXIT_TIMEOUT_S)
        self.kill()
        status = self._process.returncode
        if status < 0:
            ending = f"QEMU was killed by {signal.Signals(-status).name}"
        else:
            ending = f"QEMU exited with status {status}"
        errors = self._last_errors()
        if self._kernel is not None and re.search("kernel|ELF", errors):
            errors += f". Check that {str(self._kernel)!r} is an x86-64 Linux kernel"
        return f"{ending}: {errors}" if errors else ending

    def _last_errors(self) -> str:
        start = max(0, os.fstat(self._output_fd).st_size - _OUTPUT_BYTES)
        text = os.pread(self._output_fd, _OUTPUT_BYTES, start).decode(errors="replace")
        for fd, path in self._file_names.items():
            text = text.replace(f"'/proc/self/fd/{fd}'", repr(str(path)))
        lines = [line for line in text.splitlines() if line and "warning:" not in line]
        return "; ".join(line.removeprefix(f"{PROGRAM}: ") for line in lines[-_OUTPUT_LINES:])

    def kill(self) -> None:
        """Kill QEMU and reap it."""
        self._process.kill()
        self._process.wait()


def _open_boot_file(kind: str, path: Path, opened: contextlib.ExitStack) -> int:
    fd = open_boot_file(kind, path)
    opened.callback(os.close, fd)
    return fd
